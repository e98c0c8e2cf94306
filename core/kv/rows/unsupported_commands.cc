#include "core/kv/rows/unsupported_commands.h"

#include <algorithm>
#include <initializer_list>

#include "core/kv/rows/text.h"

namespace mneme::kv {

namespace {

bool is_one_of(std::string_view name, std::initializer_list<std::string_view> names) {
  return std::any_of(names.begin(), names.end(),
                     [&](std::string_view known) { return equals_ignoring_case(name, known); });
}

}  // namespace

std::string_view refusal_of(std::string_view name) {
  if (is_one_of(name, {"cluster|addslots",
                       "cluster|addslotsrange",
                       "cluster|bumpepoch",
                       "cluster|delslots",
                       "cluster|delslotsrange",
                       "cluster|failover",
                       "cluster|flushslots",
                       "cluster|forget",
                       "cluster|meet",
                       "cluster|replicate",
                       "cluster|reset",
                       "cluster|saveconfig",
                       "cluster|set-config-epoch",
                       "cluster|setslot",
                       "failover",
                       "migrate",
                       "sentinel|failover",
                       "sentinel|monitor",
                       "sentinel|remove",
                       "sentinel|set",
                       "replicaof",
                       "slaveof"}))
    return "ERR topology is managed by consensus; use `mneme cluster ...`";
  if (is_one_of(name, {"psync", "sync", "replconf"}))
    return "ERR Redis's replication is not supported; add a node with `mneme node --join`, or use `mneme backup`";
  // A script ends by itself before a node reads the next command.
  if (is_one_of(name, {"script|kill", "function|kill"})) return "NOTBUSY No scripts in execution right now.";
  if (equals_ignoring_case(name, "script|debug")) return "ERR there is no debugger for scripts; try them with EVAL_RO";
  // Scripts of old log entries get the same for MODULE LIST.
  if (is_one_of(name, {"module", "module|load", "module|loadex", "module|unload"}))
    return "ERR there are no modules; use Lua scripts";
  if (is_one_of(name, {"acl|load", "acl|save"}))
    return "ERR there is no ACL file: ACL SETUSER stores a user durably on all nodes";
  if (equals_ignoring_case(name, "debug"))
    return "ERR there is no DEBUG; INFO and MNEME.STATUS show a node's state, and `mneme sim` injects faults";
  return {};
}

}  // namespace mneme::kv
