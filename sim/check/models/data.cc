#include "sim/check/models/data.h"

#include <fmt/format.h>

#include <algorithm>

#include "core/base/printable.h"
#include "core/base/text.h"
#include "sim/check/edn.h"

namespace mneme::check {
namespace {

bool is_json_integer(std::string_view text) {
  if (text == "0") return true;
  if (text.starts_with('-')) text.remove_prefix(1);
  return !text.empty() && text.front() != '0' && std::ranges::all_of(text, is_digit);
}

// Translates EDN to JSON. The EDN has been read once before, so it is valid and has a bounded depth.
class JsonTranslator {
 public:
  explicit JsonTranslator(std::string_view edn) : reader_(edn) {}

  void append_value(std::string& out) {
    if (reader_.rest().starts_with('[') || reader_.rest().starts_with('(')) return append_sequence(out);
    const EdnForm form = reader_.read().value();
    if (form.type == EdnType::kAtom && is_json_integer(form.text)) {
      out += form.text;
    } else {
      out += Data::from_edn(form).json();
    }
  }

 private:
  // Returns false if the collection has no further element.
  bool has_element() {
    (void)reader_.skip_blanks();
    const char next = reader_.rest().front();
    return next != ']' && next != ')' && next != '}';
  }

  // Most of a large history is nested vectors of numbers, so they are translated in one pass.
  void append_sequence(std::string& out) {
    reader_.skip(1);
    out += '[';
    for (bool first = true; has_element(); first = false) {
      if (!first) out += ',';
      append_value(out);
    }
    reader_.skip(1);
    out += ']';
  }

  EdnReader reader_;
};

}  // namespace

Data::Data(std::string_view text) : json_(1, '"') {
  for (const char c : text) {
    if (static_cast<uint8_t>(c) < ' ') {
      json_ += fmt::format("\\u{:04x}", static_cast<uint8_t>(c));
      continue;
    }
    if (c == '"' || c == '\\') json_ += '\\';
    json_ += c;
  }
  json_ += '"';
}

Data Data::list(const std::vector<Data>& elements) {
  Data all(Json{"["});
  for (const Data& element : elements) all.json_.append(all.json_.size() > 1 ? "," : "").append(element.json_);
  all.json_ += ']';
  return all;
}

Data Data::map(Members members) {
  std::ranges::sort(members);
  Data all(Json{"{"});
  for (const auto& [name, value] : members) {
    all.json_.append(all.json_.size() > 1 ? "," : "").append(Data(name).json_).append(":").append(value.json_);
  }
  all.json_ += '}';
  return all;
}

Data Data::from_edn(const EdnForm& form) {
  if (form.is_nil()) return {};
  if (form.type == EdnType::kString) return edn_string(form);
  if (form.text.starts_with(':')) return form.text.substr(1);
  if (form.type == EdnType::kAtom || form.type == EdnType::kTagged) {
    const std::string atom = EdnReader::canonical(form);
    return is_json_integer(atom) || atom == "true" || atom == "false" ? Data(Json{atom}) : Data(atom);
  }
  if (form.type == EdnType::kSequence) {
    Data sequence(Json{""});
    sequence.json_.reserve(form.text.size());
    JsonTranslator(form.text).append_value(sequence.json_);
    return sequence;
  }
  std::vector<EdnForm> inside;
  for (EdnReader reader(form.text.substr(form.text.find('{') + 1)); reader.skip_blanks() && reader.rest() != "}";) {
    inside.push_back(reader.read().value());
  }
  if (form.type == EdnType::kSet) {
    std::vector<Data> elements(inside.size());
    std::ranges::transform(inside, elements.begin(), from_edn);
    std::ranges::sort(elements, {},
                      [](const Data& one) { return std::pair(one.number(), std::string_view(one.json_)); });
    return list(elements);
  }
  Members members;
  for (size_t i = 0; i < inside.size(); i += 2) {
    // A key that is a collection keeps its EDN; as JSON, each level of such keys would double the escapes.
    const bool is_simple = inside[i].type == EdnType::kAtom || inside[i].type == EdnType::kString;
    members.emplace_back(is_simple ? from_edn(inside[i]).text() : EdnReader::canonical(inside[i]),
                         i + 1 < inside.size() ? from_edn(inside[i + 1]) : Data());
  }
  return map(std::move(members));
}

std::optional<int64_t> Data::number() const {
  std::string_view text = json_;
  return take_whole_number<int64_t>(text);
}

std::string Data::text() const { return json_.starts_with('"') ? edn_string({EdnType::kString, json_}) : json_; }

std::vector<Data> Data::parts() const {
  std::vector<Data> parts;
  const std::string_view inside = std::string_view(json_).substr(1, json_.size() - 2);
  if (inside.empty()) return parts;
  constexpr size_t kUsualParts = 4;
  parts.reserve(kUsualParts);
  size_t begin = 0;
  for (size_t at = 0, depth = 0; at < inside.size(); ++at) {
    const char c = inside[at];
    if (c == '"') {
      for (++at; inside[at] != '"';) at += inside[at] == '\\' ? 2 : 1;
    } else if (c == '[' || c == '{') {
      ++depth;
    } else if (c == ']' || c == '}') {
      --depth;
    } else if (depth == 0 && (c == ',' || c == ':')) {
      parts.push_back(Data(Json{inside.substr(begin, at - begin)}));
      begin = at + 1;
    }
  }
  parts.push_back(Data(Json{inside.substr(begin)}));
  return parts;
}

std::vector<Data> Data::elements() const { return is_list() ? parts() : std::vector<Data>(); }

Data::Members Data::members() const {
  Members members;
  if (!is_map()) return members;
  std::vector<Data> all = parts();
  for (size_t i = 0; i < all.size(); i += 2) members.emplace_back(all[i].text(), std::move(all[i + 1]));
  return members;
}

Data Data::operator[](std::string_view name) const {
  for (auto& [its_name, value] : members()) {
    if (its_name == name) return std::move(value);
  }
  return {};
}

std::string Data::brief() const {
  constexpr size_t kMaxBytes = 100;
  constexpr size_t kMaxElements = 10;
  constexpr size_t kLastElements = 4;
  const std::vector<Data> all = elements();
  if (all.size() <= kMaxElements) return printable(json_, kMaxBytes);
  const Data last = list({all.end() - kLastElements, all.end()});
  return printable(fmt::format("[{},({} more),{}", all[0].json_, all.size() - 1 - kLastElements, last.json_.substr(1)),
                   kMaxBytes);
}

}  // namespace mneme::check
