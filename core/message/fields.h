// Finds the name and the fields of a plain struct, so that a message needs no macro and no schema.
//
// A plain struct has up to kMaxFields public fields, and no constructor, base class, bit field or C array.
#pragma once

#include <cstddef>
#include <string_view>
#include <tuple>
#include <type_traits>
#include <utility>

namespace mneme::message {

inline constexpr size_t kMaxFields = 12;

namespace detail {

struct AnyField {
  template <class T>
  operator T() const {
    std::unreachable();  // never called, but Clang needs a definition for types in an unnamed namespace
  }
};

// A struct has as many fields as its longest list of initialisers.
template <class T, class... Fields>
constexpr size_t count_fields() {
  if constexpr (requires { T{Fields{}..., AnyField{}}; })
    return count_fields<T, Fields..., AnyField>();
  else
    return sizeof...(Fields);
}

// Returns the unqualified name of T, or an empty view for an instance of a template. GCC and Clang end the signature
// with "T = space::Name]".
template <class T>
constexpr auto identifier_of() {
  std::string_view signature = __PRETTY_FUNCTION__;
  signature.remove_suffix(1);
  return signature.substr(signature.find_last_of(": >") + 1);
}

}  // namespace detail

// T::kName if there is one, otherwise the name of the struct without its namespace.
template <class T>
constexpr std::string_view type_name() {
  if constexpr (requires { T::kName; })
    return T::kName;
  else
    return detail::identifier_of<T>();
}

// Returns a tuple of references to the fields, in the order of their declaration.
template <class T>
constexpr auto fields_of([[maybe_unused]] T& value) {
  static_assert(std::is_aggregate_v<T>, "a message consists of plain structs and the types that codec.h lists");
  constexpr size_t kCount = detail::count_fields<std::remove_const_t<T>>();
  static_assert(kCount <= kMaxFields, "this struct has too many fields; move some into a struct of their own");
  if constexpr (kCount == 0) {
    static_assert(std::is_empty_v<T>, "each field of a message needs a default constructor");
    return std::tie();
  } else if constexpr (kCount == 1) {
    auto& [a] = value;
    return std::tie(a);
  } else if constexpr (kCount == 2) {
    auto& [a, b] = value;
    return std::tie(a, b);
  } else if constexpr (kCount == 3) {
    auto& [a, b, c] = value;
    return std::tie(a, b, c);
  } else if constexpr (kCount == 4) {
    auto& [a, b, c, d] = value;
    return std::tie(a, b, c, d);
  } else if constexpr (kCount == 5) {
    auto& [a, b, c, d, e] = value;
    return std::tie(a, b, c, d, e);
  } else if constexpr (kCount == 6) {
    auto& [a, b, c, d, e, f] = value;
    return std::tie(a, b, c, d, e, f);
  } else if constexpr (kCount == 7) {
    auto& [a, b, c, d, e, f, g] = value;
    return std::tie(a, b, c, d, e, f, g);
  } else if constexpr (kCount == 8) {
    auto& [a, b, c, d, e, f, g, h] = value;
    return std::tie(a, b, c, d, e, f, g, h);
  } else if constexpr (kCount == 9) {
    auto& [a, b, c, d, e, f, g, h, i] = value;
    return std::tie(a, b, c, d, e, f, g, h, i);
  } else if constexpr (kCount == 10) {
    auto& [a, b, c, d, e, f, g, h, i, j] = value;
    return std::tie(a, b, c, d, e, f, g, h, i, j);
  } else if constexpr (kCount == 11) {
    auto& [a, b, c, d, e, f, g, h, i, j, k] = value;
    return std::tie(a, b, c, d, e, f, g, h, i, j, k);
  } else if constexpr (kCount == 12) {
    auto& [a, b, c, d, e, f, g, h, i, j, k, l] = value;
    return std::tie(a, b, c, d, e, f, g, h, i, j, k, l);
  }
}

}  // namespace mneme::message
