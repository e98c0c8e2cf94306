#include "sim/store/clients/races/arena.h"

#include <algorithm>

#include "sim/store/model/words.h"

namespace mneme::sim::races {

namespace {

// The commands that no race draws. A name that ends with * stands for all rows that begin with it, except for HELP.
constexpr std::string_view kExceptions =
    // Races send these as ways to travel.
    "multi exec watch hello auth session|open session|resume session|seq "
    // These would end the transaction, the connection, the session or the user of a race.
    "discard quit reset session|close acl|deluser "
    // After these, a command no longer gets exactly one reply.
    "subscribe psubscribe ssubscribe unsubscribe punsubscribe sunsubscribe monitor client|tracking client|reply "
    // This gives up the order of a pipeline.
    "client|no-order "
    // These are steps of an operator's procedures.
    "mneme.add mneme.remove mneme.transfer mneme.move mneme.split mneme.copies mneme.drain mneme.forget "
    "mneme.rebalance mneme.backup|* mneme.import|* mneme.reshard|* mneme.restore|*";

bool is_exception(std::string_view name) {
  static const std::vector<std::string_view> kNames = split_at(kExceptions, " ");
  return std::ranges::any_of(kNames, [&](std::string_view some) {
    if (!some.ends_with('*')) return name == some;
    return name.starts_with(some.substr(0, some.size() - 1)) && !name.ends_with("|help");
  });
}

Arena::Share share_for(const kv::CommandSpec& row) {
  using enum Arena::Share;
  if (row.is(kv::kAdmin) || row.is(kv::kNamesScript) || row.name == "flushall" || row.name == "ft._list") return kStore;
  if (row.is(kv::kLocal) || row.is(kv::kScript) || row.first_key != 0 || row.group == "search") return kKeys;
  return row.group == "scripting" ? kStore : kDatabases;
}

}  // namespace

bool Arena::allows(const kv::CommandSpec& row) const {
  if (is_exception(row.name) || share < share_for(row)) return false;
  if (row.group == "search") return has_newest_version && databases[0] == 0;
  if (row.group == "json") return has_newest_version;
  return may_swap || row.name != "swapdb";
}

}  // namespace mneme::sim::races
