#include "cmd/systems/containers/yaml.h"

#include <fmt/format.h>
#include <yaml.h>

#include <algorithm>
#include <array>
#include <charconv>
#include <map>
#include <set>

#include "cmd/input/text_file.h"
#include "core/base/text.h"

namespace mneme::cmd {

namespace {

class YamlReader {
 public:
  YamlReader(std::string_view where, std::string_view text, uint8_t file) : where_(where), text_(text), file_(file) {
    yaml_parser_initialize(&parser_);
    yaml_parser_set_input_string(&parser_, reinterpret_cast<const unsigned char*>(text.data()), text.size());
  }
  ~YamlReader() {
    yaml_event_delete(&event_);
    yaml_parser_delete(&parser_);
  }
  YamlReader(const YamlReader&) = delete;

  Result<Yaml> document() {
    Yaml top;
    TRY(advance());  // to the start of the stream
    while (TRY(advance()) == YAML_DOCUMENT_START_EVENT) {
      TRY(advance());
      if (Yaml next = TRY(value(0)); top.kind == Yaml::Kind::kNull)
        top = std::move(next);
      else if (next.kind != Yaml::Kind::kNull)
        return wrong(next.line, "a second document begins here; keep only one");
      TRY(advance());
    }
    return top;
  }

 private:
  struct Size {
    size_t values = 0;
    size_t bytes = 0;
    size_t depth = 0;  // The max depth so far.
  };

  std::unexpected<Error> wrong(size_t line, std::string_view what) const {
    return fail(ErrorCode::kInvalid, fmt::format("{}:{}: {}", where_, line, what));
  }

  Result<yaml_event_type_t> advance() {
    yaml_event_delete(&event_);
    if (yaml_parser_parse(&parser_, &event_)) return event_.type;
    const std::string_view problem = parser_.problem ? parser_.problem : "no memory";
    if (parser_.error == YAML_READER_ERROR)
      return wrong(1 + static_cast<size_t>(std::ranges::count(text_.substr(0, parser_.problem_offset), '\n')),
                   fmt::format("{}; save the file as UTF-8", problem));
    const std::vector<std::string_view> lines = lines_of(text_);
    const size_t line = parser_.problem_mark.line;
    const std::string_view shown = line < lines.size() ? lines[line] : "";
    const std::string_view advice = shown.contains('\t')         ? "; YAML is indented with blanks, not with tabs"
                                    : text_.contains("\xc2\xa0") ? "; the file has no-break spaces, which are no blanks"
                                                                 : "";
    return wrong(line + 1, fmt::format("{}, in {:?}{}", problem, shown.substr(0, 60), advice));
  }

  Result<void> count(size_t line, Size more) {
    size_ = {size_.values + more.values, size_.bytes + more.bytes, std::max(size_.depth, more.depth)};
    if (size_.depth > kMaxYamlDepth)
      return wrong(line, fmt::format("values are nested deeper than the limit of {}", kMaxYamlDepth));
    if (size_.values <= kMaxYamlValues && size_.bytes <= kMaxYamlTextBytes) return {};
    return wrong(line, fmt::format("with its aliases, the file is beyond the limit of {} values or {} MiB",
                                   kMaxYamlValues, kMaxYamlTextBytes >> 20));
  }

  // Each anchor keeps a copy, so nested ones multiply their content.
  Result<void> count_anchor(size_t line, Size more) {
    constexpr size_t kMaxValues = 5 * kMaxYamlValues, kMaxBytes = 4 * kMaxYamlTextBytes;
    anchored_ = {anchored_.values + more.values, anchored_.bytes + more.bytes};
    if (anchored_.values <= kMaxValues && anchored_.bytes <= kMaxBytes) return {};
    return wrong(line, fmt::format("all anchors together are beyond the limit of {} values or {} MiB", kMaxValues,
                                   kMaxBytes >> 20));
  }

  static std::string text_of(const yaml_char_t* text) { return text ? reinterpret_cast<const char*>(text) : ""; }

  // Reads the value that begins with the present event.
  Result<Yaml> value(size_t depth) {
    Yaml node{.line = event_.start_mark.line + 1, .file = file_};
    if (event_.type == YAML_ALIAS_EVENT) {
      const auto found = anchors_.find(text_of(event_.data.alias.anchor));
      if (found == anchors_.end()) return wrong(node.line, "this alias has no anchor above it");
      const auto& [copy, size] = found->second;
      TRY(count(node.line, {size.values, size.bytes, depth + size.depth}));
      return copy;
    }
    const Size before = std::exchange(size_, {size_.values, size_.bytes, depth});
    const auto marks_of = [](const auto& begun) { return std::pair(text_of(begun.anchor), text_of(begun.tag)); };
    const auto [anchor, tag] = event_.type == YAML_SCALAR_EVENT           ? marks_of(event_.data.scalar)
                               : event_.type == YAML_SEQUENCE_START_EVENT ? marks_of(event_.data.sequence_start)
                                                                          : marks_of(event_.data.mapping_start);
    if (tag == "!reset" || tag == "!override") node.tag = tag == "!reset" ? Yaml::Tag::kReset : Yaml::Tag::kOverride;
    if (event_.type == YAML_SCALAR_EVENT) read_scalar(node);
    TRY(count(node.line, {1, node.text.size()}));
    if (event_.type != YAML_SCALAR_EVENT)
      TRY(event_.type == YAML_SEQUENCE_START_EVENT ? read_list(node, depth) : read_map(node, depth));
    if (!anchor.empty()) {
      const Size own{size_.values - before.values, size_.bytes - before.bytes, size_.depth - depth};
      TRY(count_anchor(node.line, own));
      anchors_[anchor] = {node, own};
    }
    size_.depth = std::max(size_.depth, before.depth);
    return node;
  }

