#pragma once

namespace kunci::detail::os {

/// Keeps `dlclose` from unmapping the shared object that has this code, until the calling thread has ended. Blocks
/// while another thread is in `dlopen` or `dlclose`.
///
/// glibc and macOS keep an object whose `thread_local` variable awaits its destructor. musl unmaps none.
/// It is hidden, so that each shared object has its own.
[[gnu::visibility("hidden")]] inline void keep_code_loaded() noexcept {
    struct Mark {
        ~Mark() { is_set = false; }

        volatile bool is_set = true;  // a destructor without an effect may be optimised away
    };
    [[maybe_unused]] static thread_local Mark mark;
}

}  // namespace kunci::detail::os
