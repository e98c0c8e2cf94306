// A disk that holds space in the file `reserve`, and gives that space to calls that would fail on a full disk.
//
// Deleting keys frees space only after the node has written more: log entries, a flush, a manifest and merged files.
// Another program can take free space at any time, so the node owns the room for these in a file of zeros. The file
// shrinks only by what a failed call needs, because that program would take the rest.
//
//   DiskReserve reserve(env, segment_bytes);
//   reserve.measure();                // then use reserve.env() for all files
//   scope.spawn("reserve", [&] { return reserve.run(); });
//   reserve.want(bytes);              // again and again; core/service/clients/disk_room.h decides the size
//
// The file has no content, so it may be missing, shorter or damaged.
#pragma once

#include "core/env/env.h"
#include "core/fiber/mutex.h"

namespace mneme::replica {

inline constexpr char kReserveFile[] = "reserve";

// Must outlive the files that it opens.
class DiskReserve final : private env::Disk {
 public:
  DiskReserve(const Env& base, uint64_t segment_bytes);

  // The Env of the constructor, with this disk.
  Env& env() { return env_; }
  // Finds the file of an earlier process. Suspends.
  void measure();
  // The fiber that resizes the file after want(). Returns only after a failed sync, which must end the node.
  Result<void> run();
  void want(uint64_t bytes);

  uint64_t bytes() const { return bytes_; }  // The size of the file.
  // The free space that a growing file leaves.
  uint64_t margin_bytes() const { return kMarginSteps * step_bytes_; }

 private:
  class BackedFile;
  static constexpr uint64_t kMarginSteps = 2;

  Result<std::unique_ptr<env::File>> open(const std::string& path, env::OpenMode mode) override;
  Result<void> make_dir(const std::string& path) override;
  Result<void> rename(const std::string& from, const std::string& to) override;
  Result<std::vector<std::string>> list(const std::string& directory) override { return disk_.list(directory); }
  Result<void> remove(const std::string& path) override;
  Result<void> sync_dir(const std::string& directory) override { return disk_.sync_dir(directory); }
  Result<std::unique_ptr<env::DirectoryLock>> lock(const std::string& directory) override {
    return disk_.lock(directory);
  }
  uint64_t free_bytes() override { return disk_.free_bytes(); }

  template <class Call>
  auto with_room(uint64_t bytes, const Call& call);
  bool may_lack(uint64_t bytes);
  Result<std::unique_ptr<env::File>> open_reserve(bool may_create);
  bool release(uint64_t bytes);
  Result<bool> grow();

  env::Disk& disk_;
  Env env_;
  const uint64_t step_bytes_;  // The file grows by this much at a time, and shrinks by at least this much.
  uint64_t bytes_ = 0;
  uint64_t wanted_bytes_ = 0;  // A multiple of step_bytes_.
  Instant all_wanted_at_;      // when want() last asked for the whole file
  bool is_resize_due_ = false;
  fiber::Condition resize_due_;
  fiber::Mutex resizing_;
};

}  // namespace mneme::replica
