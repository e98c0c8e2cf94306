#include "cmd/input/text_file.h"

#include <fcntl.h>
#include <fmt/format.h>
#include <iconv.h>
#include <sys/stat.h>
#include <unistd.h>

#include <algorithm>
#include <array>
#include <cerrno>
#include <cstdint>
#include <cstring>
#include <optional>

namespace mneme::cmd {

namespace {

struct Conversion {
  std::string text;
  size_t bytes_taken = 0;  // of the input; fewer than all: the next byte begins no character
};

// Converts with iconv(3). An unknown encoding takes no bytes.
Conversion convert_encoding(std::string_view bytes, const char* from, const char* to, bool keeps_text) {
  Conversion done;
  iconv_t converter = ::iconv_open(to, from);
  if (reinterpret_cast<intptr_t>(converter) == -1) return done;
  char* input = const_cast<char*>(bytes.data());  // iconv() does not write to it
  size_t input_left = bytes.size();
  std::array<char, 16 * limits::kKiB> chunk;
  for (bool has_more = true; has_more && input_left > 0;) {
    char* output = chunk.data();
    size_t room = chunk.size();
    has_more = ::iconv(converter, &input, &input_left, &output, &room) == SIZE_MAX && errno == E2BIG;
    if (keeps_text) done.text.append(chunk.data(), output);
  }
  ::iconv_close(converter);
  done.bytes_taken = bytes.size() - input_left;
  return done;
}

// Returns UTF-8 if `bytes` is text in UTF-16 or UTF-32. Such text has zero bytes in each ASCII character.
std::optional<std::string> from_wide_encoding(std::string_view bytes) {
  if (bytes.size() < 4 || !bytes.contains('\0')) return std::nullopt;
  const std::string_view start = bytes.substr(0, 4);
  const auto decoded = [bytes](const char* encoding) -> std::optional<std::string> {
    Conversion done = convert_encoding(bytes, encoding, "UTF-8", true);
    if (done.bytes_taken < bytes.size() || !is_plain_text(done.text)) return std::nullopt;
    return std::move(done.text);
  };
  if (start == std::string_view("\xff\xfe\0\0", 4)) return decoded("UTF-32LE");
  if (start == std::string_view("\0\0\xfe\xff", 4)) return decoded("UTF-32BE");
  if (start.starts_with("\xff\xfe") || (start[1] == '\0' && start[3] == '\0')) return decoded("UTF-16LE");
  if (start.starts_with("\xfe\xff") || (start[0] == '\0' && start[2] == '\0')) return decoded("UTF-16BE");
  return std::nullopt;
}

class OpenFile {
 public:
  explicit OpenFile(const std::string& path) : descriptor_(::open(path.c_str(), O_RDONLY | O_CLOEXEC | O_NOCTTY)) {}
  OpenFile(const OpenFile&) = delete;
  OpenFile& operator=(const OpenFile&) = delete;
  ~OpenFile() {
    if (descriptor_ >= 0) ::close(descriptor_);
  }
  int descriptor() const { return descriptor_; }  // negative: open() has failed

 private:
  int descriptor_;
};

}  // namespace

Result<std::string> read_bytes(const std::string& path, size_t max_bytes,
                               const std::function<bool(std::string_view)>& is_enough) {
  const auto unreadable = [&path](std::string_view why) {
    return fail(ErrorCode::kInvalid, fmt::format("cannot read {}: {}", path, why));
  };
  const auto too_large = [&] {
    return unreadable(fmt::format("it is larger than {} MiB, the limit for such a file", max_bytes / limits::kMiB));
  };
  const OpenFile file(path);
  struct stat status {};
  if (file.descriptor() < 0 || ::fstat(file.descriptor(), &status) != 0) return unreadable(std::strerror(errno));
  if (S_ISDIR(status.st_mode)) return unreadable("it is a directory, not a file");
  if (!is_enough && S_ISREG(status.st_mode) && static_cast<size_t>(status.st_size) > max_bytes) return too_large();
  std::string bytes;
  std::array<char, 64 * limits::kKiB> chunk;
  for (;;) {
    const ssize_t got = ::read(file.descriptor(), chunk.data(), chunk.size());
    if (got < 0 && errno == EINTR) continue;
    if (got < 0) return unreadable(std::strerror(errno));
    if (bytes.size() + static_cast<size_t>(got) > max_bytes) return too_large();
    bytes.append(chunk.data(), static_cast<size_t>(got));
    if (got == 0 || (is_enough && is_enough(bytes))) return bytes;
  }
}

std::string decode_text(std::string bytes) {
  std::string text = std::move(bytes);
  if (auto converted = from_wide_encoding(text)) text = std::move(*converted);
  size_t start = 0;
  while (std::string_view(text).substr(start).starts_with(kByteOrderMark)) start += kByteOrderMark.size();
  text.erase(0, start);
  if (!text.contains('\r')) return text;
  if (!text.contains('\n') && is_plain_text(text)) std::ranges::replace(text, '\r', '\n');
  // Drops the CRs at the end of each line. A file that was converted twice has CR CR LF.
  size_t kept = 0;
  for (const char byte : text) {
    while (byte == '\n' && kept > 0 && text[kept - 1] == '\r') --kept;
    text[kept++] = byte;
  }
  while (kept > 0 && text[kept - 1] == '\r') --kept;
  text.resize(kept);
  return text;
}

Result<std::string> read_text(const std::string& path, size_t max_bytes) {
  return decode_text(TRY(read_bytes(path, max_bytes)));
}

std::vector<std::string_view> lines_of(std::string_view text) {
  std::vector<std::string_view> lines;
  while (!text.empty()) {
    lines.push_back(text.substr(0, text.find('\n')));
    text.remove_prefix(std::min(lines.back().size() + 1, text.size()));
  }
  return lines;
}

size_t utf8_prefix_bytes(std::string_view text) {
  if (std::ranges::all_of(text, [](char byte) { return static_cast<uint8_t>(byte) < 0x80; })) return text.size();
  return convert_encoding(text, "UTF-8", "UTF-32LE", false).bytes_taken;
}

bool is_plain_text(std::string_view text) {
  const auto is_control = [](char byte) {
    return (static_cast<uint8_t>(byte) < 0x20 && byte != '\t' && byte != '\n' && byte != '\r') || byte == 0x7f;
  };
  return std::ranges::none_of(text, is_control) && utf8_prefix_bytes(text) == text.size();
}

}  // namespace mneme::cmd
