// A disk that shows each call of a process to a guard first. The guard may fail the call, which then has no effect, or
// damage the bytes that the call is about to read.
//
//   GuardedDisk disk(env, [](const DiskCall& call) -> Result<void> { ... });
//   Env guarded = disk.env(env.tuning);
//
// Calls have kinds, so that a guard can choose a rare call as often as a frequent one. A kind stands for a place in the
// program: it is a hash of the fiber's name, and of the verb and the path without numbers of the call and of the
// previous call of a fiber of that name.
#pragma once

#include <functional>
#include <map>
#include <string>

#include "core/env/env.h"

namespace mneme::sim {

struct DiskCall {
  enum class Verb : uint8_t {
    kOpen,  // This verb and the next two read a file.
    kSize,
    kRead,
    kCreate,  // This verb and the next three may need space.
    kMakeDirectory,
    kWrite,
    kRename,
    kOpenForWriting,
    kTruncate,
    kSync,
    kSyncDirectory,
    kRemove,
    kLock,
    kList
  };
  Verb verb;
  const std::string& path;
  uint64_t offset = 0;  // `offset` and `bytes` are set only for kRead.
  uint64_t bytes = 0;
  uint64_t kind = 0;

  bool reads_file() const { return verb <= Verb::kRead; }
  bool needs_space() const { return verb >= Verb::kCreate && verb <= Verb::kRename; }
  std::string text() const;  // "renaming map.tmp"
  // Returns an error as Linux reports EIO, ENOSPC or ENOMEM. `code` is kIo, kNoSpace or kUnavailable.
  std::unexpected<Error> failure(ErrorCode code) const;
};

// Must outlive its files.
class GuardedDisk final : public env::Disk {
 public:
  using Guard = std::function<Result<void>(const DiskCall&)>;  // may suspend only before a read

  // `root`: the directory of base.disk that becomes the root of this disk. `guard` may be empty.
  GuardedDisk(const Env& base, Guard guard, std::string root = {})
      : base_(base), guard_(std::move(guard)), root_(std::move(root)) {}

  Env env(const Tuning& tuning) {
    return {base_.scheduler, base_.clock, base_.network, *this, base_.random, base_.trace, tuning, base_.workers};
  }

  Result<std::unique_ptr<env::File>> open(const std::string& path, env::OpenMode mode) override;
  Result<std::vector<std::string>> list(const std::string& path) override { return pass(kList, path, &Disk::list); }
  Result<void> make_dir(const std::string& path) override { return pass(kMakeDirectory, path, &Disk::make_dir); }
  Result<void> rename(const std::string& from, const std::string& to) override;
  Result<void> remove(const std::string& path) override { return pass(kRemove, path, &Disk::remove); }
  Result<void> sync_dir(const std::string& path) override { return pass(kSyncDirectory, path, &Disk::sync_dir); }
  Result<std::unique_ptr<env::DirectoryLock>> lock(const std::string& path) override {
    return pass(kLock, path, &Disk::lock);
  }
  uint64_t free_bytes() override { return std::min(base_.disk.free_bytes(), quota_left ? quota_left() : UINT64_MAX); }

  std::function<uint64_t()> quota_left;  // only reported, not enforced; may be empty

 private:
  using enum DiskCall::Verb;
  class File;
  template <class T>
  Result<T> pass(DiskCall::Verb verb, const std::string& path, Result<T> (Disk::*call)(const std::string&)) {
    TRY(admit({verb, path}));
    return (base_.disk.*call)(below_root(path));
  }
  Result<void> admit(DiskCall call);
  std::string below_root(const std::string& path) const;

  Env base_;
  Guard guard_;
  std::string root_;
  std::map<uint64_t, uint64_t> previous_;  // For each hash of a fiber's name, the hash of its last call.
};

// Equal for paths that differ only in decimal or hexadecimal numbers.
uint64_t hash_without_numbers(std::string_view path);

}  // namespace mneme::sim
