#include "core/kv/json/text.h"

#include <fmt/format.h>

// RapidJSON 1.1 adds a size to the null pointer of an empty stack, only to compare the sum.
#ifdef __clang__
#pragma clang attribute push(__attribute__((no_sanitize("pointer-overflow"))), apply_to = function)
#include <rapidjson/internal/stack.h>
#pragma clang attribute pop
#endif
#include <rapidjson/error/en.h>
#include <rapidjson/memorystream.h>
#include <rapidjson/reader.h>
#include <rapidjson/writer.h>

#include <algorithm>
#include <charconv>
#include <cmath>
#include <limits>
#include <map>
#include <vector>

#include "core/base/check.h"
#include "core/base/hash.h"
#include "core/base/text.h"
#include "core/kv/costs/work.h"
#include "core/store/limits.h"

namespace mneme::kv::json {

namespace {

// Lets a long scan pause. Reports the work with Meter::spend_aside(), because the caller charges the budget in one sum.
class ScanProgress {
 public:
  ScanProgress(Meter& meter, uint64_t work_of_byte) : meter_(meter), work_of_byte_(work_of_byte) {}

  void advance_to(size_t bytes) {
    if (bytes >= told_bytes_ + kBytesBetweenPauses) end_at(bytes);
  }
  void end_at(size_t bytes) {
    meter_.spend_aside(work_of_byte_ * (bytes - told_bytes_));
    told_bytes_ = bytes;
  }

 private:
  static constexpr size_t kBytesBetweenPauses = 16 * limits::kKiB;

  Meter& meter_;
  const uint64_t work_of_byte_;
  size_t told_bytes_ = 0;
};

// Reports the time and memory of parsing a long text to the meter.
struct ParserAccount {
  Charges& charges;
  ScanProgress progress{charges.meter(), kWorkOfParsedByte};
  Temporary memory{charges};
};

// The names of the methods are those of RapidJSON's concepts.
// NOLINTBEGIN(readability-identifier-naming,bugprone-derived-method-shadowing-base-method)
struct StringOutput {
  using Ch = char;
  void Put(char c) { text += c; }
  void Flush() {}

  std::string& text;
};

void append_quoted(std::string& out, std::string_view string) {
  if (std::ranges::none_of(string, [](char c) { return c == '"' || c == '\\' || static_cast<uint8_t>(c) < ' '; })) {
    ((out += '"') += string) += '"';
    return;
  }
  StringOutput output{out};
  rapidjson::Writer(output).String(string.data(), static_cast<rapidjson::SizeType>(string.size()));
}

// Writes the tokens of RapidJSON's reader as compact text.
class Compactor : public rapidjson::BaseReaderHandler<rapidjson::UTF8<>, Compactor> {
 public:
  Parsed parsed;
  ParserAccount* account = nullptr;  // Null if the text is short, or the caller has no meter.
  const char* defect = nullptr;      // Why a method has returned false. Null then means that the text is too deep.

  bool Null() { return add("null"); }
  bool Bool(bool value) { return add(value ? "true" : "false"); }
  bool RawNumber(const char* data, rapidjson::SizeType size, bool /*copy*/) {
    const std::string_view number(data, size);
    const bool may_be_huge = size > std::numeric_limits<double>::max_exponent10 ||
                             std::ranges::any_of(number, [](char c) { return c > '9'; });
    if (double real = 0; may_be_huge && std::from_chars(data, data + size, real).ec != std::errc()) {
      defect = "number out of range";
      return false;
    }
    return add(number);
  }
  bool String(const char* data, rapidjson::SizeType size, bool /*copy*/) {
    const std::string_view string(data, size);
    // The reader lets the escape of a lone low surrogate pass.
    for (size_t at = string.find('\xed'); at != std::string_view::npos; at = string.find('\xed', at + 1)) {
      if (static_cast<uint8_t>(string[at + 1]) < 0xa0) continue;
      defect = "lone surrogate in an escape";
      return false;
    }
    separate();
    append_quoted(parsed.text, string);
    return true;
  }
  bool Key(const char* data, rapidjson::SizeType size, bool copy) {
    if (names_.size() == charged_names_ && account != nullptr) {
      account->memory.add(kNamesAtOnce * 2 * sizeof(uint64_t));
      charged_names_ += kNamesAtOnce;
    }
    names_.push_back(xxh3({data, size}));
    if (!String(data, size, copy)) return false;
    parsed.text += ':';
    return true;
  }
  bool StartArray() { return open("["); }
  bool StartObject() { return open("{"); }
  bool EndArray(rapidjson::SizeType /*count*/) { return close(']'); }
  bool EndObject(rapidjson::SizeType count) {
    const auto own = std::span(names_).last(count);
    if (account != nullptr && count > kNamesAtOnce)
      sort_with_pauses(own, account->charges.meter(), std::less());
    else
      std::ranges::sort(own);
    if (std::ranges::adjacent_find(own) != own.end()) drop_repeated_names();
    names_.resize(names_.size() - count);
    return close('}');
  }

