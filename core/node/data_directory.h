// Opens the data directory of a node: its identity and its copy of the shard map.
//
//   const auto lock = TRY(env.disk.lock(""));
//   Identity identity = TRY(open_identity(env, config));
//   if (identity.founded()) TRY(load_map(env, config, identity, map));
//
// Nothing in the directory is changed before its owner and its format are known to be right. Errors of the first two
// functions, which suspend: kInvalid: the directory belongs to another node or cluster than the configuration says.
// kCorrupt: a file that the node needs is damaged or missing. kUnsupported: another release has written it.
#pragma once

#include "core/cluster/config.h"
#include "core/cluster/identity.h"
#include "core/cluster/map_cache.h"
#include "core/env/env.h"

namespace mneme::node {

// Reads the identity, or makes one for an empty directory.
Result<Identity> open_identity(Env& env, const Config& config);
// Loads the copy of the shard map. A founder that has lost it starts with the first map again if it has the options of
// the founding, and gets a newer one from the other nodes. Otherwise `map` stays empty, for Membership::fetch_map().
Result<void> load_map(Env& env, const Config& config, const Identity& identity, MapCache& map);

// kUnsupported: the cluster uses commands or formats that this release does not know.
Result<void> check_cluster_version(const Config& config, const shard::Map& map);

// The command that founds the shard map. Every founder makes the same one, without asking the others.
shard::FoundCluster founding_command(const Config& config, const Identity& identity);
// The number of shards with which this node has founded its cluster, whatever Config::shards says. 0: the node is no
// founder, or has other founding options by now.
[[nodiscard]] uint32_t founding_shards(const Identity& identity, Config config);
// Logs the options of founders that the existing cluster does not follow.
void warn_of_late_options(Env& env, const Config& config, const shard::Map& map);

// The directory of a group's checkpoints.
std::string directory_of(GroupId group);

}  // namespace mneme::node
