// In 0.5.0, admin.hpp included <map>, <set> and <thread> in every mode, so programs could do without.
#include <kunci/admin.hpp>

int main() {
    const std::map<std::string, kunci::LockStatus> by_label;
    const std::set<std::string> labels;
    const std::jthread sweeper;
    return by_label.empty() && labels.empty() && !sweeper.joinable() ? 0 : 1;
}
