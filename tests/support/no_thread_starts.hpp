#pragma once

#include <pthread.h>

#include <cstddef>
#include <limits>

namespace kunci::test {

/// Makes the start of any thread fail while it lives: no stack of the default size can be mapped.
class NoThreadStarts {
  public:
    NoThreadStarts() {
        ::pthread_getattr_default_np(&attributes_);
        ::pthread_attr_getstacksize(&attributes_, &usual_size_);
        set_stack_size(std::numeric_limits<std::size_t>::max() / 4 + 1);
    }
    NoThreadStarts(const NoThreadStarts&) = delete;
    NoThreadStarts& operator=(const NoThreadStarts&) = delete;
    ~NoThreadStarts() {
        set_stack_size(usual_size_);
        ::pthread_attr_destroy(&attributes_);
    }

  private:
    void set_stack_size(std::size_t size) {
        ::pthread_attr_setstacksize(&attributes_, size);
        ::pthread_setattr_default_np(&attributes_);
    }

    pthread_attr_t attributes_{};
    std::size_t usual_size_ = 0;
};

}  // namespace kunci::test
