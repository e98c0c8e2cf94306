#include "sim/check/edn.h"

#include <fmt/format.h>

#include <algorithm>
#include <array>
#include <vector>

#include "core/base/text.h"
#include "sim/check/file_text.h"

namespace mneme::check {
namespace {

constexpr bool is_edn_blank(char c) { return c == ' ' || c == ',' || (c >= '\t' && c <= '\r'); }

constexpr std::array<bool, 256> kEndsToken = [] {
  std::array<bool, 256> ends{};
  for (const char c : std::string_view(" ,\t\n\v\f\r()[]{}\";")) ends[static_cast<uint8_t>(c)] = true;
  return ends;
}();

// "+1" and "1N" give "1", and "-0" gives "0". Other atoms stay as they are.
std::string_view canonical_atom(std::string_view atom) {
  std::string_view number = atom;
  if (number.starts_with('+')) number.remove_prefix(1);
  if (number.ends_with('N')) number.remove_suffix(1);
  const std::string_view digits = number.substr(atom.starts_with('-') ? 1 : 0);
  if (digits.empty() || !std::ranges::all_of(digits, is_digit)) return atom;
  return digits == "0" ? digits : number;
}

// The code of the escape \uXXXX at the start of `text`.
std::optional<char32_t> unicode_escape(std::string_view text) {
  if (text.size() < 6 || !text.starts_with("\\u")) return std::nullopt;
  char32_t code = 0;
  for (const char digit : text.substr(2, 4)) {
    if (hex_value(digit) < 0) return std::nullopt;
    code = code * 16 + static_cast<char32_t>(hex_value(digit));
  }
  return code;
}

}  // namespace

Result<void> EdnReader::skip_blanks(size_t depth) {
  while (!rest_.empty()) {
    if (is_edn_blank(rest_.front())) {
      skip(1);
    } else if (rest_.front() == ';') {
      take_line(rest_);
    } else if (rest_.starts_with("#_")) {
      skip(2);
      TRY(read(depth + 1, nullptr));
    } else {
      break;
    }
  }
  return {};
}

std::string_view EdnReader::take_token() {
  size_t end = rest_.starts_with('\\') ? std::min<size_t>(2, rest_.size()) : 0;  // a character, such as \] or \"
  while (end < rest_.size() && !kEndsToken[static_cast<uint8_t>(rest_[end])]) ++end;
  const std::string_view token = rest_.substr(0, end);
  skip(end);
  return token;
}

Result<EdnForm> EdnReader::read(size_t depth, std::string* out) {
  if (depth >= kMaxEntryNesting) return entry_too_deep();
  if (++elements_ > kMaxEntryElements) return entry_has_too_many_elements();
  TRY(skip_blanks(depth));
  if (rest_.empty()) return fail(ErrorCode::kInvalid, "the text ends where a value is expected");
  const std::string_view begin = rest_;
  EdnType type = EdnType::kAtom;
  switch (rest_.front()) {
    case '"': type = TRY(read_string(out)); break;
    case '(':
    case '[': type = TRY(read_collection(EdnType::kSequence, depth, out)); break;
    case '{': type = TRY(read_collection(EdnType::kMap, depth, out)); break;
    case '#': type = TRY(read_dispatch(depth, out)); break;
    case ')':
    case ']':
    case '}': return fail(ErrorCode::kInvalid, fmt::format("'{}' stands where a value is expected", rest_.front()));
    case '^':
      skip(1);
      TRY(read(depth + 1, nullptr));
      return read(depth + 1, out);
    default: {
      const std::string_view atom = take_token();
      if (out != nullptr) *out += canonical_atom(atom);
    }
  }
  const size_t size = begin.size() - rest_.size();
  if (size > kMaxEntryBytes) return entry_too_large();
  return EdnForm{type, begin.substr(0, size)};
}

// Reads a form that begins with '#'.
Result<EdnType> EdnReader::read_dispatch(size_t depth, std::string* out) {
  if (rest_.starts_with("#{")) {
    skip(1);
    return read_collection(EdnType::kSet, depth, out);
  }
  if (rest_.starts_with("#<")) {
    size_t end = 2;
    for (size_t open = 1; open > 0; ++end) {
      if (end == rest_.size() || rest_[end] == '\n') return fail(ErrorCode::kInvalid, "'#<' is not closed");
      if (rest_[end] == '<') ++open;
      if (rest_[end] == '>') --open;
    }
    if (out != nullptr) *out += rest_.substr(0, end);
    skip(end);
    return EdnType::kAtom;
  }
  const std::string_view tag = take_token();
  if (out != nullptr) *out += tag;
  if (tag.starts_with("##") || tag.starts_with("#'")) return EdnType::kAtom;
  if (out != nullptr) *out += ' ';
  TRY(read(depth + 1, out));
  return EdnType::kTagged;
}

Result<EdnType> EdnReader::read_collection(EdnType type, size_t depth, std::string* out) {
  const char open = rest_.front();
  const char close = open == '(' ? ')' : open == '[' ? ']' : '}';
  skip(1);
  std::vector<std::string> parts;  // with `out`: the elements, or the entries of a map
  for (size_t count = 0;; ++count) {
    TRY(skip_blanks(depth + 1));
    if (rest_.empty()) return fail(ErrorCode::kInvalid, fmt::format("'{}' is not closed", open));
    if (rest_.front() == close) break;
    if (out != nullptr && type == EdnType::kMap && count % 2 == 1) {
      parts.back() += ' ';
    } else if (out != nullptr) {
      parts.emplace_back();
    }
    TRY(read(depth + 1, out != nullptr ? &parts.back() : nullptr));
  }
  skip(1);
  if (out == nullptr) return type;
  if (type != EdnType::kSequence) std::ranges::sort(parts);
  *out += type == EdnType::kSequence ? "[" : type == EdnType::kSet ? "#{" : "{";
  for (size_t i = 0; i < parts.size(); ++i) out->append(i == 0 ? "" : " ").append(parts[i]);
  *out += type == EdnType::kSequence ? ']' : '}';
  return type;
}

Result<EdnType> EdnReader::read_string(std::string* out) {
  size_t end = 1;
  while (end < rest_.size() && rest_[end] != '"') end += rest_[end] == '\\' ? 2 : 1;
  if (end >= rest_.size()) return fail(ErrorCode::kInvalid, "a string is not closed");
  if (out != nullptr) append_edn_string(*out, edn_string({EdnType::kString, rest_.substr(0, end + 1)}));
  skip(end + 1);
  return EdnType::kString;
}

std::string EdnReader::canonical(const EdnForm& form) {
  std::string out;
  return EdnReader(form.text).read(0, &out) ? out : std::string(form.text);
}

std::string edn_string(const EdnForm& form) {
  constexpr std::string_view kEscapes = "ntrbf\"\\";
  constexpr std::string_view kMeanings = "\n\t\r\b\f\"\\";
  std::string_view rest = form.text.substr(1, form.text.size() - 2);
  std::string out;
  for (size_t backslash = rest.find('\\'); backslash != std::string_view::npos; backslash = rest.find('\\')) {
    out += rest.substr(0, backslash);
    rest.remove_prefix(backslash);
    if (std::optional<char32_t> code = unicode_escape(rest)) {
      rest.remove_prefix(6);
      const char32_t low = unicode_escape(rest).value_or(0);
      if (*code >= 0xd800 && *code < 0xdc00 && low >= 0xdc00 && low <= 0xdfff) {
        code = 0x10000 + ((*code - 0xd800) << 10) + (low - 0xdc00);
        rest.remove_prefix(6);
      }
      append_utf8(out, *code);
      continue;
    }
    // An unknown escape, such as those of regular expressions, stays as it is.
    const size_t known = kEscapes.find(rest[1]);
    out += known == std::string_view::npos ? rest.substr(0, 2) : kMeanings.substr(known, 1);
    rest.remove_prefix(2);
  }
  out += rest;
  return out;
}

void append_edn_string(std::string& out, std::string_view contents) {
  out += '"';
  for (const char c : contents) {
    if (c == '"' || c == '\\') out += '\\';
    out += c;
  }
  out += '"';
}

std::optional<std::pair<EdnForm, EdnForm>> edn_pair(const EdnForm& form) {
  if (form.type != EdnType::kSequence) return std::nullopt;
  EdnReader elements(form.text.substr(1, form.text.size() - 2));
  const Result<EdnForm> first = elements.read();
  const Result<EdnForm> second = elements.read();
  if (!first || !second || !elements.skip_blanks() || !elements.rest().empty()) return std::nullopt;
  return std::pair(*first, *second);
}

}  // namespace mneme::check
