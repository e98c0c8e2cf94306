// The text of INFO, and the reset of its counters.
#pragma once

#include <string>

#include "core/base/error.h"
#include "core/kv/rows/command.h"

namespace mneme::node {

struct Server;

// The text of INFO for the named sections, in any case; "all" and "everything" name all. No name, or "default", leaves
// out those with a line per command. Lacks the section `keyspace`.
std::string info_text(const Server& server, kv::Args sections);
// The same with that section. kUnavailable: it is named, and the shards cannot count their keys. Suspends.
Result<std::string> info_with_keyspace(Server& server, kv::Args sections);
// The text on the port of --sentinel.
std::string sentinel_info_text(const Server& server, kv::Args sections);

// Sets the counters of INFO back to 0.
void reset_stats(Server& server);

}  // namespace mneme::node