  void read_scalar(Yaml& node) const {
    node.text.assign(reinterpret_cast<const char*>(event_.data.scalar.value), event_.data.scalar.length);
    const bool says_null = node.text.empty() || node.text == "~" || node.text == "null";
    node.is_plain = event_.data.scalar.plain_implicit;
    if (!says_null || event_.data.scalar.style != YAML_PLAIN_SCALAR_STYLE) node.kind = Yaml::Kind::kText;
  }

  Result<void> read_list(Yaml& node, size_t depth) {
    node.kind = Yaml::Kind::kList;
    while (TRY(advance()) != YAML_SEQUENCE_END_EVENT) node.items.push_back(TRY(value(depth + 1)));
    return {};
  }

  Result<void> read_map(Yaml& node, size_t depth) {
    node.kind = Yaml::Kind::kMap;
    std::set<std::string> keys;
    std::vector<Yaml> merged;
    while (TRY(advance()) != YAML_MAPPING_END_EVENT) {
      const Yaml key = TRY(value(depth + 1));
      TRY(advance());
      Yaml item = TRY(value(depth + 1));
      if (key.kind != Yaml::Kind::kText) return wrong(key.line, "a key must be text");
      if (key.text == "<<") {
        for (Yaml& one : item.kind == Yaml::Kind::kList ? item.items : std::vector{item}) {
          if (one.kind != Yaml::Kind::kMap) return wrong(key.line, "<< can merge only maps");
          std::ranges::move(one.items, std::back_inserter(merged));
        }
        continue;
      }
      if (!keys.insert(key.text).second)
        return wrong(key.line, fmt::format("the key '{:.100}' is there twice", key.text));
      item.key = key.text;
      item.line = key.line;
      node.items.push_back(std::move(item));
    }
    for (Yaml& item : merged)
      if (keys.insert(item.key).second) node.items.push_back(std::move(item));
    return {};
  }

  const std::string_view where_;
  const std::string_view text_;
  const uint8_t file_;
  yaml_parser_t parser_{};
  yaml_event_t event_{};
  Size size_;
  Size anchored_;
  std::map<std::string, std::pair<Yaml, Size>> anchors_;
};

}  // namespace

const Yaml* Yaml::find(std::string_view name) const {
  const auto found = std::ranges::find(items, name, &Yaml::key);
  return kind != Kind::kMap || found == items.end() || found->kind == Kind::kNull ? nullptr : &*found;
}

Result<Yaml> parse_yaml(std::string_view where, std::string_view text, uint8_t file) {
  return YamlReader(where, text.empty() ? "\n" : text, file).document();
}

std::string as_typed_text(const std::string& plain) {
  constexpr size_t kLongestNumber = 400;
  if (plain == "True" || plain == "TRUE") return "true";
  if (plain == "False" || plain == "FALSE") return "false";
  std::string digits = plain.substr(plain.starts_with('+') || plain.starts_with('-'));
  if (digits.empty() || digits.size() > kLongestNumber || !(is_digit(digits[0]) || digits[0] == '.')) return plain;
  std::erase(digits, '_');
  const std::string sign = plain.starts_with('-') ? "-" : "";
  for (const auto& [prefix, base] :
       {std::pair<std::string_view, int>("0x", 16), {"0X", 16}, {"0o", 8}, {"0b", 2}, {"0", 8}, {"", 10}})
    if (digits.starts_with(prefix) && (base != 10 || digits[0] != '0'))
      if (const auto whole = whole_number<uint64_t>(digits.substr(prefix.size()), base))
        return *whole == 0 ? "0" : sign + std::to_string(*whole);
  double number = 0;
  const char* end = digits.data() + digits.size();
  if (std::from_chars(digits.data(), end, number) != std::from_chars_result{end, std::errc()}) return plain;
  const bool is_short = number == 0 || (number >= 1e-4 && number < 1e6);
  std::array<char, 32> text{};
  std::to_chars(text.begin(), text.end(), number, is_short ? std::chars_format::fixed : std::chars_format::scientific);
  return sign + text.data();
}

}  // namespace mneme::cmd
