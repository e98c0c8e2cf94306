// Turns plain structs (fields.h) into bytes and back, and into text for people.
//
//   struct Put { std::string key; std::optional<int64_t> value; };
//   const std::string bytes = encode(Put{"k", 5});
//   const Put put = MNEME_TRY(decode<Put>(bytes));
//   describe(put);   // Put{"k", 5}
//
// The format, in little-endian order and without padding:
//
//   integer, enum, float, double, duration   its bytes; an enum needs `class` or an underlying type
//   bool                                     1 byte: 0 or 1
//   string, vector, deque, set, map          4 bytes: the number of elements; then the elements
//   optional                                 a bool; if true, the value
//   variant                                  1 byte: the index; then the alternative
//   struct, pair, tuple, array               the fields
//
// The bytes do not name their type, so both sides need the same struct. Hash tables are left out, because their order
// would make runs differ. A decoded enum may have any value of its underlying type.
#pragma once

#include <fmt/format.h>

#include <chrono>
#include <deque>
#include <map>
#include <optional>
#include <set>
#include <string>
#include <utility>
#include <variant>
#include <vector>

#include "core/base/bytes.h"
#include "core/base/error.h"
#include "core/base/printable.h"
#include "core/message/fields.h"

namespace mneme::message {

inline constexpr size_t kMaxNesting = 32;  // The maximum depth of collections within collections.
// One byte can stand for a large element, such as an empty optional. So the elements of all decoded collections may
// take at most kFreeElementBytes, plus kMaxExpansion times the size of the input.
inline constexpr size_t kFreeElementBytes = size_t{1} << 20;
inline constexpr size_t kMaxExpansion = 64;
inline constexpr size_t kMaxDescriptionBytes = 80;

namespace detail {

template <class T, template <class...> class Template>
inline constexpr bool kIs = false;
template <template <class...> class Template, class... Arguments>
inline constexpr bool kIs<Template<Arguments...>, Template> = true;

template <class T>
concept Collection = kIs<T, std::vector> || kIs<T, std::deque> || kIs<T, std::set> || kIs<T, std::map>;
template <class T>
concept Number = std::is_integral_v<T> || std::is_same_v<T, float> || std::is_same_v<T, double>;

template <class T, class F>
void for_each_field(T& value, const F& fn) {
  const auto each = [&](auto&... fields) { (fn(fields), ...); };
  if constexpr (requires {
                  std::tuple_size<std::remove_const_t<T>>::value;
                  value.begin();
                })
    for (auto& element : value) fn(element);
  else if constexpr (requires { std::tuple_size<std::remove_const_t<T>>::value; })
    std::apply(each, value);
  else
    std::apply(each, fields_of(value));
}

template <class T>
void write(std::string& out, const T& value) {
  const auto write_part = [&](const auto& part) { detail::write(out, part); };
  if constexpr (Number<T>) {
    out.append(reinterpret_cast<const char*>(&value), sizeof value);
  } else if constexpr (std::is_enum_v<T>) {
    write_part(std::to_underlying(value));
  } else if constexpr (kIs<T, std::chrono::duration>) {
    write_part(value.count());
  } else if constexpr (std::is_same_v<T, std::string>) {
    Writer(out).blob(value);
  } else if constexpr (Collection<T>) {
    write_part(static_cast<uint32_t>(value.size()));
    for (const auto& element : value) write_part(element);
  } else if constexpr (kIs<T, std::optional>) {
    write_part(value.has_value());
    if (value) write_part(*value);
  } else if constexpr (kIs<T, std::variant>) {
    write_part(static_cast<uint8_t>(value.index()));
    std::visit(write_part, value);
  } else {
    detail::for_each_field(value, write_part);
  }
}

class Decoder {
 public:
  explicit Decoder(std::string_view bytes) : reader_(bytes), room_(kFreeElementBytes + kMaxExpansion * bytes.size()) {}

