#include "core/node/recover/survivor.h"

#include <fmt/format.h>

#include "core/cluster/map_cache.h"
#include "core/kv/table/table.h"
#include "core/node/data_directory.h"
#include "core/node/recover/skip.h"
#include "core/node/replica_manager.h"
#include "core/node/verify_log.h"
#include "core/replica/checkpoint_store.h"
#include "core/replica/replay.h"
#include "core/store/sites.h"
#include "core/wal/salvage.h"

namespace mneme::node::recover {

namespace {

constexpr size_t kDescriptorsPerSurvivor = 8;
constexpr size_t kCacheBytesPerSurvivor = 256 * limits::kMiB;  // Changed records stay in memory beyond this limit.

class SurvivorReader {
 public:
  SurvivorReader(Survivor& survivor, Remains& remains, const Options& options)
      : survivor_(survivor), remains_(remains), progress_(options.progress), skipped_(options.skipped) {}

  Result<void> run();

 private:
  Result<void> read_map_file();
  void note_map(const shard::Map& map);
  Result<std::shared_ptr<kv::StateMachine>> state_before_log(const wal::GroupState& state);
  Result<void> read_replica(const wal::GroupState& state);
  void warn(std::string_view warning) { remains_.warnings.push_back(fmt::format("{}: {}", survivor_.name, warning)); }

  Survivor& survivor_;
  Remains& remains_;
  const ShowProgress& progress_;
  const std::set<EntryName>& skipped_;
  std::map<GroupId, SurvivingReplica> replicas_;  // a split child is here before its own log is read
};

void SurvivorReader::note_map(const shard::Map& map) {
  if (map.cluster() == survivor_.identity.cluster && map.version() > remains_.map.version()) remains_.map = map;
}

Result<void> SurvivorReader::read_map_file() {
  MapCache cache(survivor_.env);
  auto loaded = cache.load();
  if (!loaded && (loaded.error().code == ErrorCode::kUnsupported || loaded.error().code == ErrorCode::kUnavailable))
    return loaded;
  if (!loaded) warn(loaded.error().message);
  note_map(cache.map());
  return {};
}

Result<std::shared_ptr<kv::StateMachine>> SurvivorReader::state_before_log(const wal::GroupState& state) {
  if (state.origin) {
    const auto child = replicas_.extract(state.group);
    if (child) return child.mapped().machine;
    return fail(ErrorCode::kCorrupt, fmt::format("its split from shard {} is lost", state.origin.parent.value));
  }
  if (state.checkpoint_id == 0) return std::make_shared<kv::StateMachine>(survivor_.storage.resources);
  auto machine = TRY(replica::CheckpointStore(survivor_.env, directory_of(state.group))
                         .load(state.checkpoint_id, state.checkpoint, survivor_.storage, state.group));
  for (const auto& file : machine->table().files()->files()) {
    progress_(fmt::format("{}: verifying {}", survivor_.name, file->info().path()));
    TRY(file->verify_bytes());
  }
  return machine;
}

Result<void> SurvivorReader::read_replica(const wal::GroupState& state) {
  const std::shared_ptr<kv::StateMachine> machine = TRY(state_before_log(state));
  if (machine->applied() != state.checkpoint.index) return fail(ErrorCode::kCorrupt, "its log has no beginning");
  progress_(fmt::format("{}: applying the log of {}", survivor_.name, shard::name_of_shard(state.group)));
  replica::Splits splits;
  splits.now = state.checkpoint;
  size_t passed = 0;
  for (const EntryName& name : skipped_) {
    if (name.first != state.group || name.second > state.checkpoint.index) continue;
    remains_.found.insert(name);
    ++passed;
  }
  bool has_skipped = false;
  DropList dropped(state.group);
  for (const raft::Entry& entry : state.entries) {
    splits.now = {entry.index, entry.term};
    const auto emptied = skipped_.contains({state.group, entry.index}) ? without_commands(entry) : std::nullopt;
    if (emptied) remains_.found.emplace(state.group, entry.index);
    has_skipped |= emptied.has_value();
    if (!skipped_.empty()) dropped.add(entry, emptied.has_value());
    TRY(replica::replay(*machine, emptied ? *emptied : entry, splits));
    survivor_.storage.tidy();
  }
  // The replica was waiting for its first entries or a snapshot.
  if (!machine->shard().begun() || !is_at_least_as_recent(splits.now, state.dropped)) return {};
  note_map(machine->map());
  const NodeId node = survivor_.identity.node;
  const Rank rank{state.group, splits.now.term, splits.now.index};
  replicas_[state.group] = {
      state.group,       ReplicaId(node, state.generation), rank, !state.suspect, machine, has_skipped, passed,
      dropped.commands()};
  for (replica::Splits::Split& split : splits.all)
    replicas_[split.request.child] = {split.request.child,    ReplicaId(node), rank,   false,
                                      std::move(split.child), has_skipped,     passed, dropped.commands()};
  return {};
}

Result<void> SurvivorReader::run() {
  TRY(read_map_file());
  progress_(survivor_.name + ": reading the log");
  const Identity& identity = survivor_.identity;
  const wal::SalvagedLog log =
      TRY(wal::salvage_log(survivor_.env, {identity.cluster, identity.node, identity.incarnation}, kLogDirectory));
  if (!log.damage.empty()) {
    warn(log.damage + "; the log is used up to there");
    remains_.damaged_log = remains_.warnings.back();
  }
  TRY(survivor_.storage.files.open());
  for (const wal::GroupState& state : log.groups) {  // parents precede their children
    auto read = read_replica(state);
    if (read) continue;
    if (read.error().code != ErrorCode::kCorrupt) return read;
    warn(fmt::format("the replica of {} is unusable: {}", shard::name_of_shard(state.group), read.error().message));
    remains_.damaged[state.group] = remains_.warnings.back();
  }
  for (auto& [group, replica] : replicas_) remains_.replicas.push_back(std::move(replica));
  return {};
}

}  // namespace

Survivor::Survivor(const DataDirectory& directory, const Identity& loaded)
    : name(directory.name),
      env(directory.env),
      identity(loaded),
      storage(env, {.owner = loaded.incarnation,
                    .identity_seed = env.random.draw(Site::kFileIdentities, loaded.incarnation.value, 0),
                    .open_files = kDescriptorsPerSurvivor}) {
  storage.cache->limit = kCacheBytesPerSurvivor;
}

Result<void> Survivor::read(Remains& remains, const Options& options) {
  return SurvivorReader(*this, remains, options).run();
}

}  // namespace mneme::node::recover
