#include "cmd/input/text_file.h"

#include <fcntl.h>
#include <fmt/format.h>
#include <sys/stat.h>
#include <unistd.h>

#include <array>
#include <cerrno>
#include <cstring>

namespace mneme::cmd {

namespace {

class OpenFile {
 public:
  explicit OpenFile(const std::string& path) : descriptor_(::open(path.c_str(), O_RDONLY | O_CLOEXEC | O_NOCTTY)) {}
  OpenFile(const OpenFile&) = delete;
  OpenFile& operator=(const OpenFile&) = delete;
  ~OpenFile() {
    if (descriptor_ >= 0) ::close(descriptor_);
  }
  int descriptor() const { return descriptor_; }  // Negative if open() has failed.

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
  struct stat status{};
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

Result<std::string> read_text(const std::string& path, size_t max_bytes) {
  const std::string bytes = TRY(read_bytes(path, max_bytes));
  std::string storage;
  const Result<std::string_view> saved = text_of_file(bytes, storage);
  if (!saved) return fail(ErrorCode::kInvalid, fmt::format("{} {}", path, saved.error().message));
  std::string text;
  text.reserve(saved->size());
  for (std::string_view rest = *saved; !rest.empty();) {
    text += take_line(rest);
    if (!rest.empty() || saved->ends_with('\n')) text += '\n';
  }
  return text;
}

std::vector<std::string_view> lines_of(std::string_view text) {
  std::vector<std::string_view> lines;
  while (!text.empty()) lines.push_back(take_line(text));
  return lines;
}

}  // namespace mneme::cmd
