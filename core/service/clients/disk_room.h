// Decides how much room on the disk a node needs to go on deleting keys, and holds that room in its reserve.
//
// A deletion frees room only after three writes: its log entry, the flush of its tombstones, and a merge. The reserve
// has a share for each. Deletions must not take the share of the merge, or nothing would ever be freed. No function
// suspends.
#pragma once

#include <cstdint>

#include "core/base/alarm.h"
#include "core/cluster/config.h"
#include "core/replica/disk/disk_reserve.h"
#include "core/replica/replica_table.h"
#include "core/replica/storage.h"

namespace mneme::node {

class DiskRoom {
 public:
  // All references outlive this object.
  DiskRoom(Env& env, const Config& config, replica::ReplicaTable& replicas, replica::Storage& storage,
           replica::DiskReserve& reserve)
      : env_(env), config_(config), replicas_(replicas), storage_(storage), reserve_(reserve) {}

  // The three shares together.
  uint64_t working_bytes() const;
  // With less free space, the disk counts as full: the reserve's margin, and the working room that the reserve lacks.
  uint64_t needed_bytes() const;
  bool is_full() const { return env_.disk.free_bytes() < needed_bytes(); }
  // After this many bytes are written, an earlier answer of is_full() is out of date.
  uint64_t outdating_bytes() const { return reserve_.margin_bytes() / 4; }
  bool is_half_used() const { return left_bytes() < working_bytes() / 2; }
  // True if further tombstones would take the share of the merge, and should wait for a flush or merge to end.
  bool holds_deletions() const;

  // Call this periodically. Sizes the reserve, logs a full disk, and begins merges if little room is left.
  void review(bool is_full);

 private:
  uint64_t flush_bytes() const;
  uint64_t merge_bytes() const;
  uint64_t left_bytes() const;  // Free space plus the reserve.
  bool is_merging() const;

  Env& env_;
  const Config& config_;
  replica::ReplicaTable& replicas_;
  replica::Storage& storage_;
  replica::DiskReserve& reserve_;
  Alarm full_;
};

}  // namespace mneme::node
