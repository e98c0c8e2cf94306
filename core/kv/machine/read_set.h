// The keys that were read from one state of a shard. Tells later whether they still have their values.
//
//   ReadSet seen(state);
//   if (!seen.add(state, key, database)) ...   // for each key, before the state changes
//   if (seen.holds(later_state)) ...
//
// Call the functions only between two entries. None of them suspends.
#pragma once

#include <boost/container/small_vector.hpp>

#include "core/kv/machine/group_state.h"

namespace mneme::kv {

class ReadSet {  // NOLINT(bugprone-exception-escape): moving a small_vector allocates nothing
 public:
  explicit ReadSet(const GroupState& state)
      : index_(state.store().last_index()),
        slots_epoch_(state.shard().slots_epoch),
        scripts_(state.scripts().digest()) {}

  // The bytes of `key` must outlive this object. Returns false if the key is not in memory.
  [[nodiscard]] bool add(GroupState& state, std::string_view key, uint8_t database);
  // Returns false if a key, a script or the slots may have changed, or if a transaction or a command for all shards is
  // under way.
  [[nodiscard]] bool holds(GroupState& state) const;

 private:
  struct Key {
    std::string_view name;
    uint8_t database;
    bool existed;
  };

  LogIndex index_;
  Epoch slots_epoch_;
  uint64_t scripts_;  // The digest of the scripts.
  boost::container::small_vector<Key, 4> keys_;
};

}  // namespace mneme::kv
