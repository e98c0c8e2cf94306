#include "sim/store/cluster/disks/guarded_disk.h"

#include <fmt/format.h>

#include <utility>

#include "core/base/hash.h"

namespace mneme::sim {

uint64_t hash_without_numbers(std::string_view path) {
  uint64_t hash = 0;
  for (const char letter : path)
    if (letter > 'f') hash = hash * 31 + static_cast<uint8_t>(letter);
  return mix(hash);
}

std::string DiskCall::text() const {
  static constexpr std::string_view kVerbs[] = {
      "opening", "measuring",  "reading", "creating",          "making directory", "writing", "renaming",
      "opening", "truncating", "syncing", "syncing directory", "removing",         "locking", "listing"};
  return fmt::format("{} {}", kVerbs[static_cast<size_t>(verb)], path.empty() ? "/" : path);
}

std::unexpected<Error> DiskCall::failure(ErrorCode code) const {
  return fail(code, text() + (code == ErrorCode::kIo        ? ": input/output error"
                              : code == ErrorCode::kNoSpace ? ": no space left on device"
                                                            : ": cannot allocate memory"));
}

class GuardedDisk::File final : public env::File {
 public:
  File(GuardedDisk& disk, std::string path, std::unique_ptr<env::File> file)
      : disk_(disk), path_(std::move(path)), file_(std::move(file)) {}

  Result<size_t> read(uint64_t offset, std::span<uint8_t> into) override {
    TRY(disk_.admit({kRead, path_, offset, into.size()}));
    return file_->read(offset, into);
  }
  Result<void> write(uint64_t offset, ByteView data) override {
    TRY(disk_.admit({kWrite, path_}));
    return file_->write(offset, data);
  }
  Result<void> write_and_sync(uint64_t offset, ByteView data) override {
    TRY(disk_.admit({kWrite, path_}));
    TRY(disk_.admit({kSync, path_}));
    return file_->write_and_sync(offset, data);
  }
  Result<void> sync() override {
    TRY(disk_.admit({kSync, path_}));
    return file_->sync();
  }
  Result<void> truncate(uint64_t size_bytes) override {
    TRY(disk_.admit({kTruncate, path_}));
    return file_->truncate(size_bytes);
  }
  Result<uint64_t> size() override {
    TRY(disk_.admit({kSize, path_}));
    return file_->size();
  }

 private:
  GuardedDisk& disk_;
  std::string path_;
  std::unique_ptr<env::File> file_;
};

Result<void> GuardedDisk::admit(DiskCall call) {
  if (!guard_) return {};
  const uint64_t fiber = hash_without_numbers(base_.scheduler.current().name());
  const uint64_t own = fold(hash_without_numbers(call.path), static_cast<uint64_t>(call.verb));
  call.kind = mix(fold(fold(fiber, own), std::exchange(previous_[fiber], own)));
  return guard_(call);
}

std::string GuardedDisk::below_root(const std::string& path) const {
  return root_.empty() || path.empty() ? root_ + path : root_ + "/" + path;
}

Result<std::unique_ptr<env::File>> GuardedDisk::open(const std::string& path, env::OpenMode mode) {
  TRY(admit({mode == env::OpenMode::kRead ? kOpen : mode == env::OpenMode::kCreate ? kCreate : kOpenForWriting, path}));
  auto file = TRY(base_.disk.open(below_root(path), mode));
  return std::make_unique<File>(*this, path, std::move(file));
}

Result<void> GuardedDisk::rename(const std::string& from, const std::string& to) {
  TRY(admit({kRename, from}));
  return base_.disk.rename(below_root(from), below_root(to));
}

}  // namespace mneme::sim
