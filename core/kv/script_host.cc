#include "core/kv/script_host.h"

#include "core/base/text.h"
#include "core/kv/commands/databases.h"
#include "core/kv/commands/streams/read_arguments.h"
#include "core/kv/scan_options.h"
#include "core/kv/work.h"

namespace mneme::kv {

using namespace protocol;

namespace {

constexpr std::string_view kNotFromScript = "ERR This Redis command is not allowed from script";
constexpr std::string_view kWrongArityInScript = "ERR Wrong number of args calling Redis command from script";

// Commands of connections. Their replies would differ between replicas, or they have no meaning in a script.
constexpr std::string_view kOfConnections[] = {
    "auth",  "client",     "cluster",   "command",      "config",      "discard",      "exec", "function",
    "hello", "info",       "multi",     "psubscribe",   "pubsub",      "punsubscribe", "quit", "reset",
    "role",  "ssubscribe", "subscribe", "sunsubscribe", "unsubscribe", "unwatch",      "wait", "watch"};

}  // namespace

// All collections that the script uses must be in memory at once. They may take three quarters of it.
bool ScriptHost::is_over_budget() const {
  const Table& table = unit_.table;
  return table.work - work_before_ > limits::kMaxScriptWork ||
         (table.collection_limit != 0 && footprint_.bytes > 3 * table.collection_limit);
}

bool ScriptHost::call(Args args, std::string& reply) {
  const size_t begin = reply.size();
  unit_.table.pick = mix(unit_.table.pick + 1);
  execute(args, reply);
  if (reply.size() == begin) return false;
  // The command has built a long reply and discarded it.
  if (std::string_view(reply).substr(begin + 1).starts_with(kReplyTooLong))
    unit_.table.work += 2 * limits::kMaxReplyBytes;
  if (is_over_budget()) return false;
  calls_after_miss_ = unit_.must_wait() ? calls_after_miss_ - 1 : calls_after_miss_ + 1;
  return calls_after_miss_ > 0;
}

// Appends no reply if a listing must be made first.
void ScriptHost::execute(Args args, std::string& reply) {
  std::string error;
  const CommandSpec* spec = store_commands().check(args, error);
  if (spec == nullptr) {
    if (execute_local(args, reply)) return;
    if (error.starts_with("-ERR unknown")) return put_error(reply, "ERR Unknown Redis command called from script");
    if (error.starts_with("-ERR wrong number")) return put_error(reply, kWrongArityInScript);
    reply += error;
    return;
  }
  if (const std::string_view refusal = refusal_of(*spec, args); !refusal.empty()) return put_error(reply, refusal);
  if (spec->name.starts_with("xread") && locate_stream_read(args).timeout_at != 0)
    return put_error(reply, fmt::format("ERR {} command is not allowed with BLOCK option from scripts", args[0]));
  if (spec->gather == Gather::kCursor) return scan(args, reply);
  if (spec->lists()) return list(*spec, args, reply);
  unit_.execute(*spec, args, reply);
}

bool ScriptHost::execute_local(Args args, std::string& reply) {
  auto is = [&](std::string_view name) { return equals_ignoring_case(args[0], name); };
  Table& table = unit_.table;
  if (is("time") && args.size() == 1) {
    const int64_t ms = table.log_time_ms() + table.wall_minus_log_ms();
    put_array(reply, 2);
    put_bulk(reply, std::to_string(ms / 1000));
    put_bulk(reply, std::to_string(ms % 1000 * 1000));
  } else if (is("select") && args.size() == 2) {
    if (const std::optional<uint8_t> database = parse_database(args[1], reply)) {
      table.database = *database;
      put_ok(reply);
    }
  } else if (is("ping") && args.size() == 1) {
    put_simple(reply, "PONG");
  } else if ((is("ping") || is("echo")) && args.size() == 2) {
    put_bulk(reply, args[1]);
  } else if (is("time") || is("select") || is("ping") || is("echo")) {
    put_error(reply, kWrongArityInScript);
  } else if (std::ranges::any_of(kOfConnections, is)) {
    put_error(reply, kNotFromScript);
  } else {
    return false;
  }
  return true;
}

std::string_view ScriptHost::refusal_of(const CommandSpec& spec, Args args) const {
  if (spec.is(kNoScript) || spec.is(kMeta) || spec.is(kLocal)) return kNotFromScript;
  if (!may_write_ && spec.is(kWrite)) return "ERR Write commands are not allowed from read-only scripts.";
  if (unit_.table.shard->slots.size() == kSlots) return {};
  bool is_served = !spec.is(kAllKeys) && !spec.is(kNamesSlot) && spec.gather != Gather::kCursor;
  for_each_key(spec, args, [&](std::string_view key) { is_served = is_served && unit_.table.serves(key); });
  if (is_served) return {};
  // Not CROSSSLOT, which would say that nothing was executed.
  return "ERR Script attempted to access a non local key in a cluster node; use hash tags, or a cluster with --shards "
         "1";
}

void ScriptHost::list(const CommandSpec& spec, Args args, std::string& reply) {
  if (++listings_ > limits::kMaxScriptListings) return;
  const size_t begin = reply.size();
  unit_.execute(spec, args, reply);
  unit_.table.work += work_of_keeping(reply.size() - begin);
}

// The shard has all slots, so the cursor is a scan position. COUNT is only a hint, and few calls are allowed, so each
// page is large, but still fits into unpack().
void ScriptHost::scan(Args args, std::string& reply) {
  const std::optional<uint64_t> cursor = parse_cursor(args[1]);
  if (!cursor || *cursor >= kScanPositions) return put_error(reply, "ERR invalid cursor");
  const CommandSpec& page = *store_commands().find("mneme.page");
  const std::string position = std::to_string(*cursor);
  const std::string end = std::to_string(kSlots);
  std::vector<std::string_view> words{page.name, position, "0", end};
  words.insert(words.end(), args.begin() + 2, args.end());
  words.insert(words.end(), {"count", "4096"});
  const size_t begin = reply.size();
  list(page, words, reply);
  constexpr std::string_view kLastPage = "*2\r\n_\r\n";
  if (std::string_view(reply).substr(begin).starts_with(kLastPage))
    reply.replace(begin, kLastPage.size(), "*2\r\n$1\r\n0\r\n");
}

}  // namespace mneme::kv
