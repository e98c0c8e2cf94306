// The names of the changed keys of one shard, which all its indexes share. So a write costs the same however many
// indexes cover its key.
//
//   log.add(key);                     // in apply
//   log.take(position, prefixes, batches);   // between two entries, for each index
//   log.forget_taken();               // when all indexes have done so
//
// No function suspends.
#pragma once

#include <memory>
#include <set>
#include <span>
#include <string>
#include <vector>

#include "core/storage/memory_run.h"

namespace mneme::search {

// Key prefixes. They are sorted, and none begins with another.
using Prefixes = std::span<const std::string>;

class ChangeLog {
 public:
  // The keys that have changed between two calls of take().
  class Batch {
   public:
    explicit Batch(storage::Gauge gauge) : gauge_(std::move(gauge)) {}
    ~Batch();
    Batch(const Batch&) = delete;
    Batch& operator=(const Batch&) = delete;

    using Keys = std::set<std::string, std::less<>>;
    const Keys& keys() const { return keys_; }
    // The first key from `from` on that has one of the prefixes, or the end.
    Keys::const_iterator find(Keys::const_iterator from, Prefixes prefixes) const;

   private:
    friend ChangeLog;
    const storage::Gauge gauge_;
    Keys keys_;
    size_t bytes_ = 0;
  };
  using Batches = std::vector<std::shared_ptr<const Batch>>;

  // `gauge` counts the bytes of all batches that still exist.
  explicit ChangeLog(storage::Gauge gauge) : gauge_(std::move(gauge)) {}

  // Returns true if this is the first key of a batch.
  bool add(std::string_view key);
  // Closes the open batch, and returns the position after it.
  uint64_t end();
  // Appends the batches from `position` on that have a key with one of the prefixes, and moves `position` to the end.
  void take(uint64_t& position, Prefixes prefixes, Batches& batches);
  void forget_taken();

 private:
  const storage::Gauge gauge_;
  std::shared_ptr<Batch> open_;  // Null if no key has changed since end().
  Batches closed_;
  uint64_t first_ = 0;  // The position of closed_[0].
};

}  // namespace mneme::search
