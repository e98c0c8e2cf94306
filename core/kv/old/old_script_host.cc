#include "core/kv/old/old_script_host.h"

#include <fmt/format.h>

#include <algorithm>

#include "core/base/text.h"
#include "core/kv/commands/streams/read_arguments.h"
#include "core/kv/replies/errors.h"
#include "core/kv/rows/scan_options.h"
#include "core/kv/stored/layout.h"

namespace mneme::kv {

namespace {

constexpr std::string_view kUnknownInScript = "ERR Unknown Redis command called from script";
constexpr std::string_view kWrongArityInScript = "ERR Wrong number of args calling Redis command from script";

constexpr std::string_view kNotOnSeveralShards =
    "ERR Script attempted to access a non local key in a cluster node; of the commands about all keys, only KEYS "
    "and SCAN work without --shards 1";

bool lists_names(const CommandSpec& spec) {
  return spec.traits.gather == Gather::kCursor || (spec.traits.gather == Gather::kConcatenated && spec.lists());
}

// Returns the error that versions before 4 give for a command that later versions treat differently, or an empty view.
std::string_view old_script_error(Args args, const Rules& rules) {
  const auto is_any = [&](std::initializer_list<std::string_view> names) {
    return std::ranges::any_of(names, [&](std::string_view name) { return equals_ignoring_case(args[0], name); });
  };
  const CommandSpec* spec = store_commands().find(args[0]);
  const AddedIn added_in = spec != nullptr ? spec->flags.added_in() : kVersion2;
  if (added_in == kVersion3 && !rules.users) return kUnknownInScript;
  if (spec != nullptr && spec->group == "geo")
    return "ERR there are no geo commands; compute geohashes in the client, and keep them in a sorted set";
  if (is_any({"fcall", "fcall_ro"})) return "ERR there are no functions; use EVAL, or SCRIPT LOAD and EVALSHA";
  if (is_any({"waitaof"}))
    return "ERR waiting for replicas is not supported: every acknowledged write is already durable on a majority";
  if (is_any({"function"})) return kNotFromScript;
  if (is_any({"zrank", "zrevrank"}) && args.size() > 3) return kWrongArityInScript;
  const bool shows_script = is_any({"script"}) && args.size() > 1 && equals_ignoring_case(args[1], "show");
  const bool is_new = shows_script || is_any({"psync", "sync", "replconf"}) || added_in == kVersion4;
  return is_new ? kUnknownInScript : std::string_view();
}

}  // namespace

script::RunLimits OldScriptHost::old_limits_in(const RunningUnit& unit) {
  if (!unit.rules().scripts_use_unit_budget) return {};
  script::RunLimits allowed = limits_in(unit);
  allowed.result_bytes = std::min(allowed.result_bytes, 2 * limits::kMaxReplyBytes);
  allowed.host_prices_arguments = false;
  return allowed;
}

OldScriptHost::OldScriptHost(RunningUnit& unit, bool may_write)
    : ScriptHost(unit, may_write, old_limits_in(unit)), priced_before_(unit.table.meter.priced()) {
  const Rules& rules = unit.rules();
  vocabulary_.of_node = {};
  vocabulary_.bounds = protocol::kLargestOldCommand;
  if (rules.scripts_use_unit_budget) return;
  // The rows up to TIME or WAITAOF, and the names up to WATCH, SLOWLOG or WAITAOF.
  vocabulary_.own_rows = vocabulary_.own_rows.first(rules.valkey_scripts ? 7 : 5);
  vocabulary_.of_connections = vocabulary_.of_connections.first(rules.valkey_scripts ? 35 : rules.users ? 27 : 24);
  vocabulary_.absent = {};
  if (rules.valkey_scripts) return;
  vocabulary_.bounds = {};
  vocabulary_.wrong_arity = kWrongArityInScript;
  vocabulary_.unknown = kUnknownInScript;
}

OldScriptHost::Permission OldScriptHost::check(Args args) {
  return unit_.rules().users ? ScriptHost::check(args) : Permission::kGranted;
}

std::string OldScriptHost::error_of_overrun() const {
  if (!unit_.rules().scripts_use_unit_budget)
    return "ERR script exceeded its budget: its commands read, write or list too much; it had no effect";
  if (listings_ <= kMaxListings) return ScriptHost::error_of_overrun();
  return fmt::format(
      "ERR script exceeded its budget of {} commands about all keys, and had no effect; let the client call SCAN",
      kMaxListings);
}

// Flat collections must all be in memory at once. They may take three quarters of the memory.
bool OldScriptHost::is_over_budget() const {
  if (unit_.rules().scripts_use_unit_budget) return has_run_too_long();
  const Table& table = unit_.table;
  return table.meter.priced() - priced_before_ > table.tuning->script_command_work ||
         (table.collection_limit != 0 && footprint_.bytes() > 3 * table.collection_limit) || has_run_too_long();
}

bool OldScriptHost::has_run_too_long() const {
  if (unit_.rules().scripts_use_unit_budget) return ScriptHost::has_run_too_long();
  const Table& table = unit_.table;
  return unit_.rules().unit_budgets && table.meter.work() - work_before_ > table.tuning->script_total_work;
}

const CommandSpec* OldScriptHost::find(Args args, std::string& error) const {
  const std::string_view old = unit_.rules().valkey_scripts ? "" : old_script_error(args, unit_.rules());
  if (old.empty()) return ScriptHost::find(args, error);
  protocol::put_error(error, old);
  return nullptr;
}

std::string_view OldScriptHost::refusal_of(const CommandSpec& spec, Args args) const {
  const std::string_view refusal = ScriptHost::refusal_of(spec, args);
  if (!unit_.rules().valkey_scripts && spec.is(kNoScript)) return kNotFromScript;  // This includes blocking commands.
  if (!refusal.empty() || unit_.table.shard->slots.size() == kSlots) return refusal;
  bool is_served = !spec.is(kAllKeys) && !spec.is(kNamesSlot) && spec.traits.gather != Gather::kCursor;
  if (unit_.rules().valkey_scripts) return is_served || lists_names(spec) ? "" : kNotOnSeveralShards;
  for_each_key(spec, args, [&](std::string_view key) { is_served = is_served && unit_.table.serves(key); });
  // Not CROSSSLOT, which would say that nothing was executed.
  return is_served ? ""
                   : "ERR Script attempted to access a non local key in a cluster node; use hash tags, or a cluster "
                     "with --shards 1";
}

void OldScriptHost::run(const CommandSpec& spec, Args args, std::string& reply) {
  if (spec.traits.gather == Gather::kCursor && unit_.copies == nullptr) return scan_by_position(args, reply);
  if (spec.lists() && !may_list()) return;
  if (unit_.rules().valkey_scripts) return ScriptHost::run(spec, args, reply);
  if (spec.is(kBlockOption) && locate_stream_read(args).timeout_at != 0)
    return protocol::put_error(reply,
                               fmt::format("ERR {} command is not allowed with BLOCK option from scripts", args[0]));
  if (spec.publishes()) return unit_.execute(spec, args, reply);  // This path counts no receivers.
  ScriptHost::run(spec, args, reply);
}

// The shard has all slots, so the cursor is a scan position. Each call is one page, whatever COUNT says.
void OldScriptHost::scan_by_position(Args args, std::string& reply) {
  const std::optional<uint64_t> cursor = parse_cursor(args[1]);
  if (!cursor || *cursor >= kScanPositions) return protocol::put_error(reply, "ERR invalid cursor");
  const CommandSpec& page = *store_commands().find("mneme.page");
  const std::string position = std::to_string(*cursor);
  const std::string end = std::to_string(kSlots);
  const std::string count = std::to_string(kScanPageKeys);
  std::vector<std::string_view> words{page.name, position, "0", end};
  words.insert(words.end(), args.begin() + 2, args.end());
  words.insert(words.end(), {"count", count});
  const size_t begin = reply.size();
  if (may_list()) list(page, words, reply);
  constexpr std::string_view kLastPage = "*2\r\n_\r\n";
  if (std::string_view(reply).substr(begin).starts_with(kLastPage))
    reply.replace(begin, kLastPage.size(), "*2\r\n$1\r\n0\r\n");
}

}  // namespace mneme::kv
