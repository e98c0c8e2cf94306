#include "sim/store/audit/limit_audit.h"

#include <fmt/format.h>

#include "core/base/limits.h"
#include "core/replica/replica.h"
#include "sim/store/audit/service/odd_servers.h"
#include "sim/store/audit/small_node/small_node.h"
#include "sim/store/audit/small_node/trials.h"
#include "sim/world/network.h"

namespace mneme::sim {

Result<void> KvLimitAudit::run(bool white_box) {
  // The longest command takes many round trips if the send window is small.
  client::Options options{.timeout = 60s, .silence = 60s};
  for (const uint32_t n : cluster_.serving()) options.seeds.push_back(nodes_.address(n));
  if (options.seeds.empty()) return {};
  TRY(client::with_client(env_, std::move(options), [&](client::Client& client) {
    return options_[KvOption::memory] != 0 ? check_memory(client, white_box) : check_sizes(client);
  }));
  if (white_box) TRY(player_.repeat([this] { return check_planned_splits(); }));
  TRY(check_connections());
  const env::Address own{world_.machine(env_.scheduler.current().actor()).name(), nodes_.address(1).port};
  TRY(audit_odd_servers(env_, own.host, player_));
  TRY(audit_small_node(env_, own, cluster_.tuning(), player_));
  world_.trace().set_aside(true);
  Result<void> tried = run_command_trials(env_, own, cluster_.tuning(), player_);
  world_.trace().set_aside(false);
  return tried;
}

// Sends the command until it has a reply, which must begin with `reply`.
Result<void> KvLimitAudit::expect(client::Client& client, std::string_view what, std::vector<std::string_view> command,
                                  std::string_view reply) {
  return player_.repeat([&]() -> Result<void> {
    const client::Answer answer = client.call(command);
    if (answer.outcome != client::Outcome::kDone)
      return fail(ErrorCode::kUnavailable, fmt::format("{} gets no reply: {}", what, answer.why));
    if (answer.raw.starts_with(reply)) return {};
    return fail(ErrorCode::kCorrupt,
                fmt::format("{} gets {:.80} instead of {}", what, answer.raw.substr(0, answer.raw.find('\r')), reply));
  });
}

Result<void> KvLimitAudit::check_sizes(client::Client& client) {
  std::string key(limits::kMaxKeyBytes, '{');
  TRY(expect(client, "the longest key", {"EXISTS", key}, ":0"));
  key += '{';
  TRY(expect(client, "a key that is too long", {"EXISTS", key}, "-ERR key exceeds"));

  std::vector<std::string_view> command(limits::kMaxCommandArgs, "");
  command[0] = "ECHO";
  TRY(expect(client, "a command with the most arguments", command, "-ERR wrong number of arguments"));
  command.push_back("");
  if (client.call(command).outcome == client::Outcome::kNotDone) return {};
  return fail(ErrorCode::kCorrupt, "the client library sends a command with too many arguments");
}

Result<void> KvLimitAudit::check_planned_splits() {
  const uint32_t planner = nodes_.leader_of(shard::kMetaGroup);
  if (options_[KvOption::balance] != 0 || cluster_.serving().size() < 2 || planner == 0) return {};
  RespConnection connection = TRY(RespConnection::open(env_, nodes_.address(planner), 5s));
  const std::string plan = TRY(connection.ask({"MNEME.PLAN"}));
  const auto limit = static_cast<uint64_t>(options_[KvOption::split_above]) * limits::kKiB;
  for (const auto& [group, shard] : oracle_.shape().map().shards()) {
    const shard::Report& report = shard.last_report;
    const bool is_busy = report.writes_per_second > static_cast<uint64_t>(options_[KvOption::split_writes]);
    const bool is_due = (report.bytes > limit || is_busy) && shard.slots.size() > 1 && shard.slots.size() < kSlots;
    // Other operations may go first.
    if (is_due ? plan.starts_with("*0") : plan.contains(fmt::format("split shard {} ", group.value)))
      return fail(ErrorCode::kTimeout,
                  fmt::format("n{} plans {} split of shard {}, which has {} bytes; the limit is {}", planner,
                              is_due ? "no" : "a", group.value, report.bytes, limit));
  }
  return {};
}

Result<void> KvLimitAudit::check_connections() {
  constexpr int kLosses = 4;
  const std::vector<uint32_t> serving = cluster_.serving();
  const uint32_t n = serving[player_.draw(serving.size())];
  for (int loss = 0; loss < kLosses; ++loss) {
    for (const uint32_t peer : serving)
      if (peer != n) world_.network().reset_end(peer, n);
    player_.sleep_for(std::chrono::milliseconds(options_[KvOption::heartbeat]));
  }
  const size_t bound = 3 * (oracle_.shape().map().nodes().size() - 1);  // one in each direction, and an old one
  const Result<void> bounded = player_.repeat([&]() -> Result<void> {
    // A connection that was lost before its first byte looks like an idle client, until TCP's keep-alive ends it.
    const size_t streams = world_.network().open_streams(n) - cluster_.usage(n).value_or(node::Usage()).clients;
    if (streams <= bound) return {};
    return fail(ErrorCode::kTimeout,
                fmt::format("n{} keeps {} connections after its peers have reconnected {} times; the bound is {}", n,
                            streams, kLosses, bound));
  });
  world_.network().reset_half_open();
  return bounded;
}

// A node holds several times as much as its budget, and only a single collection is limited.
Result<void> KvLimitAudit::check_memory(client::Client& client, bool white_box) {
  constexpr size_t kValuesInBudget = 16;
  constexpr size_t kValues = 4 * kValuesInBudget;
  const size_t budget = static_cast<size_t>(options_[KvOption::memory]) * limits::kKiB;
  if (budget > 64 * limits::kKiB) return {};  // too slow to fill
  for (const uint32_t n : cluster_.serving())
    if (session_bytes(n) > budget / 4) return {};  // sessions are not evicted, so writes may be refused
  const std::string value(budget / kValuesInBudget, 'v');
  for (size_t i = 0; i < kValues; ++i)
    TRY(expect(client, "a write beyond the budget", {"SET", fmt::format("{{fill}}{}", i), value}, "+OK"));
  for (size_t i = 0; i < kValues; ++i)
    TRY(expect(client, "a read beyond the budget", {"GET", fmt::format("{{fill}}{}", i)},
               fmt::format("${}\r", value.size())));
  if (!white_box) return {};
  return player_.repeat([&]() -> Result<void> {
    for (const uint32_t n : cluster_.serving())
      for (const auto& replica : oracle_.replicas_on(nodes_.id(n)))
        if (const size_t bytes = replica->machine().table().cache()->heap().bytes(); bytes > budget)
          return fail(ErrorCode::kTimeout,
                      fmt::format("n{} keeps {} bytes of records; its budget is {}", n, bytes, budget));
    return {};
  });
}

size_t KvLimitAudit::session_bytes(uint32_t machine) const {
  size_t bytes = 0;
  for (const auto& replica : oracle_.replicas_on(nodes_.id(machine)))
    bytes += replica->machine().sessions().bytes_used();
  return bytes;
}

}  // namespace mneme::sim
