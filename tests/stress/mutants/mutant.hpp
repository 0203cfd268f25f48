#pragma once

#include <cstdlib>
#include <string_view>
#include <type_traits>

inline const std::string_view chosen_mutant = [] {
    const char* name = std::getenv("KUNCI_MUTANT");
    return name != nullptr ? name : "";
}();

/// Whether this run has the fault of that name. Only the headers that mutants.cmake writes call it. It is false
/// wherever the compiler can compute the result, as in the initialiser of a `const bool`.
constexpr bool is_mutant(std::string_view name) {
    return !std::is_constant_evaluated() && name == chosen_mutant;
}