 private:
  static constexpr size_t kNamesAtOnce = 1024;

  void separate() {
    if (account != nullptr) account->progress.advance_to(parsed.text.size());
    const char last = parsed.text.empty() ? ':' : parsed.text.back();
    if (last != ':' && last != '[' && last != '{') parsed.text += ',';
  }
  bool add(std::string_view token) {
    separate();
    parsed.text += token;
    return true;
  }
  bool open(std::string_view bracket) {
    add(bracket);
    opened_.push_back(parsed.text.size());
    parsed.depth = std::max(parsed.depth, opened_.size());
    return opened_.size() <= limits::kMaxDocumentDepth;
  }
  bool close(char bracket) {
    opened_.pop_back();
    parsed.text += bracket;
    return true;
  }
  void drop_repeated_names() {
    std::optional<Temporary> memory;
    if (account != nullptr) memory.emplace(account->charges).add(parsed.text.size() - opened_.back());
    const std::string all = parsed.text.substr(opened_.back());
    std::map<std::string_view, size_t> places;
    std::vector<Member> kept;
    for (std::string_view rest = all; !rest.empty();) {
      const Member member = take_member(rest, /*have_names=*/true);
      const auto [place, is_new] = places.try_emplace(member.name, kept.size());
      if (is_new && memory) memory->add(kBytesOfMember + sizeof(Member));
      if (account != nullptr) account->charges.spend(kWorkOfMember + member.text().size());
      (is_new ? kept.emplace_back() : kept[place->second]) = member;
    }
    parsed.text.resize(opened_.back());
    for (const Member& member : kept) add(member.text());
  }

  std::vector<size_t> opened_;           // where the members of each open container begin
  std::vector<uint64_t> names_;          // The hashes of the member names of the open objects.
  size_t charged_names_ = kNamesAtOnce;  // The first kNamesAtOnce names are not charged.
};

struct StringCatcher : rapidjson::BaseReaderHandler<rapidjson::UTF8<>, StringCatcher> {
  bool String(const char* data, rapidjson::SizeType size, bool /*copy*/) {
    string.assign(data, size);
    return true;
  }

