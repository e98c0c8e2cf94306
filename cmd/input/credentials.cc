#include "cmd/input/credentials.h"

#include <fmt/format.h>

#include <algorithm>

#include "cmd/input/text_file.h"
#include "core/base/text.h"

namespace mneme::cmd {

namespace {

constexpr size_t kMaxSecrets = 2;

bool is_blank(char c) { return c == ' ' || c == '\t'; }
bool is_letter_or_digit(char c) { return is_digit(c) || (to_lower(c) >= 'a' && to_lower(c) <= 'z'); }

bool is_plain_line(std::string_view line) {
  const auto is_control = [](char c) { return (static_cast<uint8_t>(c) < 0x20 && c != '\t') || c == 0x7f; };
  return std::ranges::none_of(line, is_control) && utf8_prefix_bytes(line) == line.size();
}

// The lines point into `bytes` or `storage`.
Result<std::vector<std::string_view>> plain_lines_of(std::string_view bytes, std::string& storage) {
  std::vector<std::string_view> lines = lines_of(TRY(text_of_file(bytes, storage)));
  const auto other = std::ranges::find_if_not(lines, is_plain_line);
  if (other == lines.end()) return lines;
  return fail(ErrorCode::kInvalid,
              fmt::format("has control characters or bytes that are not UTF-8 in line {}; save text as UTF-8",
                          other - lines.begin() + 1));
}

// Returns an empty view if the line is blank or a comment.
Result<std::string_view> secret_in(std::string_view line, size_t number) {
  line = without_blanks(line);
  if (line.empty() || line.starts_with('#')) return std::string_view();
  std::string_view word = line.substr(0, line.find_first_of(" \t"));
  const std::string_view rest = without_blanks(line.substr(word.size()));
  if (word.starts_with("\\#")) word.remove_prefix(1);
  // Two files with the same title or divider line must not have a secret in common. Require ASCII, because some
  // languages are written without blanks.
  const bool is_ascii = std::ranges::all_of(word, [](char c) { return static_cast<uint8_t>(c) < 0x80; });
  if (!(rest.empty() || rest.starts_with('#')) || !is_ascii || std::ranges::none_of(word, is_letter_or_digit))
    return fail(ErrorCode::kInvalid,
                fmt::format("has text in line {}, but a secret has no blanks and only ASCII; begin a title with #, "
                            "and make a secret with `mneme cluster secret`",
                            number));
  if (word.size() < kMinSecretBytes || word.size() > kMaxSecretBytes)
    return fail(ErrorCode::kInvalid,
                fmt::format("has a secret of {} characters instead of {} to {} in line {}; begin a title with #, or "
                            "make a secret with `mneme cluster secret`",
                            word.size(), kMinSecretBytes, kMaxSecretBytes, number));
  return word;
}

bool is_comment_among_passwords(std::string_view line) {
  line = without_blanks(line);
  const size_t hashes = std::min(line.find_first_not_of('#'), line.size());
  return hashes == line.size() || (hashes > 0 && is_blank(line[hashes]));
}

// True for lines such as "#write it here" or "; empty". Anyone could guess such a password.
bool may_be_comment(std::string_view line) {
  line = without_blanks(line);
  return (line.starts_with('#') || line.starts_with(';') || line.starts_with("//")) &&
         std::ranges::any_of(line, is_blank);
}

}  // namespace

Result<FoundSecrets> find_secrets(std::string_view bytes) {
  std::string storage;
  const std::vector<std::string_view> lines = TRY(plain_lines_of(bytes, storage));
  FoundSecrets found;
  std::vector<size_t> numbers;
  for (size_t number = 1; number <= lines.size(); ++number) {
    const std::string_view secret = TRY(secret_in(lines[number - 1], number));
    if (secret.empty()) continue;
    found.secrets.emplace_back(secret);
    numbers.push_back(number);
  }
  if (numbers.empty())
    return fail(ErrorCode::kInvalid,
                fmt::format("has no secret{}; make one with `mneme cluster secret`",
                            bytes.contains('#') ? ", only comments (write \\# if a secret begins with #)" : ""));
  if (numbers.size() > kMaxSecrets)
    return fail(
        ErrorCode::kInvalid,
        fmt::format("has {} secrets, one per line; keep at most two, the old one and the new one", numbers.size()));
  if (numbers.size() == kMaxSecrets)
    found.warning = fmt::format(
        "has two secrets, in lines {} and {}, and a node that knows either is accepted; begin a line with # if it is "
        "no secret",
        numbers[0], numbers[1]);
  return found;
}

Result<FoundPassword> find_password(std::string_view bytes) {
  std::string storage;
  std::vector<std::string_view> lines = TRY(plain_lines_of(bytes, storage));
  std::erase(lines, std::string_view());
  const bool has_lines = !lines.empty();
  std::erase_if(lines, is_comment_among_passwords);
  if (lines.empty())
    return fail(ErrorCode::kInvalid, has_lines ? "has no password, only comments and blanks; add a line with one"
                                               : "has no password; write it in the first line");
  if (lines.size() > 1)
    return fail(ErrorCode::kInvalid,
                "has several lines that could be the password; begin the others with # and a blank");
  if (may_be_comment(lines.front()))
    return fail(ErrorCode::kInvalid,
                "has only a line that looks like a comment; add the password in a line of its own, "
                "and begin the comment with # and a blank");
  FoundPassword found{std::string(lines.front()), ""};
  if (const std::string_view invisible = invisible_part_of(found.password); !invisible.empty())
    found.warning = fmt::format("has a password that {}; clients must send exactly these bytes", invisible);
  return found;
}

bool has_whole_password(std::string_view bytes) {
  std::string storage;
  const Result<std::string_view> whole_lines = text_of_file(bytes.substr(0, bytes.rfind('\n') + 1), storage);
  return !whole_lines || !std::ranges::all_of(lines_of(*whole_lines), is_comment_among_passwords);
}

std::string_view invisible_part_of(std::string_view password) {
  if (password.empty()) return "";
  if (password.starts_with(kByteOrderMark)) return "begins with a byte order mark";
  if (password.back() == '\r' || password.back() == '\n') return "ends with a line break";
  if (is_blank(password.front())) return "begins with a blank";
  if (is_blank(password.back())) return "ends with a blank";
  return is_plain_line(password) ? "" : "has control characters or is not UTF-8";
}

std::string hint_for_rejected(std::string_view password) {
  const std::string_view invisible = invisible_part_of(password);
  return invisible.empty() ? "" : fmt::format("; the given password {}", invisible);
}

}  // namespace mneme::cmd
