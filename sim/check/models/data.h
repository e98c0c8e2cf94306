// Data is an argument or result of an operation: null, a boolean, a whole number, a text, a list or a map.
//
//   const Data transfer = Data::map({{"from", 1}, {"to", 2}, {"amount", 5}});
//   transfer["amount"].number();   // 5
//
// Data is stored as JSON without blanks and with sorted names, so equal values have equal bytes, and a history needs
// about as much memory as its file. Accessors scan that text.
#pragma once

#include <concepts>
#include <cstdint>
#include <optional>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

namespace mneme::check {

struct EdnForm;

class Data {
 public:
  using Members = std::vector<std::pair<std::string, Data>>;

  Data() = default;  // null
  Data(std::integral auto number) : json_(std::to_string(number)) {}
  Data(bool fact) : json_(fact ? "true" : "false") {}
  // Any bytes can be checked, but only UTF-8 can be read back from a file.
  Data(std::string_view text);
  Data(const std::string& text) : Data(std::string_view(text)) {}
  Data(const char* text) : Data(std::string_view(text)) {}
  template <std::convertible_to<Data> T>
  Data(const std::vector<T>& elements) : Data(list(std::vector<Data>(elements.begin(), elements.end()))) {}
  static Data list(const std::vector<Data>& elements);
  static Data map(Members members);

  // Keywords and the keys of maps become texts, and sets become sorted lists. Other atoms, such as fractions, become
  // the texts that spell them. `form` must come from EdnReader::read().
  static Data from_edn(const EdnForm& form);

  bool is_null() const { return json_.starts_with('n'); }
  bool is_list() const { return json_.starts_with('['); }
  bool is_map() const { return json_.starts_with('{'); }
  // Returns nullopt unless the value is a whole number of 64 bits.
  std::optional<int64_t> number() const;
  // The contents of a text; the JSON of any other value.
  std::string text() const;
  // elements() is empty unless this is a list, and members() unless it is a map.
  std::vector<Data> elements() const;
  Members members() const;
  // Null if there is no such member.
  Data operator[](std::string_view name) const;

  const std::string& json() const { return json_; }
  // For people: on one line, and with the middle of long lists left out.
  std::string brief() const;

  auto operator<=>(const Data&) const = default;

 private:
  struct Json {
    std::string_view text;
  };
  explicit Data(Json json) : json_(json.text) {}
  // The elements of a list, or the names and values of a map in turn.
  std::vector<Data> parts() const;

  std::string json_ = "null";
};

}  // namespace mneme::check
