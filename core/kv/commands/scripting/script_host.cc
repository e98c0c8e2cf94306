#include "core/kv/commands/scripting/script_host.h"

#include "core/base/text.h"
#include "core/kv/commands/databases.h"
#include "core/kv/commands/object.h"
#include "core/kv/costs/work.h"
#include "core/kv/entries/audience.h"
#include "core/kv/executor/idle_write.h"
#include "core/kv/rows/scan_options.h"
#include "core/shard/users.h"

namespace mneme::kv {

using namespace protocol;

namespace {

// Commands of connections, which a shard cannot execute.
constexpr std::string_view kOfConnections[] = {
    "auth",     "client",     "cluster",  "command",    "config",     "discard",      "exec",
    "function", "hello",      "info",     "multi",      "psubscribe", "pubsub",       "punsubscribe",
    "quit",     "reset",      "role",     "ssubscribe", "subscribe",  "sunsubscribe", "unsubscribe",
    "unwatch",  "wait",       "watch",    "acl",        "latency",    "slowlog",      "bgrewriteaof",
    "bgsave",   "commandlog", "lastsave", "monitor",    "save",       "sentinel",     "waitaof"};
constexpr std::string_view kAbsentCommands[] = {"module"};
constexpr std::string_view kOfNode[] = {"asking", "cluster", "command",  "commandlog", "lastsave", "lolwut",
                                        "memory", "pubsub",  "readonly", "readwrite",  "slowlog"};

bool names_any(std::string_view word, std::span<const std::string_view> names) {
  return std::ranges::any_of(names, [&](std::string_view name) { return equals_ignoring_case(word, name); });
}

void time_in_script(Args /*args*/, RunningUnit& unit, std::string& out) {
  const int64_t us = unit.script_time_us() + unit.table.wall_minus_log_ms() * 1000;
  put_array(out, 2);
  put_bulk(out, std::to_string(us / 1'000'000));
  put_bulk(out, std::to_string(us % 1'000'000));
}

void select_in_script(Args args, RunningUnit& unit, std::string& out) {
  const std::optional<uint8_t> database = parse_database(args[1], out, unit.table.databases);
  if (!database) return;
  unit.table.database = *database;
  put_ok(out);
}

void echo_in_script(Args args, RunningUnit& /*unit*/, std::string& out) {
  if (args.size() == 1)
    put_simple(out, "PONG");
  else
    put_bulk(out, args[1]);
}

// All replicas must give the same reply, so it has only constants and the script's time.
void info_in_script(Args args, RunningUnit& unit, std::string& out) {
  const auto wants = [&](std::string_view section) {
    return args.size() == 1 || std::ranges::any_of(args.subspan(1), [&](std::string_view word) {
             return std::ranges::any_of(std::array<std::string_view, 4>{section, "all", "default", "everything"},
                                        [&](std::string_view name) { return equals_ignoring_case(word, name); });
           });
  };
  std::string text;
  const auto add = [&](std::string_view section) { (text += text.empty() ? "" : "\r\n") += section; };
  if (wants("server"))
    add(fmt::format("# Server\r\nredis_version:7.2.4\r\nserver_name:mneme\r\narch_bits:64\r\nserver_time_usec:{}\r\n",
                    unit.script_time_us() + unit.table.wall_minus_log_ms() * 1000));
  if (wants("persistence")) add("# Persistence\r\nloading:0\r\n");
  if (wants("replication")) add("# Replication\r\nrole:master\r\n");
  put_verbatim(out, "txt", text);
}

// WAIT and WAITAOF reply with 0, because no replica has the effects of a script before it has ended.
void wait_in_script(Args args, RunningUnit& /*unit*/, std::string& out) {
  out += args.size() == 3 ? ":0\r\n" : "*2\r\n:0\r\n:0\r\n";
}

void publish_in_script(Args args, bool is_sharded, RunningUnit& unit, std::string& out) {
  unit.publish({std::string(args[1]), std::string(args[2]), is_sharded});
  uint64_t work = 0;
  put_integer(out, static_cast<int64_t>(receivers_in(unit.audience, args[1], is_sharded, work)));
  unit.table.meter.spend(work);
}

// Judges by the reply of a command that ran on a full disk: a write that removes data returns the elements that it has
// removed, or their number.
bool has_removed_data(const CommandSpec& spec, std::string_view reply) {
  constexpr std::string_view kNothing[] = {"-", "+", "_", ":0", "$-1", "*-1", "*0", "~0"};
  return spec.is(kWrite) && !spec.is(kMayExpire) &&
         std::ranges::none_of(kNothing, [&](std::string_view start) { return reply.starts_with(start); });
}

// The commands of connections that scripts have too, with a row for each arity.
constexpr CommandSpec kAlsoInScripts[] = {
    {"echo", 2, kFast, 0, 0, 0, "connection", "", "", echo_in_script},
    {"ping", 1, kFast, 0, 0, 0, "connection", "", "", echo_in_script},
    {"ping", 2, kFast, 0, 0, 0, "connection", "", "", echo_in_script},
    {"select", 2, kFast, 0, 0, 0, "connection", "", "", select_in_script, {.find_databases = acl::database_at<1>}},
    {"time", 1, kFast, 0, 0, 0, "server", "", "", time_in_script},
    {"wait", 3, kVersion4, 0, 0, 0, "generic", "", "", wait_in_script},
    {"waitaof", 4, kVersion4, 0, 0, 0, "generic", "", "", wait_in_script},
    {"info", -1, kDangerous, 0, 0, 0, "server", "", "", info_in_script},
};

// On nodes without a budget, an endless script must still end before their memory does.
uint64_t budget_of_script(const Meter& meter) {
  constexpr uint64_t kAssumedBytes = 1024 * limits::kMiB;
  return meter.allowed().bytes != Meter::kNoLimit ? meter.allowed().bytes : kAssumedBytes;
}

}  // namespace

const ScriptHost::Vocabulary ScriptHost::kNewestVocabulary{kAlsoInScripts, kOfConnections, kAbsentCommands, kOfNode};

// The heap gets a quarter of the unit's budget, because the reply of a command and the result lie outside the heap.
script::RunLimits ScriptHost::limits_in(const RunningUnit& unit) {
  const size_t share = std::min<size_t>(budget_of_script(unit.table.meter) / 4, unit.table.tuning->script_heap_bytes);
  const size_t heap = std::max(share, script::kHeapBytes);
  return {heap, std::min(heap / 2, limits::kMaxScriptReplyBytes), /*renews_work=*/true, /*host_prices_arguments=*/true};
}

ScriptHost::ScriptHost(RunningUnit& unit, bool may_write, script::RunLimits limits)
    : allowed(limits),
      unit_(unit),
      work_before_(unit.table.meter.work()),
      may_write_(may_write),
      may_add_(!unit.is_on_full_disk) {
  unit.table.footprint = &footprint_;
  if (allowed.result_bytes > script::kMaxResultBytes) unit.table.script_reply_bytes = allowed.result_bytes;
  // On a coordinator's private copies of the keys, each further attempt costs round trips.
  if (unit.table.is_private) calls_after_miss_ = 256;
  // Unreadable permissions allow nothing.
  if (!unit.permissions.empty()) permissions_ = acl::Permissions::parse(unit.permissions).value_or(acl::Permissions());
}

bool ScriptHost::has_run_too_long() const { return unit_.table.meter.work() - work_before_ > allowed_work(); }

// The unit's budget bounds a script with much data. This bound ends an endless loop sooner.
uint64_t ScriptHost::allowed_work() const {
  constexpr uint64_t kWorkForByte = 1024;
  const Table& table = unit_.table;
  constexpr uint64_t kWorkForBudgetByte = 12;  // The same rate as in core/replica/unit_budget.h.
  const uint64_t for_data =
      std::min(kWorkForByte * max_data_bytes_, kWorkForBudgetByte * budget_of_script(table.meter));
  return table.tuning->script_total_work + for_data;
}

std::string ScriptHost::error_of_overrun() const {
  return fmt::format(
      "ERR script exceeded its budget of {} units of work, and had no effect; look for an endless loop, "
      "or do less in one call",
      allowed_work());
}

bool ScriptHost::spend(uint64_t lua_work) {
  unit_.table.meter.spend_unpriced(kWorkOfLuaUnit * lua_work);
  unit_.table.meter.check();
  return !has_run_too_long();
}

bool ScriptHost::call(Args args, std::string& reply) {
  const size_t begin = reply.size();
  unit_.table.pick = mix(unit_.table.pick + 1);
  execute(args, reply);
  if (reply.size() == begin) return false;
  // The command has built a long reply and discarded it.
  if (std::string_view(reply).substr(begin + 1).starts_with(kReplyTooLong)) {
    unit_.table.meter.spend(0, 2 * unit_.table.tuning->reply_bytes);
    unit_.effects.exceeded_limit =
        fmt::format("{} in a script: the limit is {} bytes, and grows with --max-memory up to {}", kReplyTooLong,
                    unit_.table.max_reply_bytes(), limits::kMaxScriptReplyBytes);
  }
  max_data_bytes_ = std::max({max_data_bytes_, unit_.table.meter.written(), reply.size() - begin});
  if (is_over_budget()) return false;
  calls_after_miss_ = unit_.must_wait() ? calls_after_miss_ - 1 : calls_after_miss_ + 1;
  return calls_after_miss_ > 0 && (unit_.copies == nullptr || !unit_.copies->has_missed_enough());
}

bool ScriptHost::meets_blocker(const CommandSpec& spec, Args args) {
  const Table& table = unit_.table;
  const auto serves = [&](std::string_view key) { return table.serves(key); };
  if (unit_.may_cross_shards() && (concerns_all_keys(spec) || !has_all_keys(spec, args, serves)))
    unit_.blocker = {Refusal::kNeedsOtherShards};
  else if (!table.commits.locks.is_idle())
    unit_.blocker = lock_before(table, spec, args);
  return static_cast<bool>(unit_.blocker);
}

// Without a reply the script is abandoned, which pcall cannot catch.
void ScriptHost::read_outside_log(const CommandSpec& spec, Args args, std::string& reply) {
  const size_t begin = reply.size();
  const bool may_only_read = reads_named_keys(spec) || (may_write_ && may_add_ && may_be_idle(spec, args));
  if (may_only_read && !spec.is(kNoScript) && !shows_use(spec) && !denial_of(spec, args) &&
      unit_.reader->read(spec, args, unit_.table.database, reply))
    return unit_.effects.script_calls.add(spec, args, unit_.table.database, unit_.shows_script_calls);
  reply.resize(begin);
  unit_.blocker = {Refusal::kDeferred};
}

// Appends no reply if a listing must be made first, if the command meets a lock or needs other shards, or if the disk
// is full.
void ScriptHost::execute(Args args, std::string& reply) {
  const size_t begin = reply.size();
  const CommandSpec* spec = find(args, reply);
  if (spec == nullptr && names_any(args[0], vocabulary_.of_node)) {
    reply.resize(begin);
    return ask_node(args, reply);
  }
  if (spec == nullptr) return;
  if (reads && !denial_of(*spec, args)) reads->note(*spec, args);
  if (unit_.reader != nullptr) return read_outside_log(*spec, args, reply);
  if (const std::string_view refusal = refusal_of(*spec, args); !refusal.empty()) return put_error(reply, refusal);
  if (const auto denial = denial_of(*spec, args)) return put_error(reply, acl::error_for_script(*denial));
  if (meets_blocker(*spec, args)) return;
  lacks_room_ = !may_add_ && spec->is(kDenyOom) && !spec->is(kDrains);
  if (lacks_room_) return;
  unit_.effects.script_calls.add(*spec, args, unit_.table.database, unit_.shows_script_calls);
  run(*spec, args, reply);
}

void ScriptHost::ask_node(Args args, std::string& reply) {
  if (unit_.copies != nullptr) return unit_.copies->ask_node(args, reply);
  unit_.blocker = {Refusal::kNeedsOtherShards};
}

void ScriptHost::run(const CommandSpec& spec, Args args, std::string& reply) {
  if (spec.traits.gather == Gather::kCursor) return scan(spec, args, reply);
  if (spec.lists()) return list(spec, args, reply);
  if (spec.publishes()) return publish_in_script(args, spec.publishes_sharded(), unit_, reply);
  const size_t begin = reply.size();
  unit_.execute(spec, args, reply);
  may_add_ = may_add_ || has_removed_data(spec, std::string_view(reply).substr(begin));
}

const CommandSpec* ScriptHost::find(Args args, std::string& error) const {
  const auto refuse = [&](std::string_view text) {
    put_error(error, text);
    return nullptr;
  };
  std::string why;
  if (const CommandSpec* spec = store_commands().check(args, why, Sender::kClient, vocabulary_.bounds)) return spec;
  const CommandFlaw flaw = store_commands().flaw_of(args, vocabulary_.bounds);
  bool has_wrong_arity = flaw == CommandFlaw::kWrongArity;
  for (const CommandSpec& row : vocabulary_.own_rows) {
    if (!equals_ignoring_case(args[0], row.name)) continue;
    if (row.arity < 0 || row.arity == std::ssize(args)) return &row;
    has_wrong_arity = true;
  }
  if (names_any(args[0], vocabulary_.of_connections) || names_any(args[0], vocabulary_.absent))
    return refuse(kNotFromScript);
  if (has_wrong_arity) return refuse(vocabulary_.wrong_arity);
  if (flaw == CommandFlaw::kUnknownName) return refuse(vocabulary_.unknown);
  error += why;
  return nullptr;
}

std::optional<acl::Denial> ScriptHost::denial_of(const CommandSpec& spec, Args args) {
  if (!permissions_) return std::nullopt;
  uint64_t work = unit_.permissions.size();
  std::optional<acl::Denial> denial = permissions_->check(spec, args, unit_.table.database, &work);
  unit_.table.meter.spend(work);
  return denial;
}

ScriptHost::Permission ScriptHost::check(Args args) {
  std::string ignored;
  const CommandSpec* spec = find(args, ignored);
  if (spec == nullptr && !names_any(args[0], vocabulary_.of_connections)) return Permission::kInvalidCommand;
  // A shard does not have the rows of connections, so it cannot tell which rules match them.
  const bool is_granted = spec != nullptr ? !denial_of(*spec, args) : !permissions_;
  if (is_over_budget()) return Permission::kAbandon;
  return is_granted ? Permission::kGranted : Permission::kDenied;
}

std::string_view ScriptHost::refusal_of(const CommandSpec& spec, Args /*args*/) const {
  const bool makes_one_attempt = spec.is(kBlocking);
  if ((spec.is(kNoScript) && !makes_one_attempt) || spec.is(kMeta) || spec.is(kLocal)) return kNotFromScript;
  if (shows_use(spec) && unit_.rules().access_of_keys)
    return "ERR This command is not allowed from script, because replicas differ in what they know of a key's uses; "
           "send it from the client";
  if (!may_write_ && spec.is(kWrite)) return "ERR Write commands are not allowed from read-only scripts.";
  return {};
}

void ScriptHost::list(const CommandSpec& spec, Args args, std::string& reply) {
  const size_t begin = reply.size();
  unit_.execute(spec, args, reply);
  unit_.table.meter.spend(work_of_keeping(reply.size() - begin));
}

// A shard bounds the keys of one page, so a large COUNT takes several. A small COUNT is only a hint.
void ScriptHost::scan(const CommandSpec& spec, Args args, std::string& reply) {
  ScanOptions options;
  if (const auto wrong = parse_scan_options(args.subspan(2), options)) return put_error(reply, *wrong);
  std::string cursor(args[1]);
  std::string keys;
  size_t count = 0;
  for (int64_t left = std::max(options.count, kScanPageKeys); left > 0; left -= kScanPageKeys) {
    const std::string page_keys = std::to_string(std::min(left, kScanPageKeys));
    std::vector<std::string_view> words(args.begin(), args.end());
    words[1] = cursor;
    words.insert(words.end(), {"count", page_keys});
    std::string page;
    list(spec, words, page);
    const std::optional<ScanReply> parsed = ScanReply::parse(page);
    if (!parsed) {  // an error, or nothing because the unit must wait
      reply += page;
      return;
    }
    keys += parsed->keys;
    count += parsed->count;
    cursor = parsed->cursor;
    if (cursor == "0") break;
  }
  ScanReply{cursor, count, keys}.put(reply);
}

}  // namespace mneme::kv
