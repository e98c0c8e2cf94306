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

}  // namespace

Result<void> refuse_binary(std::string_view head) {
  for (const Signature& signature : kSignatures) {
    if (head.starts_with(signature.bytes)) return fail(ErrorCode::kInvalid, std::string(signature.message));
  }
  TRY(refuse_wide_encoding(head));
  const size_t zero = head.find('\0');
  if (zero == std::string_view::npos) return {};
  return error_in_line(1 + static_cast<size_t>(std::ranges::count(head.substr(0, zero), '\n')),
                       "has a zero byte, so the file is binary or damaged; a history is text");
}

Result<std::string_view> text_of_history(std::string_view bytes, std::string& storage) {
  if (bytes.size() > kMaxHistoryBytes) return history_too_large();
  TRY(refuse_binary(bytes));
  if (bytes.ends_with('\x1a')) bytes.remove_suffix(1);  // the end-of-file mark that `copy` appends on Windows
  return text_of_file(bytes, storage);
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