  template <class T>
  void read(T& value) {
    if constexpr (std::is_same_v<T, bool>) {
      value = index_below(2) == 1;
    } else if constexpr (Number<T>) {
      if (const ByteView bytes = reader_.raw(sizeof value); ok()) std::memcpy(&value, bytes.data(), sizeof value);
    } else if constexpr (std::is_enum_v<T>) {
      value = T{next<std::underlying_type_t<T>>()};
    } else if constexpr (kIs<T, std::chrono::duration>) {
      value = T(next<typename T::rep>());
    } else if constexpr (std::is_same_v<T, std::string>) {
      value = reader_.blob();
    } else if constexpr (kIs<T, std::map>) {
      read_elements<std::pair<typename T::key_type, typename T::mapped_type>>(value);
    } else if constexpr (Collection<T>) {
      read_elements<typename T::value_type>(value);
    } else if constexpr (kIs<T, std::optional>) {
      value.reset();
      if (next<bool>()) value.emplace(next<typename T::value_type>());
    } else if constexpr (kIs<T, std::variant>) {
      read_alternative(value, index_below(std::variant_size_v<T>));
    } else {
      detail::for_each_field(value, [this](auto& field) { this->read(field); });
    }
  }
  template <class T>
  T next() {
    T value{};
    read(value);
    return value;
  }
  bool too_large() const { return too_large_; }
  bool has_read_all() const { return ok() && reader_.at_end(); }

 private:
  bool ok() const { return valid_ && !too_large_ && reader_.ok(); }
  size_t index_below(size_t bound) {
    const size_t index = reader_.u8();
    valid_ &= index < bound;
    return index;
  }
  template <class Element, class T>
  void read_elements(T& collection) {
    const size_t count = reader_.u32();
    valid_ &= count <= reader_.remaining() || std::is_empty_v<Element>;
    if (!ok()) return;
    too_large_ = count > room_ / sizeof(Element) || depth_ == kMaxNesting;
    if (too_large_) return;
    room_ -= count * sizeof(Element);
    collection.clear();
    ++depth_;
    for (size_t i = 0; i < count && ok(); ++i) collection.insert(collection.end(), next<Element>());
    --depth_;
    valid_ &= collection.size() == count;  // otherwise a key came twice
  }
  template <size_t kIndex = 0, class T>
  void read_alternative(T& variant, size_t index) {
    if (index == kIndex)
      variant.template emplace<kIndex>(next<std::variant_alternative_t<kIndex, T>>());
    else if constexpr (kIndex + 1 < std::variant_size_v<T>)
      read_alternative<kIndex + 1>(variant, index);
  }

  Reader reader_;
  size_t room_;       // bytes that further elements of collections may take
  size_t depth_ = 0;  // collections that are being read
  bool valid_ = true;
  bool too_large_ = false;
};

template <class T>
void print(std::string& out, const T& value, size_t max_bytes) {
  if (out.size() > max_bytes) return;
  const char* separator = "";
  const auto print_part = [&](const auto& part) {
    out += std::exchange(separator, ", ");
    detail::print(out, part, max_bytes);
  };
  if constexpr (Number<T>) {
    out += fmt::format("{}", value);
  } else if constexpr (std::is_enum_v<T>) {
    print_part(std::to_underlying(value));
  } else if constexpr (kIs<T, std::chrono::duration>) {
    out += fmt::format("{} s", std::chrono::duration<double>(value).count());
  } else if constexpr (std::is_same_v<T, std::string>) {
    out += '"' + value.substr(0, max_bytes) + '"';
  } else if constexpr (Collection<T>) {
    out += '[';
    for (const auto& element : value) print_part(element);
    out += ']';
  } else if constexpr (kIs<T, std::optional>) {
    if (value) return print_part(*value);
    out += "none";
  } else if constexpr (kIs<T, std::variant>) {
    std::visit(print_part, value);
  } else {
    out.append(type_name<T>()) += '{';
    detail::for_each_field(value, print_part);
    out += '}';
  }
}

}  // namespace detail

template <class T>
[[nodiscard]] std::string encode(const T& value) {
  std::string bytes;
  detail::write(bytes, value);
  return bytes;
}

// Fails with kInvalid if `bytes` are not exactly one T, and with kTooLarge if they exceed kMaxNesting or kMaxExpansion.
template <class T>
Result<T> decode(std::string_view bytes) {
  detail::Decoder decoder(bytes);
  T value = decoder.next<T>();
  if (decoder.has_read_all()) return value;
  if (decoder.too_large())
    return fail(ErrorCode::kTooLarge,
                fmt::format("collections are nested more than {} deep, or take over {} times more memory than their "
                            "encoding; flatten them, or make their elements smaller",
                            kMaxNesting, kMaxExpansion));
  return fail(ErrorCode::kInvalid,
              fmt::format("{} bytes are not a valid {}; has its type changed?", bytes.size(),
                          type_name<T>().empty() || !std::is_class_v<T> ? "value" : type_name<T>()));
}

// One printable line, cut after `max_bytes`.
template <class T>
[[nodiscard]] std::string describe(const T& value, size_t max_bytes = kMaxDescriptionBytes) {
  std::string text;
  detail::print(text, value, max_bytes);
  return printable(text, max_bytes);
}

}  // namespace mneme::message
