// The keys whose value in the cluster is not the one that the source had at the import's position.
//
// If the cluster cannot repeat a write exactly, the written keys are stale, and the import fetches them from the
// source. The source is ahead, so a fetched value already has some of the writes that follow in the stream:
//
//   offset 100  BITOP DIFF d a b   Mneme lacks DIFF, so d is stale; d is fetched when the source is at 250
//   offset 150  APPEND d x         is left out, because the fetched value has it
//   offset 200  COPY d e           would copy a later value, so e is stale
//   offset 300  APPEND d y         is applied: d is in step again
#pragma once

#include <map>

#include "cmd/store/import/replica/write.h"

namespace mneme::cmd::importing {

class StaleKeys {
 public:
  // The marker holds all names, so the caller gives the keys up when their names exceed this size.
  static constexpr size_t kMaxBytes = 4 * limits::kMiB;

  void add(const KeyName& key) { keys_[key] = std::nullopt; }
  void add_written(const Write& write);
  // Call for each write, in order. Returns false if the cluster must not get the write.
  [[nodiscard]] bool admit(const Write& write);

  // The source's offsets before and after it has dumped a key. They are usually equal.
  struct Moment {
    int64_t earliest;
    int64_t latest;
  };
  void note_fetched(const KeyName& key, Moment moment) { keys_[key] = moment; }
  void advance(int64_t offset);  // Call when the cluster has all writes up to `offset`.

  bool empty() const { return keys_.empty(); }
  bool is_full() const;
  bool has_fetched() const;
  std::vector<KeyName> names() const;  // sorted

 private:
  std::map<KeyName, std::optional<Moment>> keys_;  // Nullopt if the key is not fetched yet.
};

}  // namespace mneme::cmd::importing
