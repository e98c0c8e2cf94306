// Compares what one process of a node counts as durable with its disk, at that moment. So a missing sync fails a run
// although no power loss follows.
//
//   the node                            the disk must have, whatever a power loss takes
//   counts an entry as stored           the entry, or a checkpoint that covers it
//   counts a term or vote as stored     its record in the log, and in both anchors
//   is not suspect                      no record that says otherwise
//   counts a frame as synced, anchored  the frame; its number in both anchors
//   renames a file                      its content; of a manifest, also the sorted files that it names
//   records a checkpoint or snapshot    the manifest and its sorted files, until the next record is durable
//   records a split child               the split in the parent's log, until the child has a checkpoint
//   removes a file                      all of the above without that file
//   talks to other nodes                its incarnation; once it is ready, its whole identity in both files
//   counts a shard map as saved         that version or a later one
//
// A claim is excused only if a fault has damaged the file that it is about, or if the disk has lied. The functions
// return an error message without its subject, such as "counts entry 7 of group 2 as stored, but ...".
#pragma once

#include <map>
#include <optional>
#include <set>
#include <string>
#include <vector>

#include "core/service/server/server.h"
#include "sim/store/model/finding.h"
#include "sim/store/oracles/claims/durable_log.h"
#include "sim/world/disk_state.h"

namespace mneme::sim {

// What the earlier processes on a disk have made durable, which binds the later ones. Raft's part is in raft_spec.h.
struct NodeObligations {
  std::optional<node::Identity> identity;
  uint64_t map_version = 0;
  std::map<GroupId, uint32_t> removed;  // the highest generation of each group's removed replicas
};

class Durability {
 public:
  // All references outlive the last call. See KvDamage::damaged_files() for `damaged`.
  Durability(const node::Server& node, const DiskTree& tree, const std::vector<std::string>& damaged,
             NodeObligations& obligations)
      : node_(node), tree_(tree), damaged_(damaged), obligations_(obligations) {}

  Violation started(const replica::Replica& replica);
  // With `is_recovered`, the last stored entry may be from an earlier process.
  Violation check_entries(const replica::Replica& replica, bool is_recovered) const;
  Violation check_vote(const replica::Replica& replica) const;
  Violation after_effect(DiskState::Effect effect, std::string_view path);
  // Checks the identity and the shard map. Cheap while neither changes.
  Violation check_node();
  // Checks the log's own account of its end and of the segments that it needs. Call it while no fiber of the node runs.
  Violation check_log() const;

 private:
  Violation check_identity();
  Violation check_map();
  Violation check_needs();
  Violation check_needs(GroupId id, const DurableLog::Group& group);
  Violation check_manifest(const std::string& path, const std::shared_ptr<Inode>& file);
  Violation check_anchors(const std::string& claim, const std::function<bool(const wal::Anchor&)>& holds) const;
  bool is_damaged(std::string_view path) const;
  bool is_log_damaged(uint64_t from_segment = 0) const;
  bool knows_log() const { return log_ && !is_log_damaged(first_written_); }

  const node::Server& node_;
  const DiskTree& tree_;
  const std::vector<std::string>& damaged_;
  NodeObligations& obligations_;
  std::optional<DurableLog> log_;  // from the start of the first replica on, when recovery is over
  uint64_t first_written_ = 0;     // the first segment to which this process appends
  std::set<GroupId> unopened_;     // groups that the log had then, and whose replicas have not started yet
  std::optional<bool> was_ready_;  // Whether the node was ready when its identity was last checked.
  uint64_t checked_map_version_ = 0;
  std::map<uint64_t, std::vector<storage::FileInfo>> manifests_;  // For each manifest's inode, the files that it names.
  std::set<uint64_t> durable_files_;                              // numbers of sorted files that were found durable
};

}  // namespace mneme::sim
