#pragma once

#include <kunci/client_options.hpp>
#include <kunci/clock.hpp>
#include <kunci/detail/per_process.hpp>
#include <kunci/detail/process_label.hpp>

#include <optional>
#include <string>
#include <string_view>

namespace kunci::detail::tasks {

/// What `ClientOptions::label` means for the locks that have no label of their own. Thread-safe.
class Labels {
  public:
    /// `options` must outlive this.
    Labels(const ClientOptions& options, const Clock& clock) {
        if (options.label != host_and_process) {
            given_ = options.label;
        } else if (!clock.is_for_tests()) {
            of_process_.emplace();
        }
    }

    [[nodiscard]] std::string_view of_guard() {
        return of_process_ ? std::string_view{of_process_->get().text} : given_;
    }

    /// A token may be a record that must outlive its process, so a break of a dead host's locks must not find it.
    [[nodiscard]] std::string_view of_token() const noexcept { return given_; }

  private:
    struct OfProcess {
        void leave_to_parent() noexcept {}

        std::string text = label_of_this_process();
    };

    std::string_view given_;
    std::optional<PerProcess<OfProcess>> of_process_;
};

}  // namespace kunci::detail::tasks
