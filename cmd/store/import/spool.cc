#include "cmd/store/import/spool.h"

#include <fmt/format.h>
#include <sys/mman.h>
#include <unistd.h>

#include <cstdlib>
#include <system_error>

#include "cmd/store/backup/scratch.h"

namespace mneme::cmd::importing {

namespace {

std::unexpected<Error> spool_error() {
  const std::string why = std::generic_category().message(errno);
  return fail(ErrorCode::kIo,
              fmt::format("a large value cannot be kept in {}: {}; set TMPDIR to a folder with room for it",
                          scratch_root(), why));
}

}  // namespace

Spool::~Spool() {
  if (mapped_ != nullptr) ::munmap(mapped_, size_);
  if (file_ >= 0) ::close(file_);
}

Result<void> Spool::append(std::string_view bytes) {
  if (file_ < 0) {
    std::string path = scratch_root() + "/mneme-import-XXXXXX";
    file_ = ::mkstemp(path.data());
    if (file_ < 0 || ::unlink(path.c_str()) != 0) return spool_error();
  }
  size_ += bytes.size();
  while (!bytes.empty()) {
    const ssize_t written = ::write(file_, bytes.data(), bytes.size());
    if (written < 0) return spool_error();
    bytes.remove_prefix(static_cast<size_t>(written));
  }
  return {};
}

Result<void> Spool::finish() {
  void* const mapped = ::mmap(nullptr, size_, PROT_READ, MAP_SHARED, file_, 0);
  if (mapped == MAP_FAILED) return spool_error();
  mapped_ = mapped;
  return {};
}

}  // namespace mneme::cmd::importing
