// Keeps one index of one replica up to date. Applying a log entry only records the names of the changed keys.
//
// The index advances in *steps*. A step has a snapshot of the shard, and the keys that have changed since the step
// before. Running it reads those keys from the snapshot, so afterwards the index has exactly the snapshot's state. A
// search adds a step when its read index is applied, and takes the View that results from that step:
//
//   entries    ... 41 42 | 43 44 45 | 46 ...
//   steps               A           B          A: added by background work, B: added by a search
//
// A new index is *built* a few thousand keys in each step, in the order of the keys. Until then it answers no search.
#pragma once

#include <deque>

#include "core/kv/table/table.h"
#include "core/search/change_log.h"
#include "core/search/index_host.h"

namespace mneme::search {

class FedIndex {
 public:
  struct Step {
    kv::Listing snapshot;
    ChangeLog::Batches changes;
    bool has_run = false;
    std::optional<Index::View> view;  // Empty if the index was not ready.
  };

  // `host` must outlive every call except the destructor. `log_position` is the end of the table's ChangeLog.
  FedIndex(IndexHost& host, const std::shared_ptr<IndexRoom::Claim>& claim, uint64_t log_position);

  const std::shared_ptr<const Blueprint> blueprint;
  IndexRoom::Share share;
  Index index;

  // Call these three between two log entries.
  void take_changes(ChangeLog& log) { log.take(log_position_, index.schema.prefixes, changes_); }
  bool needs_step(const kv::Table& table) const;  // Call take_changes() first.
  std::shared_ptr<const Step> add_step(kv::Table& table, ChangeLog& log);

  // These suspend. run_until() gives up at the deadline if another fiber is still changing the index.
  void run_until(const Step& step, storage::Pace& pace, Instant deadline);
  // Runs a step, purges retired ids, or extends graphs. Returns false if there was nothing to do.
  bool work_a_little(storage::Pace& pace);
  Ids candidates(size_t attribute, const Vector& query, size_t count, size_t breadth, const Ids& within);
  size_t bytes_of_dividing(size_t indexes, storage::Pace& pace) const;  // see Index
  void free_memory(storage::Pace& pace);  // Call when the share is discarded and no search uses the index any more.

  // The error of reading a file, if any. The share is then discarded.
  const std::optional<Error>& error() const { return error_; }
  uint64_t built_keys() const { return built_keys_; }
  uint64_t unlinked_vectors();

 private:
  class Lock;
  // What a running step works with.
  struct Reading {
    Step& step;
    Footprint& footprint;
    KeySource source;
  };

  void run_first_step(storage::Pace& pace);
  void read_changes(Reading& reading);
  void build(Reading& reading);
  void read(Reading& reading, std::string_view key, const kv::Value* value);
  bool goes_on(const Reading& reading);

  IndexHost& host_;
  std::optional<Error> error_;
  uint64_t log_position_;
  ChangeLog::Batches changes_;               // The changes since the last step was added.
  std::deque<std::shared_ptr<Step>> steps_;  // The steps that have not finished.
  bool is_locked_ = false;                   // True while a fiber changes the index or uses its graphs.
  fiber::Condition unlocked_{host_.env.scheduler};
  // The build continues in this prefix of the schema, with this key or a later one.
  size_t next_prefix_ = 0;
  std::string next_key_;
  uint64_t built_keys_ = 0;
};

}  // namespace mneme::search
