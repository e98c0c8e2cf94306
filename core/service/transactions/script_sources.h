// Finds the scripts and functions that a unit calls, when the unit runs on its coordinator.
//
//   UnitScripts scripts(unit, cache);
//   attempt.want(parts, scripts.wanted());   // asks the primary
//   commit.scripts = scripts.complete(fetched.scripts, ...);
//
// The node's cache only saves sending a source. Whether EVALSHA knows a script is decided by the shards.
#pragma once

#include <map>
#include <set>
#include <span>

#include "core/kv/state/script_table.h"
#include "core/service/transactions/shard_calls.h"

namespace mneme::node {

class UnitScripts {
 public:
  // The requests outlive this object, and so does `cache`.
  UnitScripts(std::span<replica::Request* const> unit, kv::ScriptTable& cache, size_t cache_bytes);

  const std::vector<kv::WantedScript>& wanted() const { return wanted_; }
  // `entries` has the primary's reply. Asks the other shards for the scripts that the primary lacks, and fills in all
  // sources. Returns the scripts that the primary should learn, or nullopt if a script is unknown and a shard has not
  // answered. Suspends.
  std::optional<std::vector<kv::ScriptEntry>> complete(std::map<std::string, std::string>& entries, ShardCalls& calls,
                                                       const shard::Map& map, Instant deadline);

 private:
  void want(kv::WantedScript wanted);
  void want_named(std::string_view word, bool is_function);

  kv::ScriptTable& cache_;
  const size_t cache_bytes_;
  std::vector<kv::WantedScript> wanted_;
  std::set<std::pair<std::string, bool>> names_;       // The names in `wanted_`, and whether each is a function.
  std::map<std::string, std::string_view> evaluated_;  // sources in the unit, by SHA-1
  std::map<std::string, std::shared_ptr<const std::string>> cached_;  // Sources from the cache, by SHA-1.
};

}  // namespace mneme::node
