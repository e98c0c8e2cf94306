#include "sim/check/file_text.h"

#include <fmt/format.h>

#include <algorithm>
#include <array>
#include <cstdint>

#include "core/base/printable.h"

namespace mneme::check {
namespace {

using namespace std::string_view_literals;

struct Signature {
  std::string_view bytes;
  std::string_view message;
};

constexpr std::array kSignatures = {
    Signature{"\x1f\x8b", "is compressed with gzip; unpack it first"},
    Signature{"\x28\xb5\x2f\xfd", "is compressed with zstd; unpack it first"},
    Signature{"\xfd\x37zXZ", "is compressed with xz; unpack it first"},
    Signature{"BZh", "is compressed with bzip2; unpack it first"},
    Signature{"\x04\x22\x4d\x18", "is compressed with lz4; unpack it first"},
    Signature{"PK\x03\x04", "is a zip archive; unpack it first"},
    Signature{"JEPSEN\0"sv, "is Jepsen's binary file of a test; check history.edn from the same folder"},
};

struct Encoding {
  size_t unit = 1;  // bytes: 1 for UTF-8, 2 for UTF-16, 4 for UTF-32
  bool big_endian = false;
  size_t mark = 0;  // bytes of the byte order mark
};

Encoding encoding_of(std::string_view bytes) {
  if (bytes.starts_with("\xef\xbb\xbf")) return {1, false, 3};
  if (bytes.starts_with("\xff\xfe\0\0"sv)) return {4, false, 4};
  if (bytes.starts_with("\0\0\xfe\xff"sv)) return {4, true, 4};
  if (bytes.starts_with("\xff\xfe")) return {2, false, 2};
  if (bytes.starts_with("\xfe\xff")) return {2, true, 2};
  // Every format begins with ASCII, so UTF-16 without a mark has a zero in every second byte.
  constexpr size_t kSample = 8;
  if (bytes.size() < kSample) return {};
  for (const bool big_endian : {false, true}) {
    bool fits = true;
    for (size_t at = 0; at < kSample; ++at) fits &= (bytes[at] == 0) == (at % 2 == (big_endian ? 0 : 1));
    if (fits) return {2, big_endian, 0};
  }
  return {};
}

size_t line_at(std::string_view text, size_t offset) {
  return 1 + static_cast<size_t>(std::ranges::count(text.substr(0, offset), '\n'));
}

Result<void> convert_to_utf8(std::string_view bytes, const Encoding& encoding, std::string& out) {
  auto take_unit = [&] {
    char32_t code = 0;
    for (size_t i = 0; i < encoding.unit; ++i) {
      code = code << 8 | static_cast<uint8_t>(bytes[encoding.big_endian ? i : encoding.unit - 1 - i]);
    }
    bytes.remove_prefix(encoding.unit);
    return code;
  };
  auto damaged = [&] {
    return error_in_line(line_at(out, out.size()),
                         fmt::format("the UTF-{} text is damaged or cut off; save it as UTF-8", 8 * encoding.unit));
  };
  out.clear();
  out.reserve(bytes.size() / encoding.unit);
  while (!bytes.empty()) {
    if (bytes.size() < encoding.unit) return damaged();
    char32_t code = take_unit();
    if (code >= 0xd800 && code < 0xdc00 && bytes.size() >= encoding.unit) {
      const char32_t low = take_unit();
      if (low < 0xdc00 || low > 0xdfff) return damaged();
      code = 0x10000 + ((code - 0xd800) << 10) + (low - 0xdc00);
    }
    if (code > 0x10ffff || (code >= 0xd800 && code <= 0xdfff)) return damaged();
    append_utf8(out, code);
  }
  return {};
}

Result<void> refuse_zero_bytes(std::string_view text) {
  const size_t zero = text.find('\0');
  if (zero == std::string_view::npos) return {};
  return error_in_line(line_at(text, zero), "has a zero byte, so the file is binary or damaged; a history is text");
}

}  // namespace

Result<void> refuse_binary(std::string_view head) {
  for (const Signature& signature : kSignatures) {
    if (head.starts_with(signature.bytes)) return fail(ErrorCode::kInvalid, std::string(signature.message));
  }
  return encoding_of(head).unit == 1 ? refuse_zero_bytes(head) : Result<void>();
}

Result<std::string_view> text_of_file(std::string_view bytes, std::string& storage) {
  if (bytes.size() > kMaxHistoryBytes) return history_too_large();
  TRY(refuse_binary(bytes));
  const Encoding encoding = encoding_of(bytes);
  std::string_view text = bytes.substr(encoding.mark);
  if (encoding.unit > 1) {
    TRY(convert_to_utf8(text, encoding, storage));
    TRY(refuse_zero_bytes(storage));
    text = storage;
  }
  if (text.contains('\r') && !text.contains('\n')) {
    if (encoding.unit == 1) storage = text;
    std::ranges::replace(storage, '\r', '\n');
    text = storage;
  }
  if (text.ends_with('\x1a')) text.remove_suffix(1);  // the end-of-file mark that `copy` appends on Windows
  return text;
}

void append_utf8(std::string& out, char32_t code) {
  if (code < 0x80) {
    out += static_cast<char>(code);
    return;
  }
  int more = code < 0x800 ? 1 : code < 0x10000 ? 2 : 3;
  out += static_cast<char>((0xff80u >> more) | (code >> (6 * more)));
  while (more-- > 0) out += static_cast<char>(0x80 | ((code >> (6 * more)) & 0x3f));
}

std::string_view take_line(std::string_view& rest) {
  const size_t end = rest.find('\n');
  std::string_view line = rest.substr(0, end);
  rest.remove_prefix(end == std::string_view::npos ? rest.size() : end + 1);
  while (line.ends_with('\r')) line.remove_suffix(1);
  return line;
}

std::string in_quotes(std::string_view text) { return fmt::format("'{}'", printable(text, 40)); }

std::string either_of(std::span<const std::string_view> words, std::string_view prefix) {
  std::string out;
  for (size_t i = 0; i < words.size(); ++i) {
    if (i > 0) out += i + 1 < words.size() ? ", " : " or ";
    out.append(prefix).append(words[i]);
  }
  return out;
}

std::unexpected<Error> error_in_line(size_t line, std::string_view what) {
  return fail(ErrorCode::kInvalid, fmt::format("line {}: {}", line, what));
}

std::unexpected<Error> history_too_large() {
  return fail(ErrorCode::kTooLarge,
              fmt::format("is larger than the limit of {} MiB for a history", kMaxHistoryBytes / limits::kMiB));
}

std::unexpected<Error> entry_too_large() {
  return fail(ErrorCode::kTooLarge,
              fmt::format("the entry is larger than the limit of {} MiB", kMaxEntryBytes / limits::kMiB));
}

std::unexpected<Error> entry_has_too_many_elements() {
  return fail(ErrorCode::kTooLarge, fmt::format("the entry has more than the limit of {} elements", kMaxEntryElements));
}

std::unexpected<Error> entry_too_deep() {
  return fail(ErrorCode::kTooLarge,
              fmt::format("the entry is nested deeper than the limit of {} levels", kMaxEntryNesting));
}

}  // namespace mneme::check
