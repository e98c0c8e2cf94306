#include "sim/store/cluster/damage.h"

#include <algorithm>

#include "core/kv/table/table.h"
#include "core/replica/replica.h"
#include "core/storage/file_store.h"
#include "core/store/probes.h"
#include "core/wal/anchor.h"
#include "sim/store/cluster/disks/image.h"
#include "sim/world/machine.h"

namespace mneme::sim {

namespace {
// Size of the file `identity` while it has no members yet (core/cluster/identity.h).
constexpr uint64_t kFoundingIdentityBytes = 56;

// A fault may have removed one of the two files, or both.
bool is_member_on_disk(const DiskState& disk) {
  if (!disk.contains("identity") && !disk.contains("identity-copy")) return disk.contains("wal");
  return std::max(disk.size("identity"), disk.size("identity-copy")) > kFoundingIdentityBytes;
}

// Also true if the next power loss may tear the file, or reveal what a failed sync has left.
bool is_torn_anchor(const DiskState& disk, const std::string& path) {
  const auto file = disk.tree().find(path);
  return file && (!file->content.unsynced().empty() || !wal::decode_anchor(all_bytes_of(file->content.durable())));
}
}  // namespace

bool KvDamage::may_damage(uint32_t n) const {
  if (nodes_.is_off(n)) return false;
  if (may_damage_any_disk(options_)) return true;
  if (!founded() && !has_other_member(n)) return false;  // the founding needs all founders
  // A machine whose disk was replaced or wiped may have joined as a new node, and a group may have both nodes as
  // members.
  if (has_first_disk(n)) return true;
  auto is_here = [&](ReplicaId replica) { return nodes_.machine_of(replica.node()) != 0; };
  for (GroupId group : replicas_.groups())
    for (const raft::Configuration& configuration : replicas_.shape().configurations(group))
      if (!std::ranges::all_of(configuration.members(), is_here)) return false;
  return true;
}

bool KvDamage::founded() const {
  for (uint32_t n = 1; n <= nodes_.founders(); ++n)
    if (has_first_disk(n) && !is_member_on_disk(world_.machine(n).disk())) return false;
  return true;
}

// Whether an undamaged founder other than n has durably become a member, so that the others can learn from it.
bool KvDamage::has_other_member(uint32_t n) const {
  for (uint32_t other = 1; other <= nodes_.founders(); ++other) {
    if (other == n || is_damaged(other)) continue;
    for (const DiskState::File& file : world_.machine(other).disk().files())
      if (file.path == "identity" && file.size > kFoundingIdentityBytes && !file.unsynced_name) return true;
  }
  return false;
}

void KvDamage::damage(uint32_t n) {
  disks_[n - 1].damaged = any_damaged_ = true;
  replicas_.damaged(nodes_.id(n));
}

void KvDamage::damage(uint32_t n, const std::string& path) {
  constexpr std::string_view kCheckpoints = "group-";  // directories; see core/node/data_directory.cc
  if (path.empty()) return;                            // the file has no name any more
  any_damaged_ = true;
  Disk& disk = disks_[n - 1];
  disk.damaged_files.push_back(path.substr(0, path.find('.')));  // a temporary file loses its suffix later
  if (path.starts_with("wal/")) {
    damage(n);
    // A power loss may tear one copy of the anchor. A fault that takes the other one then leaves none.
    const std::string other = path == "wal/anchor-1" ? "wal/anchor-2" : "wal/anchor-1";
    if (path.starts_with("wal/anchor-") && is_torn_anchor(world_.machine(n).disk(), other))
      disk.damaged_files.push_back(other);
  } else if (path.starts_with(kCheckpoints)) {
    disk.damaged_checkpoints.insert(GroupId(std::stoull(path.substr(kCheckpoints.size()))));
  } else if (path.starts_with(storage::kSortedDirectory)) {
    disk.damaged_checkpoints.insert(storage::parse_file_name(path.substr(path.find('/') + 1)).group);
  } else {
    disk.damaged = true;
  }
  // A young node may have lost all its files. The only founder of a cluster that has not begun just starts again.
  if (n == 1 && nodes_.founders() == 1 && !replicas_.shape().map().cluster()) return;
  const DiskState& files = world_.machine(n).disk();
  auto exists = [&](const char* name) { return files.contains(name); };
  if (std::ranges::none_of(std::array{"identity", "identity-copy", "map"}, exists) && files.contents("wal").files == 0)
    wipe(n);
}

void KvDamage::damage_replica(uint32_t n, GroupId group) {
  if (!disks_[n - 1].damaged_checkpoints.contains(group)) damage(n, fmt::format("group-{}/", group));
}

void KvDamage::make_different(uint32_t n, GroupId group) {
  damage_replica(n, group);
  replicas_.made_different(nodes_.id(n), group);
}

bool KvDamage::has_damaged_checkpoint(uint32_t n, GroupId group) const {
  const GroupId last_founded(shard::kMetaGroup.value + static_cast<uint64_t>(options_[KvOption::shards]));
  const std::set<GroupId>& damaged = disks_[n - 1].damaged_checkpoints;
  return damaged.contains(group) || (!damaged.empty() && group > last_founded && group > *damaged.begin());
}

void KvDamage::wipe(uint32_t n) {
  world_.machine(n).disk().wipe();
  damage(n);
  disks_[n - 1].wiped = true;
}

void KvDamage::replace_disk(uint32_t n) {
  world_.machine(n).disk().wipe();
  disks_[n - 1] = {};
}

bool KvDamage::has_latent_damage(uint32_t n) const {
  return std::ranges::any_of(disks_[n - 1].damaged_files, [&](const std::string& path) {
    return path.starts_with(storage::kSortedDirectory) && world_.machine(n).disk().contains(path);
  });
}

std::optional<Probe> KvDamage::excuse_for_end(uint32_t n, std::optional<node::Loss> loss) const {
  using Part = node::Loss::Part;
  const Disk& disk = disks_[n - 1];
  auto is_about = [&](Part part) { return !loss || loss->part == part; };
  auto is_here = [&](ReplicaId replica) { return nodes_.machine_of(replica.node()) == n; };
  auto is_only_copy = [&](GroupId group) {
    return nodes_.founders() == 1 ||
           std::ranges::any_of(replicas_.shape().configurations(group), [&](const raft::Configuration& configuration) {
             return std::ranges::all_of(configuration.voters, is_here);
           });
  };
  auto has_lost = [&](std::string_view path) { return std::ranges::count(disk.damaged_files, path) > 0; };
  const bool has_copy = !has_lost("identity-copy") && world_.machine(n).disk().contains("identity-copy");
  if (is_about(Part::kIdentity) && has_lost("identity") && !has_copy) return Probe::excused_damaged_identity;
  auto is_log = [](const std::string& path) { return path.starts_with("wal/"); };
  if (is_about(Part::kLog) && std::ranges::any_of(disk.damaged_files, is_log)) {
    if (nodes_.founders() == 1 || std::ranges::any_of(replicas_.groups(), is_only_copy))
      return Probe::excused_only_copy_damaged;
    if (has_lost("wal/anchor-1") && has_lost("wal/anchor-2")) return Probe::excused_log_damaged_twice;
  }
  if (loss ? loss->part == Part::kReplica && has_damaged_checkpoint(n, loss->group) && is_only_copy(loss->group)
           : std::ranges::any_of(disk.damaged_checkpoints, is_only_copy))
    return Probe::excused_only_copy_damaged;
  return disk.stray ? std::optional(Probe::excused_stray_write) : std::nullopt;
}

Violation KvDamage::false_alarm() const {
  if (any_damaged_) return {};
  // A leader also finds out in this way that a follower has dropped its log for a snapshot.
  const uint64_t dropped = world_.trace().times_reached(Probe::stale_state_dropped);
  for (const Probe alarm :
       {Probe::damaged_tail_found, Probe::damaged_middle_found, Probe::checkpoint_renewed, Probe::damaged_file_found,
        Probe::split_lost, Probe::acknowledged_entries_missing, Probe::older_copy_noticed})
    if (world_.trace().times_reached(alarm) > (alarm == Probe::acknowledged_entries_missing ? dropped : 0))
      return fmt::format("a node reacts to damage ({}), but no disk was damaged", name_of(alarm));
  return {};
}

Violation KvDamage::unrepaired() const {
  for (uint32_t n = 1; n <= nodes_.size() && any_damaged_; ++n)
    for (const auto& replica : replicas_.replicas_on(nodes_.id(n)))
      if (const Error* damage = replica->machine().table().files()->damage())
        return fmt::format("n{} keeps its replica of group {}, although {}", n, replica->group(), damage->message);
  return {};
}

// --- Hidden losses

bool KvDamage::may_roll_back(uint32_t n) const {
  if (options_[KvOption::limit] != 0) return true;
  return is_dispensable(n) && (!has_hidden_loss(n) || terms(n) == disks_[n - 1].doubted_in);
}

// Whether the limit of silent rollback holds (faults/rollback.cc): for each group of the node, a majority without the
// node durably holds all that the node holds, and the last entry is of the node's term. The node's own log must be
// durable, too: entries that are not may be about to replace entries that the disk still has and no other node has.
// While a node starts, the oracle has not seen all of its replicas; then the limit does not hold.
bool KvDamage::is_dispensable(uint32_t n) const {
  bool has_any = false;
  for (GroupId group : replicas_.groups()) {
    const raft::View* own = nodes_.last_seen(n, group);
    for (const raft::Configuration& configuration : replicas_.shape().configurations(group))
      if (!own && configuration.on(nodes_.id(n))) return false;
    if (!own) continue;
    has_any = true;
    if (own->suspect || own->last_term != own->term || own->persisted != own->last) return false;
    auto holds = [&](ReplicaId replica) {
      const uint32_t m = nodes_.machine_of(replica.node());
      const raft::View* seen = m == 0 ? nullptr : nodes_.last_seen(m, group);
      if (m == n || !seen || seen->id != replica || seen->suspect || has_hidden_loss(m)) return false;
      return seen->term == own->term && seen->last_term == own->term && seen->persisted >= own->last;
    };
    if (!replicas_.shape().has_majority(group, holds)) return false;
  }
  return has_any;
}

std::map<GroupId, Term> KvDamage::terms(uint32_t n) const {
  std::map<GroupId, Term> terms;
  for (GroupId group : replicas_.groups())
    if (const raft::View* seen = nodes_.last_seen(n, group)) terms[group] = seen->term;
  return terms;
}

void KvDamage::begin_hidden_loss(uint32_t n) {
  damage(n);
  disks_[n - 1].has_hidden_loss = disks_[n - 1].stray = true;
  disks_[n - 1].doubted_in = terms(n);
}

void KvDamage::end_hidden_loss(uint32_t n) {
  DiskState& disk = world_.machine(n).disk();
  disk.failures.lying = false;
  disk.keep_promises();
  disks_[n - 1].has_hidden_loss = false;
}

void KvDamage::roll_back(uint32_t n) {
  DiskState& disk = world_.machine(n).disk();
  disk.failures.lying = false;
  disk.cancel_stray_writes();
  disks_[n - 1].has_hidden_loss = false;
  damage(n);
  disks_[n - 1].rolled_back = true;
  replicas_.rolled_back(nodes_.id(n));
  world_.trace().record(n, "fault", "the disk returns to an earlier state");
}

}  // namespace mneme::sim
