// Recovers new clusters from copies of some disks of a kv run, as if all other machines were lost for good.
//
//   copy()      during the faults: keeps what is durable on the survivors, sometimes with one more damaged file. The
//               old cluster does not notice
//   afterwards  follows the steps of docs/store/RECOVERY.md, with mistakes and interruptions. Starts
//               the new nodes, which must serve (recovered_cluster.h). oracle.h judges their data

#include "core/node/recover/recover.h"
#include "sim/store/clients/parts.h"
#include "sim/store/clients/recovery/recovered_cluster.h"

namespace mneme::sim {

namespace {

struct SurvivingDisks {
  std::map<NodeId, DiskImage> images;
  bool is_damaged = false;  // True if any of the images is damaged.
  bool accepts_losses = false;
  OldCluster old;
};

namespace recover = node::recover;

constexpr uint64_t kRecoveryCallKinds = 110;  // about as many as one recovery makes
constexpr char kOldDirectory[] = "old";       // a copy of a survivor that is not recovered
constexpr char kNewDirectory[] = "new";       // The directory of a node that has not joined.
constexpr char kStrayDirectory[] = "wal/lost+found";
constexpr uint64_t kMaxInterruptions = 4;
constexpr uint64_t kJournalCallKinds = 60;  // Likewise, for a recovery that has only to apply its journals.

// Returns an identity that is not founded if the file is missing or damaged.
node::Identity identity_in(const DiskImage& image, const std::string& file = "identity") {
  if (!image.contains(file)) return {};
  return node::decode_identity(all_bytes_of(*image.at(file))).value_or(node::Identity());
}

bool damage_end_of_log(DiskImage& image) {
  constexpr size_t kSectors = 4;
  for (auto file = image.rbegin(); file != image.rend(); ++file) {
    const auto written =
        file->first.starts_with("wal/wal-") ? file->second->written_sectors() : std::vector<uint64_t>();
    if (written.size() < 2 * kSectors || file->second->size() % kSector != 0) continue;
    for (const uint64_t sector : std::span(written).last(kSectors))
      file->second->write(sector * kSector, Bytes(kSector, '?'));
    return true;
  }
  return false;
}

// Returns an empty map if the file is damaged.
shard::Map map_in(const SparseBytes& file) {
  constexpr size_t kHeader = 16, kChecksum = 8;  // see core/cluster/map_cache.cc
  const Bytes bytes = all_bytes_of(file);
  if (bytes.size() < kHeader + kChecksum) return {};
  return shard::Map::decode(as_text(bytes).substr(kHeader, bytes.size() - kHeader - kChecksum)).value_or(shard::Map());
}

shard::Map map_in(const DiskImage& image) { return image.contains("map") ? map_in(*image.at("map")) : shard::Map(); }

// A node saves its map only a moment after a change, so it may have a shard of a reshard that its file lacks.
bool knows_all_layouts(const SurvivingDisks& disks) {
  return disks.old.layouts.empty() || std::ranges::any_of(disks.images, [&](const auto& survivor) {
           return map_in(survivor.second).layout().attempts >= *disks.old.layouts.rbegin();
         });
}

// One recovery. The survivors' disks are directories of one machine, and then the disks of new machines.
class RecoveryDrill {
 public:
  RecoveryDrill(KvCluster& old, ToolMachine& tool, const SurvivingDisks& disks)
      : old_(old), tool_(tool), disks_(disks) {}

  Result<void> run() {
    DiskImage all;
    for (const auto& [node, image] : disks_.images) mount(all, directories_.emplace_back(directory_of(node)), image);
    mount(all, kOldDirectory, disks_.images.rbegin()->second);
    mount(all, kNewDirectory, {{"identity", file_with(encode(node::Identity{.incarnation = Incarnation(1)}))}});
    mount(all, directories_.front(), {{"wal", std::nullopt}, {kStrayDirectory, std::nullopt}});
    install(tool_.disk(), all);
    if (Result<void> shown = preview(); !shown)
      return disks_.is_damaged && shown.error().code == ErrorCode::kCorrupt ? Result<void>() : shown;
    TRY(make_mistake());
    Result<void> recovered = recover_repeatedly();
    if (recovered) return check_nodes();
    const bool may_refuse = disks_.is_damaged && std::ranges::count(report_.shards, recover::Verdict::kUnavailable,
                                                                    &recover::ShardReport::verdict) > 0;
    return may_refuse && recovered.error().code == ErrorCode::kRefused ? Result<void>() : recovered;
  }