  std::string string;
};
// NOLINTEND(readability-identifier-naming,bugprone-derived-method-shadowing-base-method)

std::unexpected<Error> malformed_at(std::string_view source, size_t offset, std::string_view why) {
  const std::string_view before = source.substr(0, offset);
  if (why.ends_with('.')) why.remove_suffix(1);
  return fail(ErrorCode::kInvalid,
              fmt::format("ERR invalid JSON at line {} column {}: {}{}", 1 + std::ranges::count(before, '\n'),
                          before.size() - before.rfind('\n'), to_lower(why[0]), why.substr(1)));
}

// `at` is the index of the opening quote. Returns the index after the closing one.
size_t end_of_string(std::string_view text, size_t at) {
  for (;;) {
    at = text.find('"', at + 1);
    if (at == std::string_view::npos) return text.size();
    size_t escapes = 0;
    while (escapes < at && text[at - escapes - 1] == '\\') ++escapes;
    if (escapes % 2 == 0) return at + 1;
  }
}

size_t length_of_value(std::string_view text) {
  if (text.starts_with('"')) return end_of_string(text, 0);
  if (!text.starts_with('[') && !text.starts_with('{')) return std::min(text.find(','), text.size());
  size_t depth = 0;
  for (size_t at = 0; at < text.size();) {
    if (text[at] == '"') {
      at = end_of_string(text, at);
      continue;
    }
    const int folded = text[at++] | ('{' - '[');  // Maps '[' to '{' and ']' to '}'.
    if (folded == '{') ++depth;
    if (folded == '}' && --depth == 0) return at;
  }
  return text.size();
}

Result<Parsed> compacted(std::string_view source, ParserAccount* account) {
  constexpr unsigned kFlags = rapidjson::kParseValidateEncodingFlag | rapidjson::kParseNumbersAsStringsFlag;
  Compactor compactor;
  compactor.account = account;
  compactor.parsed.text.reserve(source.size());
  rapidjson::MemoryStream input(source.data(), source.size());
  const rapidjson::ParseResult result = rapidjson::Reader().Parse<kFlags>(input, compactor);
  if (result.Code() == rapidjson::kParseErrorTermination)
    return compactor.defect != nullptr ? malformed_at(source, result.Offset(), compactor.defect) : too_deep();
  if (result.IsError()) return malformed_at(source, result.Offset(), rapidjson::GetParseError_En(result.Code()));
  // The reader takes a zero byte for the end.
  if (input.Tell() != source.size()) return malformed_at(source, input.Tell(), "trailing characters");
  return std::move(compactor.parsed);
}

// Calls put(text, times) for each part of the spaced text, and returns its size. Stops soon after `max_bytes`.
size_t put_spaced(std::string_view text, const Spacing& spacing, size_t max_bytes, Meter& meter, const auto& put) {
  ScanProgress progress(meter, kWorkOfSpacedByte / 2);  // there are two passes
  size_t size = 0;
  size_t depth = 0;
  const auto add = [&](std::string_view part, size_t times = 1) {
    put(part, times);
    size += part.size() * times;
  };
  const auto break_line = [&] {
    add(spacing.newline);
    if (!spacing.indent.empty() && size <= max_bytes && depth > 0)
      add(spacing.indent, 1 + std::min(depth - 1, (max_bytes - size) / spacing.indent.size()));
  };
  for (size_t at = 0; at < text.size() && size <= max_bytes; progress.advance_to(size)) {
    const std::string_view pair = text.substr(at, 2);
    const size_t end = text[at] == '"' ? end_of_string(text, at) : at + (pair == "[]" || pair == "{}" ? 2 : 1);
    const std::string_view token = text.substr(at, end - at);
    at = end;
    if ((token == "]" || token == "}") && depth > 0) {
      --depth;
      break_line();
    }
    add(token);
    if (token == "[" || token == "{") ++depth;
    if (token == "[" || token == "{" || token == ",") break_line();
    if (token == ":") add(spacing.space);
  }
  return size;
}

}  // namespace

Form form_of(Text value) {
  switch (value.empty() ? 'n' : value[0]) {
    case 'n': return Form::kNull;
    case 't':
    case 'f': return Form::kBoolean;
    case '"': return Form::kString;
    case '[': return Form::kArray;
    case '{': return Form::kObject;
    case kReferenceMark: return value.substr(1, 1) == "o" ? Form::kObject : Form::kArray;
    default: return Form::kNumber;
  }
}

std::unexpected<Error> too_deep() {
  return fail(ErrorCode::kTooLarge,
              fmt::format("ERR recursion limit exceeded: a document has at most {} levels", limits::kMaxDocumentDepth));
}

Result<Parsed> parse(std::string_view source) { return compacted(source, nullptr); }

Result<Parsed> parse(std::string_view source, Charges& charges) {
  ParserAccount account{charges};
  account.memory.add(source.size());  // the reader gathers each string and number in a buffer
  Result<Parsed> parsed = compacted(source, &account);
  account.progress.end_at(source.size());
  return parsed;
}

std::string quoted(std::string_view string) {
  std::string text;
  append_quoted(text, string);
  return text;
}

std::string unquoted(Text string) {
  if (!string.contains('\\')) return std::string(members_of(string));
  StringCatcher catcher;
  rapidjson::MemoryStream input(string.data(), string.size());
  if (string.starts_with('"')) rapidjson::Reader().Parse(input, catcher);
  return std::move(catcher.string);
}

Unquoted::Unquoted(Text string, Charges& charges) : memory_(charges), view_(members_of(string)) {
  if (!string.contains('\\')) return;
  memory_.add(2 * string.size());  // Includes the reader's buffer.
  charges.spend(2 * string.size());
  copy_ = unquoted(string);
  view_ = copy_;
}

Member take_member(std::string_view& members, bool have_names) {
  Member member;
  if (have_names) {
    member.name = members.substr(0, end_of_string(members, 0));
    members.remove_prefix(std::min(member.name.size() + 1, members.size()));
  }
  member.value = members.substr(0, length_of_value(members));
  members.remove_prefix(std::min(member.value.size() + 1, members.size()));
  return member;
}

Number Number::of(Text number) {
  if (const std::optional<int64_t> integer = whole_number<int64_t>(number))
    return {static_cast<double>(*integer), integer};
  if (const std::optional<uint64_t> integer = whole_number<uint64_t>(number))
    return {static_cast<double>(*integer), integer};
  double real = 0;
  std::from_chars(number.data(), number.data() + number.size(), real);
  return {real};
}

std::string text_of(double real) {
  CHECK(std::isfinite(real));
  std::string text = fmt::format("{}", real);
  const size_t exponent = text.find('e');
  if (exponent == std::string::npos) return text.contains('.') ? text : text + ".0";
  // As RedisJSON: 1e21 and 1e-7, not 1e+21 and 1e-07.
  const size_t padding = exponent + (text[exponent + 1] == '-' ? 2 : 1);
  return text.erase(padding, text.find_first_not_of("+0", padding) - padding);
}

size_t spaced_size(std::string_view compact, const Spacing& spacing, size_t max_bytes, Meter& meter) {
  return put_spaced(compact, spacing, max_bytes, meter, [](std::string_view, size_t) {});
}

std::string spaced(std::string_view compact, const Spacing& spacing, size_t size, Meter& meter) {
  std::string out;
  out.reserve(size);
  put_spaced(compact, spacing, size, meter, [&](std::string_view part, size_t times) {
    for (; times > 0; --times) out += part;
  });
  return out;
}

}  // namespace mneme::kv::json
