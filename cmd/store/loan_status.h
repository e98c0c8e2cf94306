// What `mneme cluster status` says about transactions over several shards.
#pragma once

#include <string>
#include <vector>

#include "cmd/store/cluster_asker.h"

namespace mneme::cmd {

// Over all nodes, since each has started: committed, waits, refused, locked_keys, oldest_lock_ms, and the prefixes of
// keys that cross most.
Json loans_of(const Survey& all);

// A few sentences about the result of loans_of(); empty if there was no loan. `rules`: those in force.
std::string loans_text(const Json& loans, std::string_view rules);

// A sentence for each shard whose keys have been locked for seconds.
std::vector<std::string> stuck_locks(const Survey& all);

// A sentence if commands keep exceeding a limit, within a shard or across shards; otherwise empty.
std::string repeated_refusals(const Survey& all);

}  // namespace mneme::cmd
