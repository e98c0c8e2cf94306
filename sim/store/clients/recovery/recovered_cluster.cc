#include "sim/store/clients/recovery/recovered_cluster.h"

#include <fmt/format.h>

#include "core/backup/remote.h"
#include "core/node/node.h"
#include "core/replica/replica.h"
#include "sim/store/cluster/stored_state.h"
#include "sim/store/plan/limits.h"

namespace mneme::sim {

namespace {

std::string recovered_key_in(shard::SlotRange slots) {
  for (uint64_t nth = 0;; ++nth)
    if (std::string key = fmt::format("recovered{}", nth); slot_of(key) >= slots.begin && slot_of(key) < slots.end)
      return key;
}

// Only files of the log and of checkpoints. Returns the path; "": nothing was replaced.
std::string replace_any_file(DiskImage& image, const DiskImage& foreign, uint64_t choice) {
  std::string path = pick_file(image, choice);
  for (const auto& [other, bytes] : foreign) {
    if (!bytes || !path.contains('/') || hash_without_numbers(other) != hash_without_numbers(path)) continue;
    image[path] = bytes;
    return path;
  }
  return {};
}

}  // namespace

RecoveredCluster::RecoveredCluster(World& world, fiber::Scope& scope, ToolMachine& client, const Tuning& tuning,
                                   const node::recover::Report& report)
    : world_(world), scope_(scope), client_(client), tuning_(tuning), report_(report) {
  config_.secrets = {"the secret of the recovered cluster"};
  config_.segment_bytes = kRecoveredSegmentBytes;
  config_.balance = false;
  config_.observer = this;
}

void RecoveredCluster::add_node(NodeId node, const DiskImage& files) {
  constexpr uint16_t kPort = 7000;
  Machine& machine = world_.add_machine(fmt::format("s{}", world_.machine_count()), {});
  install(machine.disk(), files);
  machines_[node] = &machine;
  config_.cluster.push_back({node, {machine.name(), kPort}});
}

void RecoveredCluster::boot_nodes() {
  nodes_ = {};
  for (const node::Member& member : config_.cluster) {
    config_.id = member.id;
    config_.listen = config_.advertise = member.address;
    machines_[member.id]->boot(
        scope_,
        [this, config = config_](Env& own) {
          Env env = with_tuning(own, tuning_);
          return node::run_node(env, config);
        },
        [this](Result<void> ended) {
          nodes_ = std::move(ended);
          client_.interrupt(1);  // it would wait in vain
        });
  }
}

void RecoveredCluster::cut_power() {
  for (const auto& [node, machine] : machines_) machine->crash(CrashKind::kPowerLoss);
  world_.sleep_for(kMillisecond);  // until their fibers have ended
}

void RecoveredCluster::opened(const std::weak_ptr<const replica::Replica>& opened) {
  const auto replica = opened.lock();
  if (started_.try_emplace(replica->group(), ShardContents::of(replica->machine())).second && nodes_)
    nodes_ = StoredState(*machines_.at(replica->id().node()), replica->machine()).verify();
}

Result<void> RecoveredCluster::use_shards(Env& env, bool writes) const {
  const backup::Access access{.node = config_.listen};
  backup::RemoteCluster cluster(env, access);
  TRY(cluster.retry([&] { return cluster.open(); }));
  if (cluster.map().cluster() == report_.old_cluster) return fail(ErrorCode::kCorrupt, "the cluster has its old id");
  for (const node::recover::ShardReport& shard : report_.shards) {
    const std::string key = recovered_key_in(shard.slots);
    if (shard.verdict != node::recover::Verdict::kUnavailable) {
      if (writes) TRY(cluster.call({"SET", key, "new"}));
      if (TRY(cluster.call({"GET", key})).text != "new")
        return fail(ErrorCode::kCorrupt, fmt::format("the recovered shard {} loses a new write", shard.group.value));
    } else if (writes && TRY(backup::NodeConnection::open(env, access, access.node)).call({"GET", key})) {
      return fail(ErrorCode::kCorrupt, fmt::format("the unavailable shard {} answers", shard.group.value));
    }
  }
  return {};
}

Result<void> RecoveredCluster::use() {
  boot_nodes();
  const Result<void> used = client_.run([this](Env& env) { return use_shards(env, true); });
  cut_power();
  return nodes_ ? used : nodes_;
}

Result<void> RecoveredCluster::damage(NodeId node, const DiskImage& foreign) {
  Machine& machine = *machines_.at(node);
  DiskImage files = image_of(machine.disk().tree());
  const uint64_t choice = client_.draw(0, UINT32_MAX);
  std::string path = client_.draw(0, 2) == 0 ? replace_any_file(files, foreign, choice) : "";
  const bool is_foreign = !path.empty();
  if (!is_foreign) path = damage_any_file(files, choice);
  world_.trace().record(machine.actor(), "fault", path + (is_foreign ? " is of the old cluster" : " is damaged"));
  install(machine.disk(), files);
  boot_nodes();
  Result<void> read = client_.run([this](Env& env) { return use_shards(env, false); });
  cut_power();
  if (nodes_ || (!read && read.error().code == ErrorCode::kCorrupt)) return read;
  const Error refusal = nodes_.error();
  if (refusal.code != ErrorCode::kCorrupt && (refusal.code != ErrorCode::kInvalid || !is_foreign)) return nodes_;
  if (!refusal.message.contains(path.substr(0, path.find('/')))) return nodes_;
  if (!refusal.message.contains("--accept-loss")) return {};
  config_.accept_loss = true;
  return use();
}

}  // namespace mneme::sim
