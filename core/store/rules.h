// What each cluster version changes, with a named field for each behaviour. No other code compares a version with a
// number; tests/unit/tidy checks that.
//
//   if (store.rules->paged_values) ...    // in apply: by the entry's version, so an old log replays as it ran
//   if (map.rules().search_rounds) ...    // elsewhere: by the version in the node's shard map
//
// The leader of the meta group raises the map's version when all nodes support a higher one, so a cluster is upgraded
// node by node. Whatever changes a result of apply, a file that peers exchange or a message needs a field here. A new
// command or option only names its version in its row (core/kv/rows/command.h).
//
// A field that apply reads, or that decides the first shard map, stays for ever. Any other is deleted when
// kLeastPeerClusterVersion reaches its version.
#pragma once

#include <algorithm>
#include <array>
#include <cstdint>

namespace mneme {

inline constexpr uint32_t kClusterVersion = 7;  // the highest that this release supports
// Nodes talk to no node with a lower version, and serve only once their shard map has this one.
inline constexpr uint32_t kLeastPeerClusterVersion = 6;

struct Rules {
  uint32_t version = 0;

  bool databases = version >= 2;  // Databases other than 0 exist.

  bool users = version >= 3;

  // Version 4: the results of apply.
  bool unit_budgets = version >= 4;  // batches of format 3, and the prices and bounds of core/kv/costs/meter.h
  bool paged_values = version >= 4;  // otherwise a large collection is flat, and must fit into the memory
  bool long_values = version >= 4;   // the present limits of strings and members
  bool staged_batches = version >= 4;
  bool cross_shard_transactions = version >= 4;
  bool valkey_replies = version >= 4;  // Otherwise replies are those of Redis 7.0.
  bool valkey_options = version >= 4;  // such as SET IFEQ
  bool valkey_scripts = version >= 4;  // the Lua library, and which commands a script may call
  bool distinct_script_times = version >= 4;
  bool watch_sees_transient_keys = version >= 4;  // WATCH notices a key that one unit creates and deletes.
  // Version 4: the shard map.
  bool placement_rules = version >= 4;
  bool wanted_replicas = version >= 4;

  bool scripts_on_full_disk = version >= 5;
  bool typed_refusals = version >= 5;           // in sessions; see core/kv/replies/refusal_messages.h
  bool effects_at_participants = version >= 5;  // changes carry their events, writer and time (transactions/changes.h)
  bool ordered_commands = version >= 5;  // Commands for all shards have one order (core/kv/locks/command_order.h).
  // The unit's budget bounds a script, instead of fixed caps (core/kv/old/old_script_host.h).
  bool scripts_use_unit_budget = version >= 5;
  bool shared_units = version >= 5;      // transactions and scripts of several clients in one entry
  bool scripts_as_reads = version >= 5;  // Scripts may run outside the log (core/kv/machine/script_reader.h).
  bool eviction = version >= 5;          // core/shard/eviction.h
  bool resharding = version >= 5;        // core/shard/layout.h

  bool founded_at_own_version = version >= 6;  // the first shard map has the version of its founders
  bool cluster_settings = version >= 6;   // in the shard map: what the cluster calls itself, and the wanted replicas
  bool cluster_password = version >= 6;   // The stored user `default` has the password, instead of each node.
  bool restores_load = version >= 6;      // a whole restore answers other clients with LOADING
  bool reported_reads = version >= 6;     // a script lists the undeclared keys that it reads, for CLIENT TRACKING
  bool access_of_keys = version >= 6;     // CLIENT NO-TOUCH, OBJECT FREQ and OBJECT IDLETIME
  bool lock_escalation = version >= 6;    // a unit about all keys locks whole shards (core/kv/locks/locks.h)
  bool long_elements = version >= 6;      // elements, members and messages may be as long as any argument
  bool many_databases = version >= 6;     // A cluster may have more than limits::kDatabases.
  bool unlimited_scripts = version >= 6;  // only its budget bounds a script (core/kv/old/old_script_host.h)
  // A reshard copies only the changed fields, instead of the whole value (core/kv/table/changed_keys.h).
  bool copies_changed_fields = version >= 6;
  // After a blocking pop that finds nothing, an entry leaves out the client's later commands.
  bool pops_in_batches = version >= 6;
  bool documents = version >= 6;  // RESTORE and backups may have JSON documents

  bool scans_for_documents = version >= 7;  // SCAN finds documents with the option TYPE.
  bool redis_8_paths = version >= 7;        // JSON paths and their filters select what Redis 8 selects
  bool portable_patterns = version >= 7;    // regular expressions in paths are a fixed subset of RE2's
  bool full_charges = version >= 7;         // the meter counts the memory and work that earlier versions left out
  bool search_rounds = version >= 7;        // a search asks several shards in rounds (core/search/query/rounds.h)

  // `needed` is the version in a row of the command table.
  constexpr bool has_commands_of(uint32_t needed) const { return version >= needed; }
  constexpr bool is_newest() const { return version >= kClusterVersion; }
};

inline constexpr auto kRulesByVersion = [] {
  std::array<Rules, kClusterVersion + 1> all;
  for (uint32_t version = 0; version < all.size(); ++version) all[version] = {version};
  return all;
}();

// Version 0 stands for a missing map, and for the entries of releases that wrote no version.
constexpr const Rules& rules_of(uint32_t version) { return kRulesByVersion[std::min(version, kClusterVersion)]; }
inline constexpr const Rules& kNewestRules = rules_of(kClusterVersion);

// For error messages and tests: first_version_with(&Rules::users).
constexpr uint32_t first_version_with(bool Rules::* behaviour) {
  uint32_t version = 0;
  while (!(kRulesByVersion.at(version).*behaviour)) ++version;
  return version;
}

inline constexpr Rules kNewestRulesWithOldReplies{.version = kClusterVersion, .valkey_replies = false};
// A read outside the log changes nothing and is never replayed, so only the form of its reply follows the version.
constexpr const Rules& rules_for_reads(uint32_t version) {
  return rules_of(version).valkey_replies ? kNewestRules : kNewestRulesWithOldReplies;
}

}  // namespace mneme
