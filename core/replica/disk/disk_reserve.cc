#include "core/replica/disk/disk_reserve.h"

#include <algorithm>

#include "core/store/limits.h"
#include "core/wal/segment_file.h"

namespace mneme::replica {

DiskReserve::DiskReserve(const Env& base, uint64_t segment_bytes)
    : disk_(base.disk),
      env_{base.scheduler, base.clock, base.network, *this, base.random, base.trace, base.tuning, base.workers},
      step_bytes_(std::min<uint64_t>(segment_bytes, limits::kMiB)),
      all_wanted_at_(base.clock.now()),
      resize_due_(base.scheduler),
      resizing_(base.scheduler) {}

// File systems refuse writes somewhat before their last byte. With much more free space, kNoSpace has a cause that the
// reserve does not cure, such as a log on another disk.
bool DiskReserve::may_lack(uint64_t bytes) {
  constexpr uint64_t kUnusableSteps = 16;
  return disk_.free_bytes() < bytes + kUnusableSteps * step_bytes_;
}

// Repeats a call that needs `bytes` of space until it has room, or the reserve is empty.
template <class Call>
auto DiskReserve::with_room(uint64_t bytes, const Call& call) {
  for (;;) {
    auto result = call();
    if (result || result.error().code != ErrorCode::kNoSpace) return result;
    if (bytes_ == 0 || !may_lack(bytes) || !release(std::max(bytes, step_bytes_))) return result;
  }
}

class DiskReserve::BackedFile final : public env::File {
 public:
  BackedFile(DiskReserve& reserve, std::unique_ptr<env::File> file) : reserve_(reserve), file_(std::move(file)) {}

  Result<void> write(uint64_t offset, ByteView data) override {
    return reserve_.with_room(data.size(), [&] { return file_->write(offset, data); });
  }
  // A failed sync must not be repeated, so a write that may need the reserve is a call of its own.
  Result<void> write_and_sync(uint64_t offset, ByteView data) override {
    const uint64_t end = offset + data.size();
    if (end > known_bytes_) known_bytes_ = TRY(file_->size());
    if (end <= known_bytes_ || !reserve_.may_lack(data.size())) return file_->write_and_sync(offset, data);
    TRY(write(offset, data));
    return sync();
  }
  Result<void> truncate(uint64_t size_bytes) override {
    known_bytes_ = 0;
    return file_->truncate(size_bytes);
  }
  Result<void> extend(uint64_t size_bytes) override { return file_->extend(size_bytes); }
  Result<size_t> read(uint64_t offset, std::span<uint8_t> into) override { return file_->read(offset, into); }
  Result<void> sync() override { return file_->sync(); }
  Result<uint64_t> size() override { return file_->size(); }

 private:
  DiskReserve& reserve_;
  std::unique_ptr<env::File> file_;
  uint64_t known_bytes_ = 0;  // the file has at least this size; saves the log a system call for each frame
};

Result<std::unique_ptr<env::File>> DiskReserve::open(const std::string& path, env::OpenMode mode) {
  if (mode == env::OpenMode::kRead) return disk_.open(path, mode);
  auto file = with_room(0, [&] { return disk_.open(path, mode); });
  if (!file) return file;
  return std::make_unique<BackedFile>(*this, std::move(*file));
}

Result<void> DiskReserve::make_dir(const std::string& path) {
  return with_room(0, [&] { return disk_.make_dir(path); });
}

Result<void> DiskReserve::rename(const std::string& from, const std::string& to) {
  return with_room(0, [&] { return disk_.rename(from, to); });
}

// Lets the reserve grow into the freed space at once, before another program takes it.
Result<void> DiskReserve::remove(const std::string& path) {
  TRY(disk_.remove(path));
  if (bytes_ < wanted_bytes_) {
    is_resize_due_ = true;
    resize_due_.notify_one();
  }
  return {};
}

// The file does not stay open, so an operator who removes it gets its space.
Result<std::unique_ptr<env::File>> DiskReserve::open_reserve(bool may_create) {
  auto file = disk_.open(kReserveFile, env::OpenMode::kReadWrite);
  if (!file && file.error().code == ErrorCode::kNotFound) {
    bytes_ = 0;
    if (may_create) file = disk_.open(kReserveFile, env::OpenMode::kCreate);
  }
  if (file) bytes_ = TRY((*file)->size());
  return file;
}

void DiskReserve::measure() { (void)open_reserve(/*may_create=*/false); }

// Returns false if the file has not become shorter.
bool DiskReserve::release(uint64_t bytes) {
  const std::lock_guard held(resizing_);
  const auto file = open_reserve(/*may_create=*/false);
  if (!file || bytes_ == 0) return false;
  const uint64_t left = bytes_ - std::min(bytes_, bytes);
  if (!(*file)->truncate(left)) return false;
  bytes_ = left;
  return true;
}

// Extends the file to its next whole step. Returns false if that has failed, but may work later.
Result<bool> DiskReserve::grow() {
  const std::lock_guard held(resizing_);
  const auto file = open_reserve(/*may_create=*/true);
  if (!file) return false;
  const uint64_t begin = bytes_ / step_bytes_ * step_bytes_;
  const bool has_grown = wal::fill_with_zeros(**file, begin, begin + step_bytes_).has_value();
  bytes_ = (*file)->size().value_or(bytes_);
  const Result<void> synced = (*file)->sync();
  if (!synced && synced.error().code != ErrorCode::kNoSpace) return std::unexpected(synced.error());
  return has_grown && synced;
}

void DiskReserve::want(uint64_t bytes) {
  wanted_bytes_ = (bytes + step_bytes_ - 1) / step_bytes_ * step_bytes_;
  if (wanted_bytes_ >= bytes_) all_wanted_at_ = env_.clock.now();
  is_resize_due_ = wanted_bytes_ != bytes_;
  if (is_resize_due_) resize_due_.notify_one();
}

Result<void> DiskReserve::run() {
  // The wanted size falls with each flush, and following it would write the file again and again.
  constexpr Duration kExcessKept = 1min;
  for (;;) {
    resize_due_.wait_until([this] { return is_resize_due_; });
    is_resize_due_ = false;
    if (bytes_ > wanted_bytes_ && (may_lack(0) || env_.clock.now() >= all_wanted_at_ + kExcessKept))
      release(bytes_ - wanted_bytes_);
    while (bytes_ < wanted_bytes_ && disk_.free_bytes() >= margin_bytes() + step_bytes_)
      if (!TRY(grow())) break;
  }
}

}  // namespace mneme::replica
