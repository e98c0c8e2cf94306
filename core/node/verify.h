// Checks the data directory of a node that is not running, for `mneme verify DIR`. Never writes.
//
// It finds any flipped bit in the identity and its copy, the map, the file `peers`, the log's anchors, the written
// part of its segments, the checkpoints that the log names, and their sorted files. It also finds missing files and
// files of another node, and compares the entries of each checkpoint with its counts and digests.
//
// A crash leaves files that no data depends on, such as a sorted file that no manifest names. They are not read.
#pragma once

#include <cstdint>
#include <functional>
#include <string_view>

#include "core/env/env.h"

namespace mneme::node {

// The messages name files by their paths in the data directory.
struct VerifyListener {
  // The code kUnsupported means that a later release wrote the file. Other codes mean that the file is damaged,
  // missing, foreign or unreadable.
  std::function<void(const Error& problem)> problem;
  std::function<void(std::string_view message)> warning;  // Reports something harmless.
  std::function<void(std::string_view text)> progress;
};

// Counts the files that were found intact.
struct VerifiedCounts {
  uint64_t segments = 0;
  uint64_t checkpoints = 0;
  uint64_t sorted_files = 0;
  uint64_t sorted_bytes = 0;
  uint64_t unused_files = 0;  // sorted files that no checkpoint names; they were not read
};

// The caller makes sure that no node uses env.disk. Fails with kNotFound if the directory has no file that a node
// writes, and with another error if it cannot be listed. Suspends.
Result<VerifiedCounts> verify_directory(Env& env, const VerifyListener& listener);

// True if a node or a recovery writes a file or directory of this name directly into the data directory.
bool is_name_in_data_directory(std::string_view name);

}  // namespace mneme::node
