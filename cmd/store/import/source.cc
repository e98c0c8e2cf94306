#include "cmd/store/import/source.h"

#include <fmt/format.h>

#include <algorithm>

#include "cmd/input/credentials.h"
#include "core/client/outcome.h"
#include "core/client/topology.h"
#include "core/kv/rows/text.h"
#include "core/service/admin/commands.h"
#include "core/store/limits.h"

namespace mneme::cmd::importing {

using protocol::Reply;

namespace {

constexpr std::string_view kKeysPerScan = "1000";
// The source holds all replies of a pipeline in its memory, so a page ends at this size.
constexpr int64_t kFullPageBytes = 4 * limits::kMiB;
constexpr int64_t kGuessedKeyBytes = kFullPageBytes / 64;  // if the source refuses MEMORY USAGE

constexpr const char* kSlotsAreMoving = "the source is moving slots between its nodes";

// True for commands that replicas and operators send, but applications do not.
bool is_administration(std::string_view name) {
  constexpr std::string_view kNames[] = {"bgrewriteaof", "cluster", "config",   "debug",     "failover", "migrate",
                                         "module",       "psync",   "replconf", "replicaof", "slaveof",  "sync"};
  return std::ranges::count(kNames, name.substr(0, name.find('|'))) != 0;
}

// Commands that Mneme lacks count as writes. Returns nullopt if the server shows no statistics.
std::optional<int64_t> count_write_calls(Connection& server) {
  const auto calls = count_calls(server);
  if (!calls || calls->empty()) return std::nullopt;
  uint64_t sum = 0;
  for (const auto& [name, count] : *calls)
    if (const kv::CommandSpec* spec = node::commands().find(name); spec == nullptr || spec->is(kv::kWrite))
      sum += static_cast<uint64_t>(count);
  return static_cast<int64_t>(sum);
}

Master describe_master(Connection& server, const env::Address& address, InfoFields info) {
  Master master{.address = address,
                .keys = {{0, 0}},
                .changes = parse_integer(info["rdb_changes_since_last_save"]),
                .run_id = info["run_id"],
                .write_calls = count_write_calls(server),
                .last_reset = info["run_id"] + " " + info["rdb_last_save_time"] + " " + info["rdb_saves"],
                .function_libraries = parse_integer(info["number_of_libraries"]).value_or(0),
                .is_stale_replica = info["master_link_status"] == "down"};
  if (info["maxmemory"] != "0" && info["maxmemory_policy"] != "noeviction")
    master.eviction_policy = info["maxmemory_policy"];
  for (const auto& [name, value] : info) {  // db3:keys=12,expires=0
    if (!name.starts_with("db") || !value.starts_with("keys=")) continue;
    if (const std::optional<int64_t> database = parse_integer(name.substr(2)))
      master.keys[*database] = parse_integer(value.substr(0, value.find(',')).substr(5)).value_or(0);
  }
  return master;
}

}  // namespace

Result<std::map<std::string, int64_t>> count_calls(Connection& server) {
  constexpr std::string_view kPrefix = "cmdstat_";
  std::map<std::string, int64_t> calls;
  for (const auto& [field, value] : TRY(info_of(server, "commandstats"))) {
    if (!field.starts_with(kPrefix)) continue;  // cmdstat_client|list:calls=2,usec=30
    const std::string name = field.substr(kPrefix.size());
    const std::string first = value.substr(0, value.find(','));
    const int64_t count = parse_integer(first.substr(first.find('=') + 1)).value_or(0);
    if (count > 0 && !is_administration(name)) calls[name] = count;
  }
  return calls;
}

Result<std::vector<std::span<const Reply>>> paginate(Connection& server, std::span<const Reply> names) {
  Commands commands;
  for (const Reply& name : names) commands.add({"MEMORY", "USAGE", name.text});
  const std::vector<Reply> sizes = TRY(server.exchange(commands));
  std::vector<std::span<const Reply>> pages;
  for (size_t begin = 0, end = 0; begin < names.size(); begin = end) {
    for (int64_t bytes = 0; end < names.size() && bytes < kFullPageBytes; ++end)
      bytes += is_error(sizes[end]) ? kGuessedKeyBytes : std::clamp<int64_t>(sizes[end].integer, 0, kFullPageBytes);
    pages.push_back(names.subspan(begin, end - begin));
  }
  return pages;
}

Result<Dump> dump_keys(Connection& server, std::span<const Reply> names) {
  constexpr int64_t kNoSuchKey = -2;
  Commands commands;
  commands.add({"INFO", "replication"});
  for (const Reply& name : names) {
    commands.add({"DUMP", name.text});
    commands.add({"PTTL", name.text});
  }
  commands.add({"INFO", "replication"});
  Spools spools;
  std::vector<Reply> replies = TRY(exchange_spooled(server, commands, spools));
  if (const auto error = std::ranges::find_if(replies, is_error); error != replies.end()) {
    const client::Verdict verdict = client::judge_error(error->text);
    if (verdict != client::Verdict::kMoved && verdict != client::Verdict::kAsk) return server.refusal(error->text);
    return fail(ErrorCode::kUnavailable, kSlotsAreMoving);
  }
  std::vector<DumpedKey> keys;
  for (size_t i = 0; i < names.size(); ++i) {
    Reply& payload = replies[2 * i + 1];
    const int64_t ttl_ms = replies[2 * i + 2].integer;
    if (payload.kind == Reply::Kind::kNull || ttl_ms == kNoSuchKey) continue;
    keys.push_back({names[i].text, std::move(payload.text), std::move(spools[2 * i + 1]),
                    ttl_ms >= 0 ? std::optional(ttl_ms) : std::nullopt});
  }
  return Dump{std::move(keys), ServerState::parse(parse_info(replies.front().text)),
              ServerState::parse(parse_info(replies.back().text))};
}

uint64_t Master::all_keys() const {
  uint64_t sum = 0;
  for (const auto& [database, count] : keys) sum += count;
  return sum;
}

bool SourceState::has_same_slots(const SourceState& earlier) const {
  return std::ranges::equal(masters, earlier.masters, [](const Master& a, const Master& b) {
    return a.address == b.address && a.slots == b.slots;
  });
}

std::optional<uint64_t> SourceState::changes_since(const SourceState& earlier) const {
  uint64_t changes = 0;
  for (size_t i = 0; i < masters.size(); ++i) {
    const Master& before = earlier.masters[i];
    const Master& after = masters[i];
    if (before.changes.value_or(-1) >= 0 && after.changes >= before.changes && after.last_reset == before.last_reset)
      changes += *after.changes - *before.changes;
    else if (!before.write_calls || after.write_calls != before.write_calls || after.run_id != before.run_id)
      return std::nullopt;
  }
  return changes;
}

Result<Connection> Source::log_in(const env::Address& address) const {
  Connection server = TRY(Connection::open(dialer_, address));
  if (url_.user.empty() && url_.password.empty()) return server;
  Commands login;
  login.add(client::auth_command(url_.password, url_.user));
  // The reply is not shown, because a server that does not know a command repeats its arguments.
  if (is_error(TRY(server.exchange(login))[0]))
    return fail(ErrorCode::kRefused, env::to_string(address) + " rejects the user and password, or needs none" +
                                         hint_for_rejected(url_.password));
  return server;
}

Result<std::string> Source::dump_libraries(const env::Address& master) const {
  return TRY(TRY(log_in(master)).call({"FUNCTION", "DUMP"})).text;
}

Result<SourceState> Source::survey(std::span<const env::Address> others) const {
  Result<Connection> reached = log_in(url_.address);
  for (const env::Address& other : others)
    if (!reached) reached = log_in(other);
  Connection server = TRY(std::move(reached));
  InfoFields info = TRY(info_of(server));
  if (info.contains("mneme_version"))
    return fail(ErrorCode::kInvalid, "the source is a node of Mneme; copy it with `mneme backup` and `mneme restore`");
  if (info.contains("sentinel_masters"))
    return fail(ErrorCode::kInvalid,
                "the source is a Sentinel; give the URL of its master, which SENTINEL MASTERS shows");
  if (info["loading"] == "1") return fail(ErrorCode::kUnavailable, "the source is still loading its keys");
  if (info["cluster_enabled"] == "1") return survey_cluster(server);
  return SourceState{{describe_master(server, url_.address, std::move(info))}};
}

Result<SourceState> Source::survey_cluster(Connection& any_node) const {
  client::Topology topology;
  TRY(topology.learn(TRY(any_node.call({"CLUSTER", "SLOTS"})), url_.address));
  std::map<env::Address, std::vector<uint16_t>> slots_of;
  for (uint16_t slot = 0; slot < kSlots; ++slot) {
    const env::Address* owner = topology.owner(slot);
    if (owner == nullptr)
      return fail(ErrorCode::kUnavailable, fmt::format("slot {} of the source has no master", slot));
    slots_of[*owner].push_back(slot);
  }
  SourceState state;
  for (auto& [address, slots] : slots_of) {
    Connection server = TRY(log_in(address));
    state.masters.emplace_back(describe_master(server, address, TRY(info_of(server)))).slots = std::move(slots);
    std::ranges::copy(topology.nodes(), std::back_inserter(state.masters.back().peers));
    // A node that receives its first slot has keys, but is not in CLUSTER SLOTS yet. Only the giving node tells.
    if (TRY(server.call({"CLUSTER", "NODES"})).text.contains("->-"))
      return fail(ErrorCode::kUnavailable, kSlotsAreMoving);
  }
  return state;
}

Result<void> Source::scan(const env::Address& master, uint32_t database, const TakePage& take) const {
  Connection server = TRY(log_in(master));
  if (database != 0) TRY(server.call({"SELECT", std::to_string(database)}));
  std::string cursor = "0";
  do {
    const Reply reply = TRY(server.call({"SCAN", cursor, "COUNT", kKeysPerScan}));
    if (reply.elements.size() != 2) return fail(ErrorCode::kRefused, "the source's reply to SCAN has a wrong form");
    cursor = reply.elements[0].text;
    const auto pages = TRY(paginate(server, reply.elements[1].elements));
    for (const std::span<const Reply> names : pages) {
      Dump dump = TRY(dump_keys(server, names));
      TRY(take({database, dialer_.clock.now(), std::move(dump.keys)}));
    }
  } while (cursor != "0");
  return {};
}

}  // namespace mneme::cmd::importing
