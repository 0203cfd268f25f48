#pragma once

// For the files RELEASE_addresses.cpp. Each names the functions that its release adds, and that have no overload there.
// None of these checks compiles for a name with overloads, because the type of its address cannot be deduced.
#include <type_traits>

namespace aa1be34 {

template <typename Signature, typename Function>
constexpr bool is(Function* /*address*/) {
    return std::is_convertible_v<Function*, Signature*>;
}

template <typename Signature, typename Function, typename Class>
constexpr bool is(Function Class::* /*address*/) {
    return std::is_convertible_v<Function Class::*, Signature Class::*>;
}

/// For a function whose signature is deduced, or has a private type.
template <typename Address>
constexpr bool is_function(Address /*address*/) {
    return std::is_member_function_pointer_v<Address> || std::is_function_v<std::remove_pointer_t<Address>>;
}

}  // namespace aa1be34