 private:
  static std::string directory_of(NodeId node) { return fmt::format("n{}", node); }
  DiskImage files_of(NodeId node) { return image_of(tool_.disk().tree(), directory_of(node)); }

  Result<recover::Report> command(const std::vector<std::string>& directories, const recover::Options& options,
                                  uint64_t interruptible_kinds = 0) {
    recover::Report report;
    auto program = [&](Env& env) -> Result<void> {
      std::list<GuardedDisk> disks;
      std::vector<recover::DataDirectory> mounted;
      mounted.reserve(directories.size());
      for (const std::string& name : directories)
        mounted.push_back({name, disks.emplace_back(env, nullptr, name).env(tuning_)});
      report = TRY(recover::recover_cluster(mounted, options));
      return {};
    };
    TRY(tool_.run(program, interruptible_kinds));
    if (options.dry_run && tool_.has_written()) return fail(ErrorCode::kInvalid, "a dry run writes to a directory");
    return report;
  }

  Result<void> refuses(std::string_view mistake, const std::vector<std::string>& directories,
                       const recover::Options& options) {
    const auto report = command(directories, options);
    if (fails_with(report, ErrorCode::kInvalid)) return {};
    return corrupt("a recovery with {} is not refused as a mistake", mistake);
  }

  Result<void> make_mistake() {
    const std::string& first = directories_.front();
    switch (tool_.draw(0, 5)) {
      case 0: return refuses("a directory twice", {first, first}, options_);
      case 1: return refuses("a wrong path", {first, first + "/wal"}, options_);
      case 2:
        return refuses("the loss of an unknown shard", directories_,
                       {.dry_run = tool_.draw(0, 1) == 0, .accepted_losses = {GroupId(UINT32_MAX)}});
      case 3: return refuses("a node that never was a member", {first, kNewDirectory}, options_);
      case 4:
        return refuses("an entry that no log has", directories_, {.skipped = {{GroupId(2), LogIndex(UINT32_MAX)}}});
      default: return preview_skipping();
    }
  }

  // Accepts the loss of all shards, which must have no effect on those with a survivor.
  Result<void> preview() {
    report_ = TRY(command(directories_, {.dry_run = true}));
    if (!disks_.accepts_losses) return {};
    for (recover::ShardReport& shard : report_.shards) {
      options_.accepted_losses.insert(shard.group);
      if (shard.verdict != recover::Verdict::kUnavailable) continue;
      shard.verdict = recover::Verdict::kEmptied;
      shard.node = report_.nodes.front();
    }
    return {};
  }

  // Skipping one of the last entries of a shard is refused, or warns and changes no other shard.
  Result<void> preview_skipping() {
    if (disks_.old.replicas.empty()) return {};
    const OldCluster::Replica& replica = disks_.old.replicas[tool_.draw(0, disks_.old.replicas.size() - 1)];
    const LogIndex index(replica.view.last.value - tool_.draw(0, std::min<uint64_t>(replica.view.last.value, 8)));
    const auto report =
        command(directories_,
                {.dry_run = true, .accepted_losses = options_.accepted_losses, .skipped = {{replica.group, index}}});
    if (!report) return report.error().code == ErrorCode::kInvalid ? Result<void>() : std::unexpected(report.error());
    for (const recover::ShardReport& shard : report->shards) {
      const auto names_shard = [&](const std::string& warning) {
        return warning.starts_with(fmt::format("shard {} ", shard.group));
      };
      // The slots of a split child may come from the replica of its parent, whose group has a lower id.
      if (std::ranges::count(report_.shards, shard) == 0 && shard.group <= replica.group &&
          std::ranges::none_of(report->warnings, names_shard))
        return corrupt("--skip changes shard {} without a warning", shard.group);
      if (shard.verdict == recover::Verdict::kSkipped && report->dropped.empty())
        return corrupt("--skip does not show what it drops of shard {}", shard.group);
    }
    return {};
  }

