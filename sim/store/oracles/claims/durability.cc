#include "sim/store/oracles/claims/durability.h"

#include <fmt/format.h>

#include <algorithm>

#include "core/storage/file_store.h"
#include "core/wal/segment_file.h"
#include "sim/store/oracles/raft_spec_state.h"

namespace mneme::sim {

namespace {

constexpr size_t kMapHeaderBytes = 16;  // see core/cluster/map_cache.h
constexpr size_t kMapChecksumBytes = 8;

// Returns 0 if the path is not that of a segment.
uint64_t segment_of_path(std::string_view path) {
  return wal::segment_of_name(path.substr(path.find('/') + 1)).value_or(0);
}

// After a failed sync nothing is pending, but the sectors differ.
bool is_synced(const FileContent& content) {
  if (!content.unsynced().empty() || content.durable().size() != content.size()) return false;
  for (uint64_t sector = 0; sector < sectors_of(content.size()); ++sector) {
    const SparseBytes::Content cached = content.cached().sector(sector), durable = content.durable().sector(sector);
    if (cached != durable && (!cached || !durable || *cached != *durable)) return false;
  }
  return true;
}

raft::HardState anchored_vote(const wal::Anchor& anchor, GroupId group) {
  Reader reader{ByteView(anchor.summary)};
  while (const auto record = wal::decode_record(reader))
    if (record->type == wal::RecordType::kSummary && record->group == group) return record->hard_state;
  return {};
}

}  // namespace

bool Durability::is_damaged(std::string_view path) const { return std::ranges::count(damaged_, path) > 0; }

bool Durability::is_log_damaged(uint64_t from_segment) const {
  return std::ranges::any_of(
      damaged_, [&](const std::string& path) { return segment_of_path(path) >= std::max<uint64_t>(from_segment, 1); });
}

// --- Replicas

Violation Durability::started(const replica::Replica& replica) {
  if (!log_) {
    log_.emplace(tree_);
    first_written_ = replica.log_writer().log().segments().back().number;
    if (!node_.local.ready)
      for (const auto& [id, group] : log_->groups()) unopened_.insert(id);
    if (auto wrong = check_needs()) return wrong;
  }
  const GroupId id = replica.group();
  unopened_.erase(id);
  if (const auto removed = obligations_.removed.find(id);
      removed != obligations_.removed.end() && replica.id().generation() <= removed->second && !is_log_damaged())
    return fmt::format("starts a replica of group {} whose removal was durable", id);
  if (auto wrong = check_vote(replica)) return wrong;
  return check_entries(replica, true);
}

Violation Durability::check_entries(const replica::Replica& replica, bool is_recovered) const {
  const raft::EntryLog& entries = replica.raft().log();
  const DurableLog::Group* group = log_->find(replica.group());
  if (group && group->suspect && !replica.raft().status().suspect && knows_log())
    return fmt::format("is not suspect in group {}, but its durable log says so", replica.group());
  const std::optional<Term> term = entries.term_at(entries.persisted());  // none while a snapshot is being recorded
  if (!entries.persisted() || !term || (group && group->holds({entries.persisted(), *term}))) return {};
  if (is_log_damaged(is_recovered ? 0 : first_written_)) return {};
  return fmt::format("counts entry {} of group {} as stored, but a power loss can take it", entries.persisted(),
                     replica.group());
}

Violation Durability::check_vote(const replica::Replica& replica) const {
  const raft::HardState vote = replica.raft().status().hard_durable;
  if (!vote.term || replica.log_writer().log().failed()) return {};
  const std::string claim =
      fmt::format("counts its term {} and vote in group {} as stored", vote.term, replica.group());
  const DurableLog::Group* group = log_->find(replica.group());
  if (!(group && raft_spec::includes(group->hard, vote)) && knows_log())
    return claim + ", but a power loss can take them";
  return check_anchors(claim, [&](const wal::Anchor& anchor) {
    return raft_spec::includes(anchored_vote(anchor, replica.group()), vote);
  });
}

// --- The log

Violation Durability::check_anchors(const std::string& claim,
                                    const std::function<bool(const wal::Anchor&)>& holds) const {
  for (const char* path : {"wal/anchor-1", "wal/anchor-2"}) {
    const auto anchor = wal::decode_anchor(durable_bytes(find_durable(tree_, path)));
    if (!(anchor && holds(*anchor)) && !is_damaged(path))
      return fmt::format("{}, but {} does not durably say so", claim, path);
  }
  return {};
}

Violation Durability::check_log() const {
  if (!knows_log() || node_.local.replicas.all().empty()) return {};
  const wal::Log& log = node_.local.replicas.all().begin()->second->log_writer().log();
  if (log.failed()) return {};
  if (log.durable_sequence() > log_->sequence())
    return fmt::format("counts {} frames as synced, but {} are", log.durable_sequence(), log_->sequence());
  if (log.is_end_anchored())
    if (auto wrong = check_anchors("counts the end of its log as anchored", [&](const wal::Anchor& anchor) {
          return anchor.last.sequence == log.durable_sequence();
        }))
      return wrong;
  if (!damaged_.empty()) return {};
  constexpr size_t kOtherFiles = 3;  // the anchors and the next segment
  if (const size_t files = tree_.find(DurableLog::kDirectory)->entries.size();
      files > log.segments().size() + kOtherFiles)
    return fmt::format("counts {} segments, but its log has {} files", log.segments().size(), files);
  for (const wal::LaggingGroup& lagging : log.lagging_groups()) {
    const replica::Replica* replica = node_.local.replicas.find(lagging.group);
    const DurableLog::Group* group = log_->find(lagging.group);
    if (!replica || !group || replica->checkpointer().id() != group->checkpoint_id) continue;
    if (group->entries.empty() || group->entries.front().segment > log.segments().front().number)
      return fmt::format("keeps segment {} for group {}, which needs none of its entries",
                         log.segments().front().number, lagging.group);
  }
  return {};
}

// --- Files that the log needs

Violation Durability::after_effect(DiskState::Effect effect, std::string_view path) {
  switch (effect) {
    case DiskState::Effect::kSynced: {
      const uint64_t segment = segment_of_path(path);
      return log_ && segment != 0 && log_->read(segment) ? check_needs() : check_node();
    }
    case DiskState::Effect::kRenamed: {
      const std::string name(path);
      const std::shared_ptr<Inode> file = tree_.find(name);
      // A sorted file keeps the last part of its name when it is set aside.
      const std::string sorted = fmt::format("{}/{}", storage::kSortedDirectory, path.substr(path.rfind('/') + 1));
      if (!is_synced(file->content) && !is_damaged(path) && !is_damaged(sorted))
        return fmt::format("gives a file the name {}, but a power loss can take its content", path);
      return path.contains("/checkpoint-") ? check_manifest(name, file) : std::nullopt;
    }
    case DiskState::Effect::kRemoved:
      durable_files_.erase(storage::parse_file_name(path.substr(path.find('/') + 1)).number);
      return check_needs();
  }
  return {};
}

Violation Durability::check_needs() {
  if (!knows_log()) return {};
  for (const auto& [id, generation] : log_->removed())
    obligations_.removed[id] = std::max(obligations_.removed[id], generation);
  for (const auto& [id, group] : log_->groups())
    if (auto wrong = check_needs(id, group)) return wrong;
  return {};
}

Violation Durability::check_needs(GroupId id, const DurableLog::Group& group) {
  const bool has_segment =
      group.entries.empty() || tree_.find(wal::segment_path(DurableLog::kDirectory, group.entries.front().segment));
  if ((!has_segment || group.first != group.checkpoint.index.next()) && !is_log_damaged())
    return fmt::format("has removed the segment with entry {} of group {}, which no durable checkpoint covers",
                       group.checkpoint.index.next(), id);
  if (group.origin && damaged_.empty()) {
    const DurableLog::Group* parent = log_->find(group.origin.parent);
    if (!parent || parent->checkpoint.index >= group.origin.entry.index || !parent->holds(group.origin.entry))
      return fmt::format("has neither a durable checkpoint of group {} nor the entry of its split", id);
  }
  if (group.checkpoint_id == 0) return {};
  // While a manifest is being replaced, a power loss may leave either.
  const std::string path = fmt::format("group-{}/checkpoint-{:016x}", id, group.checkpoint_id);
  const std::shared_ptr<Inode> durable = find_durable(tree_, path), cached = tree_.find(path);
  if (auto wrong = check_manifest(path, durable)) return wrong;
  return cached != durable ? check_manifest(path, cached) : std::nullopt;
}

Violation Durability::check_manifest(const std::string& path, const std::shared_ptr<Inode>& file) {
  if (is_damaged(path)) return {};
  if (!file || !manifests_.contains(file->number)) {
    const auto manifest = kv::decode_manifest(as_text(durable_bytes(file)));
    if (!manifest) return fmt::format("relies on {}, but a power loss can take it", path);
    constexpr size_t kMaxManifests = 32;  // a run writes thousands; one that is dropped too early is decoded again
    if (manifests_.size() >= kMaxManifests) manifests_.erase(manifests_.begin());
    std::vector<storage::FileInfo>& named = manifests_[file->number];
    for (const storage::RunInfo& run : manifest->runs) named.insert(named.end(), run.files.begin(), run.files.end());
  }
  for (const storage::FileInfo& info : manifests_[file->number]) {
    if (!durable_files_.insert(info.number).second) continue;
    const std::string name = info.path();
    const std::shared_ptr<Inode> sorted = find_durable(tree_, name);
    if (sorted && sorted == tree_.find(name) && sorted->content.size() == info.bytes && is_synced(sorted->content))
      continue;
    if (!is_damaged(name)) return fmt::format("relies on {}, but a power loss can take its file {}", path, name);
  }
  return {};
}

// --- The node

Violation Durability::check_node() {
  if (was_ready_ != node_.local.ready) {
    was_ready_ = node_.local.ready;
    if (node_.local.ready && !unopened_.empty() && knows_log())
      return fmt::format("has started without its replica of group {}", unopened_.begin()->value);
    if (auto wrong = check_identity()) return wrong;
  }
  return check_map();
}

Violation Durability::check_identity() {
  const node::Identity& own = node_.local.identity;
  for (const char* path : {"identity", "identity-copy"}) {
    if (is_damaged(path) || own.data_format != node::kDataFormat) continue;
    const Bytes bytes = durable_bytes(find_durable(tree_, path));
    const auto stored = node::decode_identity(bytes);
    if (!stored || stored->incarnation != own.incarnation || (node_.local.ready && bytes != node::encode(own)))
      return fmt::format("acts under an identity that a power loss can take from the file {}", path);
  }
  const std::optional<node::Identity>& earlier = obligations_.identity;
  if (earlier && (earlier->incarnation != own.incarnation || earlier->node != own.node ||
                  earlier->cluster != own.cluster || earlier->members != own.members))
    return "has started with another identity than before";
  if (node_.local.ready) obligations_.identity = own;
  return {};
}

Violation Durability::check_map() {
  const uint64_t saved = node_.local.map.saved_version();
  if (node_.local.ready && node_.local.map.version() < obligations_.map_version && !is_damaged("map"))
    return fmt::format("has version {} of the shard map, but had saved version {}", node_.local.map.version(),
                       obligations_.map_version);
  if (saved == checked_map_version_) return {};
  checked_map_version_ = saved;
  if (is_damaged("map")) return {};
  if (node_.local.ready) obligations_.map_version = saved;
  const Bytes bytes = durable_bytes(find_durable(tree_, "map"));
  if (constexpr size_t kAround = kMapHeaderBytes + kMapChecksumBytes; bytes.size() > kAround) {
    const auto map = shard::Map::decode(as_text(bytes).substr(kMapHeaderBytes, bytes.size() - kAround));
    if (map && map->version() >= saved && map->users().revision >= node_.local.map.saved_users_revision()) return {};
  }
  return fmt::format("counts version {} of the shard map as saved, but a power loss can take it", saved);
}

}  // namespace mneme::sim
