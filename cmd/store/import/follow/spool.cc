#include "cmd/store/import/follow/spool.h"

#include <fmt/format.h>
#include <sys/mman.h>
#include <unistd.h>

#include <cstdlib>
#include <system_error>
#include <utility>

#include "cmd/store/backup/scratch.h"

namespace mneme::cmd::importing {

namespace {

std::unexpected<Error> spool_error() {
  const std::string why = std::generic_category().message(errno);
  return fail(ErrorCode::kIo,
              fmt::format("the source's data cannot be kept in {}: {}; set TMPDIR to a folder with room for it",
                          scratch_root(), why));
}

}  // namespace

Spool::~Spool() {
  if (mapped_ != nullptr) ::munmap(mapped_, size_);
  if (file_ >= 0) ::close(file_);
}

Result<void> write_temporary(int& file, uint64_t offset, std::string_view bytes) {
  if (file < 0) {
    std::string path = scratch_root() + "/mneme-import-XXXXXX";
    file = ::mkstemp(path.data());
    if (file < 0 || ::unlink(path.c_str()) != 0) return spool_error();
  }
  for (size_t done = 0; done < bytes.size();) {
    const ssize_t written = ::pwrite(file, &bytes[done], bytes.size() - done, static_cast<off_t>(offset + done));
    if (written < 0) return spool_error();
    done += static_cast<size_t>(written);
  }
  return {};
}

Result<void> Spool::append(std::string_view bytes) {
  return write_temporary(file_, std::exchange(size_, size_ + bytes.size()), bytes);
}

void Spool::release() const { ::madvise(mapped_, size_, MADV_DONTNEED); }

Result<void> Spool::finish() {
  void* const mapped = ::mmap(nullptr, size_, PROT_READ, MAP_SHARED, file_, 0);
  if (mapped == MAP_FAILED) return spool_error();
  mapped_ = mapped;
  return {};
}

}  // namespace mneme::cmd::importing
