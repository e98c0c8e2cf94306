#include "core/kv/refusals.h"

#include <algorithm>
#include <initializer_list>

#include "core/kv/text.h"

namespace mneme::kv {

namespace {

bool is_one_of(std::string_view name, std::initializer_list<std::string_view> names) {
  return std::any_of(names.begin(), names.end(),
                     [&](std::string_view known) { return equals_ignoring_case(name, known); });
}

}  // namespace

std::string_view refusal_of(std::string_view name) {
  if (is_one_of(name, {"cluster|addslots", "cluster|addslotsrange", "cluster|bumpepoch", "cluster|delslots",
                       "cluster|delslotsrange", "cluster|failover", "cluster|flushslots", "cluster|forget",
                       "cluster|meet", "cluster|replicate", "cluster|reset", "cluster|saveconfig",
                       "cluster|set-config-epoch", "cluster|setslot", "failover", "migrate", "replicaof", "slaveof"}))
    return "ERR topology is managed by consensus; use `mneme cluster ...`";
  if (is_one_of(name, {"wait", "waitaof"}))
    return "ERR waiting for replicas is not supported: every acknowledged write is already durable on a majority";
  if (is_one_of(name, {"fcall", "fcall_ro", "function|delete", "function|dump", "function|kill", "function|list",
                       "function|load", "function|restore", "function|stats"}))
    return "ERR there are no functions; use EVAL, or SCRIPT LOAD and EVALSHA";
  // A script ends by itself before a node reads the next command.
  if (equals_ignoring_case(name, "script|kill")) return "NOTBUSY No scripts in execution right now.";
  if (equals_ignoring_case(name, "script|debug")) return "ERR there is no debugger for scripts; try them with EVAL_RO";
  if (is_one_of(name, {"geoadd", "geodist", "geohash", "geopos", "georadius", "georadius_ro", "georadiusbymember",
                       "georadiusbymember_ro", "geosearch", "geosearchstore"}))
    return "ERR there are no geo commands; compute geohashes in the client, and keep them in a sorted set";
  if (is_one_of(name, {"module", "module|load", "module|loadex", "module|unload"}))
    return "ERR there are no modules; use Lua scripts";
  if (is_one_of(name, {"acl|load", "acl|save"}))
    return "ERR there is no ACL file: ACL SETUSER stores a user durably on all nodes";
  if (equals_ignoring_case(name, "debug"))
    return "ERR there is no DEBUG; INFO and MNEME.STATUS show a node's state, and `mneme sim` injects faults";
  return {};
}

}  // namespace mneme::kv
