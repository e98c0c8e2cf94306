// Implements env::Disk with real files below a root directory. An Engine (disk/engine.h) executes the operations.
//
// Only their owner has access to the files and directories that it creates.
//
// Do not open a file twice for writing: write_and_sync() makes only the writes through its own File object durable.
#pragma once

#include <functional>
#include <memory>
#include <string>

#include "core/env/completions.h"
#include "core/env/disk.h"
#include "disk/engine.h"

namespace mneme::disk {

// The file in which cmd/runtime notes whose folder this is. Simulated disks have none, so list() leaves it out.
inline constexpr char kServerIdName[] = "SERVER-ID";

// Which Engine to use; disk/engine.h describes them.
enum class Way : uint8_t { kBlocking, kThread, kUring, kAdaptive };

struct Options {
  std::string root;
  bool make_root = false;  // create the last component of `root` if it is missing
  Way way = Way::kAdaptive;
};

// The scheduler and the completions must outlive the disk, and the disk must outlive its files. Errors:
//   kNotFound      the root does not exist
//   kRefused       no permission for the root
//   kInvalid       the root is not a directory
//   kUnsupported   Way::kUring, but io_uring is missing or forbidden: use kThread. (kAdaptive does so itself.)
//   kUnavailable   the helper thread could not be started
Result<std::unique_ptr<env::Disk>> open_disk(fiber::Scheduler& scheduler, env::Completions& completions,
                                             Options options);

}  // namespace mneme::disk
