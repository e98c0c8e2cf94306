#include "cmd/input/credentials.h"

#include <fmt/format.h>

#include <algorithm>

#include "cmd/input/text_file.h"
#include "cmd/input/values.h"
#include "core/base/limits.h"
#include "core/base/text.h"

namespace mneme::cmd {

namespace {

constexpr size_t kMaxSecrets = 2;

bool is_blank(char c) { return c == ' ' || c == '\t'; }

std::string_view without_last_blanks(std::string_view line) {
  return line.substr(0, line.find_last_not_of(" \t\r") + 1);
}

bool is_binary(std::string_view line) {
  const auto is_control = [](char c) { return static_cast<uint8_t>(c) < 0x20 && c != '\t' && c != '\r' && c != 0; };
  return utf8_prefix_bytes(line) < line.size() && std::ranges::any_of(line, is_control);
}

// True for a line that is binary, or has no blanks and changes between digits, small and capital letters more often
// than words and dates do.
bool looks_generated(std::string_view line) {
  constexpr size_t kLeastChanges = 8;
  if (line.size() < limits::kMinSecretBytes) return false;
  if (is_binary(line)) return true;
  if (std::ranges::any_of(line, is_blank)) return false;
  const auto class_of = [](char c) { return is_digit(c) ? 1 : c >= 'a' && c <= 'z' ? 2 : to_lower(c) != c ? 3 : 0; };
  size_t changes = 0;
  int last = 0;
  for (const char c : line) {
    const int now = class_of(c);
    if (now == 0) continue;
    changes += last != 0 && now != last ? 1 : 0;
    last = now;
  }
  return changes >= kLeastChanges;
}

bool is_comment_among_secrets(std::string_view line) {
  return line.starts_with('#') || ((line.starts_with("; ") || line.starts_with("// ")) && is_plain_text(line)) ||
         line.find_first_not_of("-=*_~/; \t") == std::string_view::npos;
}

// Returns the secret in a line that is no comment.
std::string_view secret_in(std::string_view line) {
  if (!is_plain_text(line)) return line;
  std::string_view secret = without_blanks(line);
  if (secret.starts_with("\\#")) secret.remove_prefix(1);
  const std::string_view word = secret.substr(0, secret.find_first_of(" \t"));
  if (word.size() >= limits::kMinSecretBytes && without_blanks(secret.substr(word.size())).starts_with('#'))
    return word;
  return secret.size() >= limits::kMinSecretBytes || line.size() < limits::kMinSecretBytes ? secret : line;
}

struct SecretLine {
  size_t number;  // from 1
  std::string_view secret;
};

// Some scripts have no blanks, and word processors write other spaces, so all text beyond ASCII counts.
bool may_be_title(std::string_view secret) {
  const bool is_ascii = std::ranges::all_of(secret, [](char c) { return static_cast<uint8_t>(c) < 0x80; });
  return (std::ranges::any_of(secret, is_blank) && !is_binary(secret)) || (!is_ascii && is_plain_text(secret));
}

Result<void> check_secret(const SecretLine& line) {
  const size_t size = line.secret.size();
  if (size < limits::kMinSecretBytes || size > limits::kMaxSecretBytes)
    return fail(
        ErrorCode::kInvalid,
        fmt::format("has a secret of {} characters instead of {} to {} in line {}; {}", size, limits::kMinSecretBytes,
                    limits::kMaxSecretBytes, line.number,
                    line.secret.contains('\0') ? "the line has zero bytes, so save the whole file as UTF-8"
                                               : "begin a title with #, or make a secret with `mneme cluster secret`"));
  // HMAC pads its key with zero bytes, so all secrets of only such bytes are equal. A crash can leave such a file.
  if (size - static_cast<size_t>(std::ranges::count(line.secret, '\0')) < limits::kMinSecretBytes / 2)
    return fail(ErrorCode::kInvalid, fmt::format("has zero bytes instead of a secret in line {}", line.number));
  // Two files with the same title would have a secret in common.
  if (may_be_title(line.secret))
    return fail(ErrorCode::kInvalid,
                fmt::format("has text in line {}, but a secret has no blanks and only ASCII; begin a title with #, "
                            "and make a secret with `mneme cluster secret`",
                            line.number));
  return {};
}

// Returns the line of the file that has the secret, as release 764077c reads it. That line is as hard to guess as the
// secret. Empty: that release refuses the line.
std::string_view undecoded_line_with(std::string_view bytes, const SecretLine& found) {
  const std::string_view secret = found.secret;
  for (std::string_view line : lines_of(bytes)) {
    line = without_last_blanks(line);
    if (line == secret) return line;
    std::string narrow(line);
    std::erase(narrow, '\0');
    if (!line.starts_with('#') && line.size() <= limits::kMaxSecretBytes && narrow.contains(secret)) return line;
  }
  return {};
}

bool is_comment_among_passwords(std::string_view line) {
  line = without_blanks(line);
  const size_t hashes = std::min(line.find_first_not_of('#'), line.size());
  return hashes == line.size() || (hashes > 0 && is_blank(line[hashes]));
}

// Such as "#write it here" or "; empty". Release bb8e799 takes such a line for the password, so it is not skipped.
bool may_be_comment(std::string_view line) {
  line = without_blanks(line);
  return (line.starts_with('#') || line.starts_with(';') || line.starts_with("//")) &&
         std::ranges::any_of(line, is_blank);
}

}  // namespace

Result<FoundSecrets> find_secrets(std::string_view bytes) {
  const std::string text = decode_text(std::string(bytes));
  FoundSecrets found;
  std::vector<SecretLine> lines;
  std::vector<SecretLine> generated_comments;
  size_t number = 0;
  for (std::string_view line : lines_of(text)) {
    ++number;
    if (line.starts_with(kByteOrderMark)) line.remove_prefix(kByteOrderMark.size());  // of files that were joined
    line = without_last_blanks(line);
    if (!is_comment_among_secrets(without_blanks(line)))
      lines.push_back({number, secret_in(line)});
    else if (looks_generated(line))
      generated_comments.push_back({number, line});
  }
  if (lines.empty() && generated_comments.size() == 1) {
    lines = generated_comments;
    found.warnings.push_back(fmt::format(
        "has its only secret in line {}, which begins like a comment; write \\# for the first #", lines[0].number));
  }
  for (const SecretLine& line : lines) TRY(check_secret(line));
  if (lines.empty())
    return fail(ErrorCode::kInvalid,
                fmt::format("has no secret{}; make one with `mneme cluster secret`",
                            text.contains('#') ? ", only comments (write \\# if a secret begins with #)" : ""));
  if (lines.size() > kMaxSecrets)
    return fail(
        ErrorCode::kInvalid,
        fmt::format("has {} secrets, one per line; keep at most two, the old one and the new one", lines.size()));
  for (const SecretLine& line : lines) found.secrets.emplace_back(line.secret);
  if (lines.size() == kMaxSecrets)
    found.warnings.push_back(
        fmt::format("has two secrets, in lines {} and {}, and a node that knows either is accepted; begin a line with "
                    "# if it is no secret",
                    lines[0].number, lines[1].number));
  else if (const std::string_view old = undecoded_line_with(bytes, lines[0]); !old.empty() && old != lines[0].secret)
    found.secrets.emplace_back(old);
  return found;
}

Result<FoundPassword> find_password(std::string_view bytes) {
  const std::string text = decode_text(std::string(bytes));
  std::vector<std::string_view> lines = lines_of(text);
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
  // A zero byte, or the start of a wide byte order mark: the byte 0x0a may be a part of any character.
  const std::string_view start = bytes.substr(0, 4);
  if (start.contains('\0') || start.starts_with("\xff\xfe") || start.starts_with("\xfe\xff")) return false;
  const std::string whole_lines = decode_text(std::string(bytes.substr(0, bytes.rfind('\n') + 1)));
  return !std::ranges::all_of(lines_of(whole_lines), is_comment_among_passwords);
}

std::string_view invisible_part_of(std::string_view password) {
  if (password.empty()) return "";
  if (password.starts_with(kByteOrderMark)) return "begins with a byte order mark";
  if (password.back() == '\r' || password.back() == '\n') return "ends with a line break";
  if (is_blank(password.front())) return "begins with a blank";
  if (is_blank(password.back())) return "ends with a blank";
  return is_plain_text(password) ? "" : "has control characters or is not UTF-8";
}

std::string_view without_file_marks(std::string_view password) {
  if (password.starts_with(kByteOrderMark)) password.remove_prefix(kByteOrderMark.size());
  return password.substr(0, password.find_last_not_of("\r\n") + 1);
}

}  // namespace mneme::cmd
