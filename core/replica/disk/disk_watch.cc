#include "core/replica/disk/disk_watch.h"

namespace mneme::replica {

// A call is pending while this object exists.
class DiskWatch::Call {
 public:
  explicit Call(DiskWatch& watch)
      : watch_(watch), begun_(watch.begun_.insert(watch.begun_.end(), watch.env_.clock.now())) {}
  ~Call() { watch_.begun_.erase(begun_); }
  Call(const Call&) = delete;
  Call& operator=(const Call&) = delete;

  void report_wait() const {
    if (watch_.on_wait) watch_.on_wait(watch_.env_.clock.now() - *begun_);
  }

 private:
  DiskWatch& watch_;
  std::list<Instant>::iterator begun_;
};

class DiskWatch::WatchedFile final : public env::File {
 public:
  WatchedFile(DiskWatch& watch, std::unique_ptr<env::File> file) : watch_(watch), file_(std::move(file)) {}

  Result<size_t> read(uint64_t offset, std::span<uint8_t> into) override {
    const Call call(watch_);
    Result<size_t> read = file_->read(offset, into);
    call.report_wait();
    return read;
  }
  Result<void> write_and_sync(uint64_t offset, ByteView data) override {
    const Call call(watch_);
    Result<void> written = file_->write_and_sync(offset, data);
    call.report_wait();
    return written;
  }
  Result<void> write(uint64_t offset, ByteView data) override {
    const Call call(watch_);
    return file_->write(offset, data);
  }
  Result<void> sync() override {
    const Call call(watch_);
    return file_->sync();
  }
  Result<void> truncate(uint64_t size_bytes) override {
    const Call call(watch_);
    return file_->truncate(size_bytes);
  }
  Result<void> extend(uint64_t size_bytes) override {
    const Call call(watch_);
    return file_->extend(size_bytes);
  }
  Result<uint64_t> size() override { return file_->size(); }

 private:
  DiskWatch& watch_;
  std::unique_ptr<env::File> file_;
};

Result<std::unique_ptr<env::File>> DiskWatch::open(const std::string& path, env::OpenMode mode) {
  const Call call(*this);
  std::unique_ptr<env::File> file = TRY(disk_.open(path, mode));
  return std::make_unique<WatchedFile>(*this, std::move(file));
}

Result<std::vector<std::string>> DiskWatch::list(const std::string& directory) {
  const Call call(*this);
  return disk_.list(directory);
}

Result<void> DiskWatch::make_dir(const std::string& path) {
  const Call call(*this);
  return disk_.make_dir(path);
}

Result<void> DiskWatch::rename(const std::string& from, const std::string& to) {
  const Call call(*this);
  return disk_.rename(from, to);
}

Result<void> DiskWatch::remove(const std::string& path) {
  const Call call(*this);
  return disk_.remove(path);
}

Result<void> DiskWatch::sync_dir(const std::string& directory) {
  const Call call(*this);
  return disk_.sync_dir(directory);
}

}  // namespace mneme::replica
