// The snapshots that one replica keeps for searches between their rounds (query/rounds.h), and the cross-shard
// transactions that it has applied meanwhile. No function suspends.
//
//   entries        ... 41  42  43  44  45  46 ...
//   transactions           T1      T2      T3
//   one search         open        open again      included: T1, T2; late: T3
#pragma once

#include <deque>

#include "core/search/fed_index.h"

namespace mneme::search {

struct OpenSearch {
  std::weak_ptr<FedIndex> index;
  std::shared_ptr<const FedIndex::Step> step;
  std::shared_ptr<SearchQueue::Standing> standing;
  std::optional<kv::Listing> snapshot;  // Set when the first round runs. It is of the same log entry as the step.
};

class OpenSearches {
 public:
  // The transactions of a search, each as a hash of its id.
  struct Transactions {
    LogIndex watched_from;           // the entry of the search's first snapshot on this replica
    std::vector<uint64_t> included;  // applied after that entry, and in the current snapshot
    std::vector<uint64_t> late;      // applied after the current snapshot
  };

  // Call right after `entry` is applied. Replaces an earlier snapshot of the search.
  void open(uint64_t search, OpenSearch state, LogIndex entry, Instant now);
  // Has no effect if the search was closed or opened again since it got that step.
  void keep_snapshot(uint64_t search, const FedIndex::Step& step, const kv::Listing& snapshot);
  // Returns null if the search is closed, or if this replica has given it up.
  const OpenSearch* use(uint64_t search, Instant now);
  Transactions transactions_of(uint64_t search) const;  // The search must be open.
  // With `may_open_again`, frees only the snapshot, and keeps recording transactions for a moment longer.
  void close(uint64_t search, bool may_open_again);
  // Closes the searches that no round has used for too long, and those whose index is gone.
  void close_unused(Instant now, Duration longest_search);

  bool is_empty() const { return searches_.empty(); }
  void note_transaction(uint64_t transaction);

 private:
  // Positions count the transactions since this object was made.
  struct Watched {
    OpenSearch search;
    Instant used_at;
    LogIndex first_entry;
    uint64_t first_position = 0;
    uint64_t position = 0;  // at the current snapshot
  };

  void forget_unwatched();

  std::map<uint64_t, Watched> searches_;
  std::deque<uint64_t> transactions_;
  uint64_t forgotten_ = 0;  // The position of transactions_[0].
};

}  // namespace mneme::search
