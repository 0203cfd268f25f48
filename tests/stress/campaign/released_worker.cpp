// The campaign's worker, compiled with the last release. `kunci_campaign --last-release` starts it.
#include "worker_arguments.hpp"

#include <exception>
#include <iostream>
#include <stdexcept>
#include <string_view>

int main(int argc, char** argv) {
    try {
        if (argc < 13 || std::string_view{argv[1]} != "--worker") {
            throw std::invalid_argument("only kunci_campaign --last-release starts this program");
        }
        kunci::campaign::work({argv + 2, argv + argc});
    } catch (const std::exception& e) {
        std::cerr << "a released worker of kunci_campaign: " << e.what() << '\n';
        return 2;
    }
}
