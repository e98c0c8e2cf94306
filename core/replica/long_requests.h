// Timeouts are meant for requests that fit into one log entry. A longer one (core/kv/entries/staging.h) gets a
// multiple.
#pragma once

#include "core/kv/entries/staging.h"
#include "core/replica/request.h"
#include "core/store/limits.h"

namespace mneme::replica {

// Returns the factor for the timeouts: 1 for requests that fit well into an entry, and 8 for the longest request.
[[nodiscard]] inline int timeouts_for(std::span<Request* const> requests) {
  constexpr size_t kBytesLikeWord = 32;
  size_t bytes = 0;
  for (const Request* request : requests)
    for (const std::string_view word : request->words) bytes += word.size() + kBytesLikeWord;
  return 1 + static_cast<int>(bytes / limits::kMaxEntryBytes);
}

// Like timeouts_for(), but from the number of staged parts, for commands that nodes repeat until one succeeds. If they
// gave up sooner, each attempt would only add a copy to the log, and delay the next one.
[[nodiscard]] inline int timeouts_to_stage(size_t bytes, const Tuning& tuning) {
  return 1 + static_cast<int>(bytes / (kv::kMaxPartsInEntry * tuning.staged_bytes));
}

// Further election timeouts that any replica may need to apply the requests, whose encoding has `bytes`. Each word may
// be a key that must be loaded.
[[nodiscard]] inline int timeouts_to_apply(std::span<Request* const> requests, size_t bytes) {
  constexpr size_t kBytesLikeKey = 64;
  constexpr size_t kBytesPerTimeout = 4 * limits::kMiB;
  for (const Request* request : requests) bytes += request->words.size() * kBytesLikeKey;
  return static_cast<int>(bytes / kBytesPerTimeout);
}

}  // namespace mneme::replica
