// What `mneme cluster status` says about transactions over several shards.
#pragma once

#include <string>
#include <vector>

#include "cmd/store/cluster_asker.h"

namespace mneme::cmd {

// Totals over all nodes, since each has started: committed, waits, refused, locked_keys, oldest_lock_ms, and the key
// prefixes that cross shards most often.
Json loans_of(const Survey& all);

// A few lines about the result of loans_of(); empty if there was no cross-shard transaction. `rules` are the placement
// rules in force.
std::string loans_text(const Json& loans, std::string_view rules);

// A message for each shard whose keys have been locked for seconds.
std::vector<std::string> stuck_locks(const Survey& all);

// A message if commands keep exceeding a limit, within a shard or across shards; otherwise empty.
std::string repeated_refusals(const Survey& all);

}  // namespace mneme::cmd
