#pragma once

#include <kunci/detail/assert.hpp>

namespace kunci::detail {

/// The base of an object that can be in one `IntrusiveList`. It must leave the list before it is destroyed.
class ListLink {
  public:
    ListLink() = default;
    ListLink(const ListLink&) = delete;
    ListLink& operator=(const ListLink&) = delete;

    [[nodiscard]] bool is_listed() const noexcept { return next_ != this; }
    /// Does nothing if it is in no list.
    void leave_list() noexcept {
        before_->next_ = next_;
        next_->before_ = before_;
        before_ = next_ = this;
    }

  private:
    template <typename T>
    friend class IntrusiveList;

    ListLink* before_ = this;
    ListLink* next_ = this;
};

/// A list that owns nothing and never allocates. An object joins or leaves it in constant time. Not thread-safe.
template <typename T>
class IntrusiveList {
  public:
    [[nodiscard]] bool empty() const noexcept { return !end_.is_listed(); }
    [[nodiscard]] T& front() const noexcept {
        KUNCI_ASSERT(!empty());
        return static_cast<T&>(*end_.next_);
    }
    [[nodiscard]] T& back() const noexcept {
        KUNCI_ASSERT(!empty());
        return static_cast<T&>(*end_.before_);
    }

    void push_back(ListLink& item) noexcept {
        KUNCI_ASSERT(!item.is_listed());
        item.before_ = end_.before_;
        item.next_ = &end_;
        end_.before_ = item.before_->next_ = &item;
    }

    /// `use` may take its argument out of the list.
    template <typename Use>
    void for_each(Use use) const {
        for (ListLink* each = end_.next_; each != &end_;) {
            T& item = static_cast<T&>(*each);
            each = each->next_;
            use(item);
        }
    }

  private:
    ListLink end_;
};

}  // namespace kunci::detail
