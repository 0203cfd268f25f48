#pragma once

namespace kunci::detail {

template <typename T>
T& immortal();

/// Makes the object when the program starts. A child that is forked while another thread makes it would wait for ever.
template <typename T>
inline const T* const made_at_start = &immortal<T>();

/// The one object of this type that is never destroyed, so that guards and errors may use it until the very end of the process.
/// Needs no memory from the heap.
template <typename T>
T& immortal() {
    union Storage {
        Storage() : value{} {}
        Storage(const Storage&) = delete;
        Storage& operator=(const Storage&) = delete;
        ~Storage() {}  // NOLINT(modernize-use-equals-default): that would be deleted, and value must live on

        T value;
    };
    static_cast<void>(&made_at_start<T>);
    static Storage storage;
    return storage.value;
}

}  // namespace kunci::detail
