// A disk that passes every call on to another one, and times the calls.
//
// A disk that hangs returns no error, so only the age of its pending calls shows the fault. core/transport/sickness.h
// decides from that whether the node is sick.
#pragma once

#include <functional>
#include <list>

#include "core/env/env.h"

namespace mneme::replica {

// Must outlive the files that it opens.
class DiskWatch final : public env::Disk {
 public:
  explicit DiskWatch(const Env& base)
      : disk_(base.disk),
        env_{base.scheduler, base.clock, base.network, *this, base.random, base.trace, base.tuning, base.workers} {}
  DiskWatch(const DiskWatch&) = delete;
  DiskWatch& operator=(const DiskWatch&) = delete;

  // The Env of the constructor, with this disk.
  Env& env() { return env_; }
  // For how long the oldest pending call has run, or 0 if there is none.
  Duration pending() const { return begun_.empty() ? 0s : env_.clock.now() - begun_.front(); }
  // Gets the duration of each call that clients may wait for: read() and write_and_sync(). May be empty; must not
  // suspend.
  std::function<void(Duration)> on_wait;

  Result<std::unique_ptr<env::File>> open(const std::string& path, env::OpenMode mode) override;
  Result<std::vector<std::string>> list(const std::string& directory) override;
  Result<void> make_dir(const std::string& path) override;
  Result<void> rename(const std::string& from, const std::string& to) override;
  Result<void> remove(const std::string& path) override;
  Result<void> sync_dir(const std::string& directory) override;
  Result<std::unique_ptr<env::DirectoryLock>> lock(const std::string& directory) override {
    return disk_.lock(directory);
  }
  uint64_t free_bytes() override { return disk_.free_bytes(); }

 private:
  class Call;
  class WatchedFile;

  env::Disk& disk_;
  Env env_;
  std::list<Instant> begun_;  // The start times of the pending calls, oldest first.
};

}  // namespace mneme::replica