  Result<void> recover_repeatedly() {
    for (uint64_t left = tool_.draw(0, kMaxInterruptions); !is_finished();) {
      // Applying journals is cheap, so it gets more interruptions.
      uint64_t kinds = 0;
      if (tool_.disk().contains(directories_.back() + "/recovery") && tool_.draw(0, 3) != 0) {
        kinds = kJournalCallKinds;
      } else if (left > 0) {
        kinds = kRecoveryCallKinds;
        --left;
      }
      const auto report = command(directories_, options_, kinds);
      if (report && report->shards != report_.shards)
        return corrupt("a recovery reports other shards than its dry run");
      if (report) {
        tool_.crash(CrashKind::kPowerLoss);
        break;
      }
      if (report.error().code != ErrorCode::kClosed) return std::unexpected(report.error());
      TRY(check_interrupted());
    }
    return {};
  }

  bool is_finished() {
    return std::ranges::all_of(report_.nodes, [&](NodeId node) {
      const DiskImage files = files_of(node);
      const node::Identity identity = identity_in(files);
      return !files.contains("recovery") && identity.founded() && identity.cluster != report_.old_cluster;
    });
  }

  // A directory with a journal must be refused by everything except a repetition of the recovery.
  Result<void> check_interrupted() {
    for (const std::string& name : directories_) {
      if (!tool_.disk().contains(name + "/recovery")) continue;
      if (tool_.draw(0, 3) == 0) TRY(damage_journal(name + "/recovery"));
      const recover::Options dry{.dry_run = true, .accepted_losses = options_.accepted_losses};
      if (tool_.draw(0, 3) == 0 && TRY(command(directories_, dry)).shards != report_.shards)
        return corrupt("an interrupted recovery changes what a dry run reports");
      if (directories_.size() > 1) TRY(refuses("a part of the interrupted directories", {name}, options_));
      const Result<void> ended = tool_.run([&](Env& own) {
        GuardedDisk disk(own, nullptr, name);
        Env env = disk.env(tuning_);
        return with_timeout(env, 10s, [&] { return node::run_node(env, {}); });
      });
      if (!ended && ended.error().message.contains("interrupted")) break;
      return corrupt("a node does not refuse a directory whose recovery was interrupted");
    }
    return {};
  }

  // Leaves the directories intact and durable.
  Result<void> damage_journal(const std::string& path) {
    const DiskImage intact = image_of(tool_.disk().tree());
    DiskImage damaged = intact;
    damage_bytes(*damaged[path], tool_.draw(0, UINT32_MAX));
    install(tool_.disk(), damaged);
    const auto report = command(directories_, options_);
    install(tool_.disk(), intact);
    if (is_corrupt(report)) return {};
    return corrupt("a recovery does not report that {} is damaged", path);
  }

  Result<void> check_nodes() {
    if (!files_of(report_.nodes.front()).contains(kStrayDirectory))
      return corrupt("a recovery removes {}", kStrayDirectory);
    RecoveredCluster cluster(old_, tool_, report_);
    for (const NodeId node : report_.nodes) cluster.add_node(node, files_of(node));
    TRY(refuses("a directory of the old cluster", {directories_.front(), kOldDirectory}, options_));
    TRY(cluster.use());
    TRY(judge_recovery(disks_.old, report_, cluster.first_loaded()));
    return cluster.damage(report_.nodes[tool_.draw(0, report_.nodes.size() - 1)], disks_.images.begin()->second);
  }

  KvCluster& old_;
  ToolMachine& tool_;
  const Tuning& tuning_ = old_.tuning();
  const SurvivingDisks& disks_;
  std::vector<std::string> directories_;
  recover::Options options_{.segment_bytes = kRecoveredSegmentBytes};
  recover::Report report_;
};

class KvRecoveries final : public RunPart {
 public:
  explicit KvRecoveries(KvFaults& faults) : RunPart(faults.cluster()) {
    faults.copy_for_recovery = std::bind_front(&KvRecoveries::copy, this);
  }

