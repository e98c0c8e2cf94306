#include "core/node/data_directory.h"

#include <fmt/format.h>

#include <algorithm>

#include "core/cluster/address.h"
#include "core/cluster/incarnation.h"
#include "core/node/data_format.h"
#include "core/node/recover/journal.h"
#include "core/storage/file_store.h"
#include "core/store/sites.h"
#include "core/wal/anchor.h"
#include "core/wal/segment_file.h"

namespace mneme::node {

namespace {

// All founders must make the same map, also years later if they have lost it. So its version depends only on their
// incarnations. Releases up to bb8e799 have founded with the lowest version that has the needed features.
uint32_t founding_version(const Config& config, const Identity& identity) {
  uint32_t least = kClusterVersion;
  for (const auto& [node, incarnation] : identity.members)
    least = std::min(least, version_of(incarnation, kClusterVersion));
  if (rules_of(least).founded_at_own_version) return least;
  return config.together.empty() ? 1 : first_version_with(&Rules::placement_rules);
}

Result<void> check_identity(const Config& config, const Identity& identity) {
  if (config.id && identity.node && identity.node != config.id)
    return fail(ErrorCode::kInvalid,
                fmt::format("the data directory belongs to node {}, not to node {}: check --id and --data",
                            identity.node.value, config.id.value));
  return {};
}

bool names_founders(const Config& config, const Identity& identity) {
  return identity.members.size() == config.cluster.size() &&
         std::all_of(config.cluster.begin(), config.cluster.end(),
                     [&](const Member& m) { return static_cast<bool>(identity.incarnation_of(m.id)); });
}

// After the founding, Config::cluster only tells addresses. It stays valid when nodes join or leave, but an unknown
// node in it shows that the operator means another cluster.
Result<void> check_cluster_list(const Config& config, const Identity& identity, const shard::Map& map) {
  for (const Member& member : config.cluster)
    if (!identity.incarnation_of(member.id) && !map.node(member.id))
      return fail(ErrorCode::kInvalid,
                  fmt::format("--cluster differs from the list that the cluster was founded with, and node {} has not "
                              "joined since: give every node the same list, or leave it out",
                              member.id.value));
  return {};
}

// A file or directory that only a node with an identity writes; empty: there is none. `wal` alone may be a mount point.
Result<std::string> find_data(env::Disk& disk) {
  for (const std::string& name : TRY(disk.list(""))) {
    if (name == "map" || name == storage::kSortedDirectory || name.starts_with("group-")) return name;
    if (name != "wal") continue;
    for (const std::string& file : TRY(disk.list(name)))
      if (wal::segment_of_name(file) || wal::is_anchor_name(file)) return "wal/" + file;
  }
  return std::string();
}

}  // namespace

Result<Identity> open_identity(Env& env, const Config& config) {
  TRY(recover::refuse_if_interrupted(env.disk));
  auto loaded = load_identity(env.disk);
  if (loaded) {
    TRY(check_identity(config, *loaded));
    // A directory of an older format stays as it is until its log has been opened.
    if (loaded->data_format >= kFirstFormatWithManifests && !is_saved(env.disk, *loaded)) {
      env::log(env.trace, env::Level::kWarn, "node",
               "the file identity or its copy is missing, damaged or old; writing both again");
      TRY(save_identity(env.disk, *loaded));
    }
    return loaded;
  }
  if (loaded.error().code != ErrorCode::kNotFound) return std::unexpected(std::move(loaded).error());
  const std::string name = TRY(find_data(env.disk));
  if (!name.empty() && env.disk.open("catalogue", env::OpenMode::kRead))
    return fail(ErrorCode::kInvalid,
                "this folder is a backup; start a node with an empty one, and use `mneme restore`");
  if (!name.empty())
    return fail(ErrorCode::kCorrupt, fmt::format("the data directory has {} but no file identity, so it is damaged: "
                                                 "replace this node, or restore a backup into a new one",
                                                 name));
  Identity identity;
  if (config.join.empty() && config.founders.empty()) identity.node = config.id ? config.id : NodeId(1);
  uint64_t drawn = env.random.draw(Site::kIncarnation, identity.node.value, 0);
  identity.incarnation = make_incarnation(config.cluster_version, drawn);
  TRY(save_identity(env.disk, identity));
  return identity;
}

Result<void> check_cluster_version(const Config& config, const shard::Map& map) {
  if (map.cluster_version() <= config.cluster_version) return {};
  if (map.cluster_version() <= kClusterVersion)
    return fail(ErrorCode::kUnsupported,
                fmt::format("the cluster has version {}, which never falls: start without --cluster-version {}",
                            map.cluster_version(), config.cluster_version));
  return fail(ErrorCode::kUnsupported,
              fmt::format("the cluster has version {}, and this release supports up to {}: start a newer release",
                          map.cluster_version(), config.cluster_version));
}

shard::FoundCluster founding_command(const Config& config, const Identity& identity) {
  shard::FoundCluster command{.cluster = identity.cluster,
                              .cluster_version = founding_version(config, identity),
                              .shards = config.shards,
                              .rules = config.together};
  for (auto& [node, incarnation] : identity.members) {
    std::string address = configured_address(config, node);
    for (const Member& member : config.cluster)
      if (member.id == node) address = env::to_string(member.address);
    if (node.value <= config.founders.size()) address = env::to_string(config.founders[node.value - 1]);
    command.nodes.push_back({node, incarnation, address, address, {}});
  }
  command.replication_factor = std::min(config.replication_factor, static_cast<uint32_t>(command.nodes.size()));
  // The settings depend only on what the cluster id covers.
  if (rules_of(command.cluster_version).cluster_settings)
    command.settings = {.revision = 1,
                        .appearance = config.shards == 1 ? shard::Appearance::kStandalone : shard::Appearance::kCluster,
                        .replicas = config.replication_factor,
                        .has_passwords = true};
  return command;
}

uint32_t founding_shards(const Identity& identity, Config config) {
  if (identity.members.empty()) return 0;
  for (config.shards = 1; config.shards <= kSlots; ++config.shards)
    if (cluster_id_of(identity.members, config) == identity.cluster) return config.shards;
  return 0;
}

void warn_of_late_options(Env& env, const Config& config, const shard::Map& map) {
  const size_t data_shards = map.shards().size() - 1;
  if (config.wants_one_shard && data_shards > 1)
    env::log(env.trace, env::Level::kWarn, "node",
             "--shards 1 has no effect: the cluster has {} shards; `mneme cluster reshard --shards 1` merges them",
             data_shards);
  if (!config.together.empty() && config.together != map.slot_rules())
    env::log(env.trace, env::Level::kWarn, "node",
             "--together has no effect: the cluster has {}; `mneme cluster reshard --together` changes that",
             map.slot_rules().empty() ? "no rules" : map.slot_rules().text());
}

Result<void> load_map(Env& env, const Config& config, const Identity& identity, MapCache& map) {
  auto loaded = map.load();
  if (loaded) return check_cluster_list(config, identity, map.map());
  // kUnavailable: memory or descriptors are short. The file is intact, and has newer users than the founding map.
  if (loaded.error().code == ErrorCode::kUnsupported || loaded.error().code == ErrorCode::kUnavailable) return loaded;
  if (identity.data_format == 0 && loaded.error().code == ErrorCode::kNotFound)
    TRY(check_data_format(env, identity, config.segment_bytes));
  env::log(env.trace, env::Level::kWarn, "node", "{}", loaded.error().message);
  const bool has_founding_options =
      (names_founders(config, identity) || (config.cluster.empty() && identity.members.size() == 1)) &&
      !identity.members.empty() && identity.cluster == cluster_id_of(identity.members, config);
  if (!has_founding_options && !other_addresses(config, identity.node).empty()) return {};
  if (!has_founding_options)
    return fail(ErrorCode::kCorrupt,
                fmt::format("{}; to restore the file map, start the node with its --listen and with --join, "
                            "or with the --cluster, --together, --shards and --copies of its first start",
                            loaded.error().message));
  auto first = std::make_shared<shard::Map>();
  TRY(first->apply(founding_command(config, identity)));
  map.adopt_if_newer(std::move(first));
  return {};
}

std::string directory_of(GroupId group) { return fmt::format("group-{}", group.value); }

}  // namespace mneme::node
