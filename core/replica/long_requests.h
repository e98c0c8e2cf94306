// Timeouts are meant for requests that fit into one log entry. A longer one (core/kv/staging.h) gets a multiple.
#pragma once

#include "core/base/limits.h"
#include "core/replica/request.h"

namespace mneme::replica {

// 1 for what fits well into an entry, and 8 for the longest request.
[[nodiscard]] inline int timeouts_for(std::span<Request* const> requests) {
  constexpr size_t kBytesLikeWord = 32;
  size_t bytes = 0;
  for (const Request* request : requests)
    for (const std::string_view word : request->words) bytes += word.size() + kBytesLikeWord;
  return 1 + static_cast<int>(bytes / limits::kMaxEntryBytes);
}

// Election timeouts for which a replica may need to apply the batch that the entry belongs to.
[[nodiscard]] inline int timeouts_to_apply(std::string_view entry) {
  constexpr size_t kBytesPerTimeout = 4 * limits::kMiB;
  const auto batch = kv::BatchReader::open(entry);
  Reader part(batch ? batch->part() : std::string_view());
  (void)part.u32();  // its offset
  return 1 + static_cast<int>(part.u32() / kBytesPerTimeout);
}

}  // namespace mneme::replica
