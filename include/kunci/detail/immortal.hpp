#pragma once

namespace kunci::detail {

template <typename T>
T& immortal();

/// Constructs the object at program start. With lazy construction, a child process would deadlock if it was
/// forked while another thread was constructing the object.
template <typename T>
inline const T* const made_at_start = &immortal<T>();

/// Returns the singleton of type `T`. It is never destroyed, so guards and errors can use it until the
/// process ends. Does not allocate.
template <typename T>
T& immortal() {
    union Storage {
        Storage() : value{} {}
        Storage(const Storage&) = delete;
        Storage& operator=(const Storage&) = delete;
        ~Storage() {}  // NOLINT(modernize-use-equals-default): it would be deleted; must not destroy value

        T value;
    };
    static_cast<void>(&made_at_start<T>);
    static Storage storage;
    return storage.value;
}

}  // namespace kunci::detail
