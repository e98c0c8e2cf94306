// The nodes of a recovered cluster, on new machines. Call all functions in a fiber of the world; they suspend, and
// return an error for a violation.
//
// Each shard has one replica, so this is also where a run damages data of which no other node has a copy.
#pragma once

#include "core/backup/remote.h"
#include "sim/store/clients/recovery/oracle.h"
#include "sim/store/cluster/disks/image.h"
#include "sim/store/cluster/disks/tool_machine.h"
#include "sim/store/cluster/part.h"
#include "sim/store/cluster/stored_state.h"

namespace mneme::sim {

inline constexpr size_t kRecoveredSegmentBytes = 64 * limits::kKiB;

class RecoveredCluster final : replica::Observer, ClusterView {
 public:
  // All references outlive this object. Clients run on `client`.
  RecoveredCluster(KvCluster& old, ToolMachine& client, const node::recover::Report& report)
      : ClusterView(old), client_(client), report_(report) {
    config_.secrets = {"the secret of the recovered cluster"};
    config_.segment_bytes = kRecoveredSegmentBytes;
    config_.balance = false;
    config_.observer = this;
  }

  void add_node(NodeId node, const DiskImage& files) {
    constexpr uint16_t kPort = 7000;
    Machine& machine = world_.add_machine(fmt::format("s{}", world_.machine_count()), {});
    install(machine.disk(), files);
    machines_[node] = &machine;
    config_.cluster.push_back({node, {machine.name(), kPort}});
  }

  // Starts the nodes, writes and reads a key of each shard, and cuts their power.
  Result<void> use() {
    const Result<void> used = run_nodes(true);
    return ends_ ? used : ends_;
  }

  // After use(). Damages a file of the node, or replaces one by its counterpart in `foreign`, and starts all nodes
  // again. Then the keys must be there, or the node must refuse. If it recommends --accept-loss, that flag must help.
  Result<void> damage(NodeId node, const DiskImage& foreign) {
    Machine& machine = *machines_.at(node);
    DiskImage files = image_of(machine.disk().tree());
    const uint64_t choice = client_.draw(0, UINT32_MAX);
    std::string path = client_.draw(0, 2) == 0 ? replace_any_file(files, foreign, choice) : "";
    const bool is_foreign = !path.empty();
    if (!is_foreign) path = damage_any_file(files, choice);
    world_.trace().record(machine.actor(), "fault", path + (is_foreign ? " is of the old cluster" : " is damaged"));
    install(machine.disk(), files);
    Result<void> read = run_nodes(false);
    if (ends_ || (is_corrupt(read))) return read;
    const Error refusal = ends_.error();
    if (refusal.code != ErrorCode::kCorrupt && (refusal.code != ErrorCode::kInvalid || !is_foreign)) return ends_;
    if (!refusal.message.contains(path.substr(0, path.find('/')))) return ends_;
    if (!refusal.message.contains("--accept-loss")) return {};
    config_.accept_loss = true;
    return use();
  }

  // The shards as the nodes have first loaded them.
  const std::map<GroupId, ShardContents>& first_loaded() const { return started_; }

 private:
  // Replaces only a file of the log or of a checkpoint. Returns its path, or "" if nothing was replaced.
  static std::string replace_any_file(DiskImage& image, const DiskImage& foreign, uint64_t choice) {
    std::string path = pick_file(image, choice);
    for (const auto& [other, bytes] : foreign) {
      if (!bytes || !path.contains('/') || hash_without_numbers(other) != hash_without_numbers(path)) continue;
      image[path] = bytes;
      return path;
    }
    return {};
  }

  // Starts the nodes, runs use_shards(), and cuts their power.
  Result<void> run_nodes(bool writes) {
    ends_ = {};
    for (const node::Member& member : config_.cluster) {
      config_.id = member.id;
      config_.listen = config_.advertise = member.address;
      machines_[member.id]->boot(
          cluster_.scope(),
          [this, config = config_](Env& own) {
            Env env = with_tuning(own, cluster_.tuning());
            return node::run_node(env, config);
          },
          [this](Result<void> ended) {
            ends_ = std::move(ended);
            client_.interrupt(1);  // The client would wait in vain.
          });
    }
    Result<void> used = client_.run([&](Env& env) { return use_shards(env, writes); });
    for (const auto& [node, machine] : machines_) machine->crash(CrashKind::kPowerLoss);
    world_.sleep_for(kMillisecond);  // until their fibers have ended
    return used;
  }

  Result<void> use_shards(Env& env, bool writes) const {
    const backup::Access access{.node = config_.listen};
    backup::RemoteCluster cluster(env, access);
    TRY(cluster.retry([&] { return cluster.open(); }));
    if (cluster.map().cluster() == report_.old_cluster) return corrupt("the cluster has its old id");
    // The recovered cluster keeps the bound, and may be full.
    if (writes && cluster.map().eviction().is_on())
      TRY(cluster.call({"CONFIG", "SET", "maxmemory-policy", "noeviction", "max-data", "0"}));
    for (const node::recover::ShardReport& shard : report_.shards) {
      const std::string key = key_in(shard::SlotSet(shard.slots), "recovered", INT32_MAX);
      if (shard.verdict != node::recover::Verdict::kUnavailable) {
        if (writes) TRY(cluster.call({"SET", key, "new"}));
        if (TRY(cluster.call({"GET", key})).text != "new")
          return corrupt("the recovered shard {} loses a new write", shard.group);
      } else if (writes && TRY(cluster.connect_to_first()).call({"GET", key})) {
        return corrupt("the unavailable shard {} answers", shard.group);
      }
    }
    return {};
  }

  void opened(const std::weak_ptr<const replica::Replica>& opened) override {
    const auto replica = opened.lock();
    if (started_.try_emplace(replica->group(), ShardContents::of(replica->machine())).second && ends_)
      ends_ = verify_stored(*machines_.at(replica->id().node()), replica->machine().table());
  }

  ToolMachine& client_;
  const node::recover::Report& report_;
  node::Config config_;
  std::map<NodeId, Machine*> machines_;
  std::map<GroupId, ShardContents> started_;
  Result<void> ends_;  // An error if a node has ended or has loaded wrong files since the last start.
};

}  // namespace mneme::sim
