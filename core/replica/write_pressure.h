// Bounds the bytes that all replicas of a node hold in unapplied entries and in commit records.
//
// Bounds for each replica are not enough: sixteen of them, with a few entries of 8 MiB each, take more than a small
// node has. Only long entries are held back, and what follows them in their shard. No function suspends.
#pragma once

#include <algorithm>
#include <cstddef>

#include "core/store/tuning.h"

namespace mneme::replica {

class WritePressure {
 public:
  // Bytes of entries.
  struct Load {
    size_t proposed = 0;   // Proposed here, and not committed yet.
    size_t committed = 0;  // Committed, and not applied yet.
    size_t recorded = 0;   // in commit records (core/kv/locks/commit_state.h)
  };

  size_t budget = 0;  // The node's memory budget; 0 if it has none.

  // Sets `own`, the load of one replica.
  void change(Load& own, Load to) {
    all_.proposed += to.proposed - own.proposed;
    all_.committed += to.committed - own.committed;
    all_.recorded += to.recorded - own.recorded;
    own = to;
  }
  // Followers ignore proposals. Otherwise each node could wait for the others to take its entries first.
  bool is_too_high_to_follow() const { return budget != 0 && all_.committed > budget / kFollowingShare; }
  // `unstored` is the bytes that wait for the log. Followers may have committed them, and then no Load has them.
  bool is_too_high_to_lead(size_t unstored) const {
    return is_too_high_to_follow() ||
           (budget != 0 && std::max(all_.proposed, unstored) + all_.committed > budget / kLeadingShare);
  }
  size_t recorded_bytes() const { return all_.recorded; }
  // A record stays until all participants have their changes, which a sick one delays. Any node may coordinate a large
  // transaction meanwhile, so only the nodes that keep the records can bound their sum.
  bool is_too_high_to_commit(const Tuning& tuning) const {
    return all_.recorded > std::min<size_t>(tuning.commit_record_bytes, budget != 0 ? budget / kRecordShare : SIZE_MAX);
  }

 private:
  static constexpr size_t kRecordShare = 32;
  static constexpr size_t kFollowingShare = 8;
  static constexpr size_t kLeadingShare = 6;

  Load all_;
};

}  // namespace mneme::replica