  // Bit n of `machines` stands for machine n. Leaves out machines that are not members yet.
  void copy(uint64_t machines, uint64_t choice) {
    if (cluster_.external_node) return;
    SurvivingDisks disks{.accepts_losses = choice % 2 == 0};
    uint64_t undamaged = 0;
    for (uint32_t n = 1; n <= nodes_.size(); ++n) {
      if ((machines >> n & 1) == 0 || damage_.is_wiped(n)) continue;
      DiskImage image = image_of(world_.machine(n).disk().tree().copy_of_durable());
      const node::Identity identity = identity_in(image);
      if (!identity.founded() || !image.contains("map") || !identity_in(image, "identity-copy").founded()) continue;
      const bool gets_damage = mix(fold(choice, n)) % 4 == 0;
      if (gets_damage)
        world_.trace().record(n, "fault", "the copy of this file is damaged: " + damage_any_file(image, choice + n));
      // All survivors get this damage together, so that entries are lost.
      const bool loses_tail = !gets_damage && mix(choice) % 6 == 0 && damage_end_of_log(image);
      if (gets_damage || loses_tail || damage_.is_damaged(n) || !damage_.damaged_files(n).empty())
        disks.is_damaged = true;
      else
        undamaged |= uint64_t{1} << n;
      disks.images[identity.node] = std::move(image);
    }
    disks.old = describe(undamaged);
    if (!disks.images.empty()) copies_.push_back(std::move(disks));
  }

  void after_cluster() override {
    if (copies_.empty()) return;
    ToolMachine& tool = tool_.emplace(world_, cluster_.scope(), "recovery", cluster_.tuning());
    for (SurvivingDisks& disks : copies_) {
      if (tool.draw(0, 1) == 0 || !knows_all_layouts(disks)) {
        add_newer_map(disks.images.begin()->second);
        disks.old.layouts.insert(map_.layout().number);
      }
      world_.trace().record(0, "world", fmt::format("recovering a cluster from {} copied disks", disks.images.size()));
      report_error("recovery", RecoveryDrill(cluster_, tool, disks).run());
      if (cluster_.has_finding) return;
    }
  }

 private:
  OldCluster describe(uint64_t undamaged_survivors) const {
    OldCluster old{.applied = replicas_.logs().ends()};
    std::set<GroupId> sealed;  // other groups may have taken their later writes, so a majority proves nothing
    for (uint32_t n = 1; n <= nodes_.size(); ++n) {
      if (damage_.may_have_rolled_back(n)) old.applied.clear();
      for (const auto& replica : replicas_of(n)) {
        const kv::StateMachine& machine = replica->machine();
        if (!nodes_.last_seen(n, replica->group()) || replica->is_retired() || machine.waiting()) continue;
        const raft::View view = raft::view_of(replica->raft());
        // A split child at index 1 has no log of its own yet.
        if (machine.seal() != 0) sealed.insert(replica->group());
        const bool is_settled = !view.suspect && view.persisted == view.last && view.last_term == view.term &&
                                machine.shard().begun() && view.last > LogIndex(1) && view.applied == machine.applied();
        old.replicas.push_back({replica->group(), view, ShardContents::of(machine),
                                is_settled && (undamaged_survivors >> n & 1) != 0,
                                shard::layout_of(machine.shard().epoch)});
        old.layouts.insert(old.replicas.back().layout);
      }
    }
    std::map<GroupId, std::set<ReplicaId>> reliable;
    for (const OldCluster::Replica& replica : old.replicas)
      if (replica.is_reliable) reliable[replica.group].insert(replica.view.id);
    for (const auto& [group, ids] : reliable)
      if (!sealed.contains(group) && shape_.has_majority(group, [&](ReplicaId id) { return ids.contains(id); }))
        old.with_reliable_majority.insert(group);
    return old;
  }

  // An operator may copy the file from a lost node. The survivors have then missed the splits and moves since copy().
  void add_newer_map(DiskImage& image) const {
    for (uint32_t n = 1; n <= nodes_.size(); ++n)
      if (const auto map = world_.machine(n).disk().tree().find("map");
          map && !damage_.is_damaged(n) && map_in(map->content.cached()).version() >= map_in(image).version())
        image["map"] = map->content.cached();
  }

  std::vector<SurvivingDisks> copies_;
  std::optional<ToolMachine> tool_;
};

}  // namespace

PartPtr make_recoveries(KvFaults& faults) { return std::make_unique<KvRecoveries>(faults); }

}  // namespace mneme::sim
