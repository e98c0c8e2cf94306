#include "sim/store/clients/workloads/same_results.h"

#include "core/store/probes.h"
#include "sim/store/clients/workloads/shortcuts.h"

namespace mneme::sim {

namespace {

Words with_keys_over_slots(Words words) {
  words.insert(words.end(), std::begin(kKeysOverSlots), std::end(kKeysOverSlots));
  return words;
}

// An upper bound of the difference between the wall clocks of the keys' shards.
Result<int64_t> clock_spread_ms(const ClientStep& client_step, Caller& caller) {
  constexpr const char* kWallClockLua =
      "redis.call('SET', KEYS[1], 0, 'PX', 9000) local at = redis.call('PEXPIRETIME', KEYS[1]) "
      "redis.call('PERSIST', KEYS[1]) return at";
  int64_t least = INT64_MAX;
  int64_t max_ms = INT64_MIN;
  for (const char* key : kKeysOverSlots) {
    const int64_t sent_ms = client_step.world.now() / kMillisecond;
    const int64_t ms = TRY(caller.call({"EVAL", kWallClockLua, "1", key})).integer;
    max_ms = std::max(max_ms, ms - sent_ms);
    least = std::min(least, ms - client_step.world.now() / kMillisecond);
  }
  return max_ms - least;
}

// The script learns each name from the key before, so it locks the keys one after the other.
Result<void> check_expiries(Caller& caller) {
  constexpr const char* kExpireLua =
      "for _, key in ipairs(ARGV) do if redis.call('PEXPIRE', key, 600000) == 0 then return 0 end end "
      "return redis.call('PEXPIRETIME', ARGV[1])";
  Words script{"EVAL", kExpireLua, "1", kKeysOverSlots[0]};
  for (int step = 0; step < 16; ++step)  // so that the other shards join much later than the first
    TRY(caller.call({"SET", script.emplace_back(fmt::format("{}step{}", kKeysOverSlots[0], step)), "0"}));
  const int64_t at = TRY(caller.call(with_keys_over_slots(script))).integer;
  for (const char* key : kKeysOverSlots) {
    const int64_t own = TRY(caller.call({"PEXPIRETIME", key})).integer;
    TRY(demand(own == at, "a script has set {} to expire at {}, but it expires at {}", key, at, own));
  }
  return {};
}

Result<void> check_script_times(ClientStep& client_step, Caller& first, Caller& second) {
  constexpr const char* kStampLua =
      "local time = redis.call('TIME') local now = time[1] * 1e6 + time[2] "
      "for _, key in ipairs(ARGV) do local stored = redis.call('GETSET', key, string.format('%.0f', now)) "
      "if not stored then return end "
      "if tonumber(stored) > now then return redis.error_reply('ERR TIME is before a stored time') end end";
  for (int rounds = 0; rounds < 4; ++rounds) {
    const char* key = kKeysOverSlots[client_step.draw(std::size(kKeysOverSlots))];
    const Words within_shard{"EVAL", fmt::format("{} -- within a shard", kStampLua), "1", key, key};
    TRY(first.send({with_keys_over_slots({"EVAL", kStampLua, "1", kKeysOverSlots[0]})}));
    for (int calls = 0; calls < 3; ++calls) TRY(second.call(within_shard));
    TRY(first.receive("EVAL", {}));
  }
  return {};
}

// Times hold across shards only while the wall clocks of their leaders agree.
Result<void> check_times(ClientStep& client_step, Caller& first, Caller& second) {
  const auto elections = [&] { return client_step.world.trace().times_reached(Probe::election_won); };
  const auto before = elections();
  for (const int64_t agreeing_ms : {18, 400}) {
    if (TRY(clock_spread_ms(client_step, first)) > agreeing_ms) continue;
    Result<void> verdict = agreeing_ms < 400 ? check_expiries(first) : check_script_times(client_step, first, second);
    if (!is_corrupt(verdict))
      TRY(std::move(verdict));
    else
      return elections() == before ? verdict : not_yet("a leader has changed");
  }
  return {};
}

// The key begins absent, so its first event must be that of the transaction.
Result<void> check_events(ClientStep& client_step, Workload::Machines machines, Caller& first, Caller& second) {
  const auto elections = client_step.world.trace().times_reached(Probe::election_won);
  Caller listener = TRY(client_step.connect_to_one_of(machines));
  TRY(listener.call({"CONFIG", "SET", "notify-keyspace-events", "KA"}));
  TRY(listener.call({"PSUBSCRIBE", "__keyspace@*event"}));
  for (const char* tag : kKeysOverSlots) {
    const std::string key = fmt::format("{}event", tag);
    TRY(first.send({Words{"MSET", key, "1", "{b}", "0", "{a}", "0"}}));
    for (int calls = 0; calls < 4 && TRY(second.call({"DEL", key})).integer == 0;) ++calls;
    TRY(first.receive("MSET", {}));
  }
  sleep_for(client_step.env, 200ms);
  std::map<std::string, std::string> events;
  for (const protocol::Reply& message : TRY(take_messages(listener)))
    events[message.elements.at(2).text] += message.elements.at(3).text + " ";
  const bool has_new_leader = client_step.world.trace().times_reached(Probe::election_won) != elections;
  for (const auto& [channel, names] : events)
    TRY(demand(has_new_leader || names != "del set ", "{} gets `del` before `set`", channel));
  return {};
}

// The scripts share a commit, and the messages between them take no part in it.
Result<void> check_message_order(ClientStep& client_step, Workload::Machines machines, Caller& caller) {
  constexpr const char* kPublishLua = "redis.call('DEL', unpack(KEYS)) redis.call('PUBLISH', 'order', ARGV[1])";
  Caller listener = TRY(client_step.connect_to_one_of(machines));
  TRY(listener.call({"SUBSCRIBE", "order"}));
  const auto script = [&](const char* text) { return Words{"EVAL", kPublishLua, "2", "{a}", "{b}", text}; };
  const std::vector<Words> pipeline{script("1"), {"PUBLISH", "order", "2"}, script("3")};
  TRY(caller.send(pipeline));
  for (const Words& command : pipeline) TRY(caller.receive(command[0], {}));
  std::string texts;
  for (const protocol::Reply& message : TRY(take_messages(listener))) texts += message.elements.at(2).text;
  return demand(std::ranges::is_sorted(texts), "the messages of a pipeline arrive in the order {}", texts);
}

Result<void> check_swaps(ClientStep& client_step, Caller& first, Caller& second) {
  TRY(first.call({"SELECT", "7"}));
  TRY(second.call({"SELECT", "7"}));
  for (const char* key : kKeysOverSlots) TRY(first.call({"SET", key, "1"}));
  TRY(race(first, {"SWAPDB", "7", "8"}, second,
           client_step.draw(2) == 0 ? Words{"FLUSHDB"} : Words{"SWAPDB", "8", "10"}));
  for (const char* database : {"7", "8", "10"}) {
    TRY(first.call({"SELECT", database}));
    const int64_t keys = TRY(first.call(with_keys_over_slots({"EXISTS"}))).integer;
    TRY(demand(keys % std::ssize(kKeysOverSlots) == 0, "SWAPDB has left {} of 4 keys in database {}", keys, database));
  }
  const protocol::Reply replies = TRY(first.transact({Words{"FLUSHDB"}, Words{"RANDOMKEY"}}));
  return demand(!is_null(replies) && is_null(replies.elements[1]), "FLUSHDB in a transaction has left a key");
}

Result<uint64_t> fetched_bytes(Caller& caller) {
  TRY(caller.call({"MNEME.STATUS"}));
  std::string_view status = caller.last_reply();
  take_until(status, "\"fetched_bytes\":");
  return leading_number(status);
}

// A command costs what it touches, and a script is not cut off while it calls commands.
Result<void> check_costs(const Tuning& tuning, Caller& caller) {
  const std::string payload(std::max(4 * tuning.page_bytes, 8 * limits::kKiB), 'p');
  TRY(caller.call(with_keys_over_slots({"DEL"})));
  for (const char* key : kKeysOverSlots) TRY(caller.call({"HSET", key, "payload", payload, "priority", "1"}));
  const uint64_t before = TRY(fetched_bytes(caller));
  constexpr const char* kSumLua =
      "local sum = 0 for _, key in ipairs(KEYS) do sum = sum + (redis.call('HGET', key, 'priority') or 0) end "
      "return redis.call('INFO'):find('redis_version') and sum";
  const int64_t sum = TRY(caller.call(with_keys_over_slots({"EVAL", kSumLua, "4"}))).integer;
  const uint64_t fetched = TRY(fetched_bytes(caller)) - before;
  TRY(demand(sum == 4 && fetched < payload.size(), "a script finds {} of 4 short fields, and fetches {} bytes", sum,
             fetched));
  TRY(caller.call(with_keys_over_slots({"DEL"})));
  if (tuning.script_work > kRealTuning.script_work / 16 || tuning.script_total_work < kRealTuning.script_total_work)
    return {};
  return error_of(caller.call({"EVAL", "for i = 1, 3 do for j = 1, tonumber(ARGV[1]) do end redis.call('PING') end",
                               "0", std::to_string(tuning.script_work * 2 / 5)}));
}

// The script takes a round for each key of its own chain. WATCH keeps it out of shared commits.
Result<void> queue_slow_unit(Caller& caller) {
  constexpr const char* kFollowChainLua =
      "redis.call('INCR', KEYS[1]) local key = KEYS[2] while key do key = redis.call('GET', key) end return 0";
  TRY(caller.call({"SELECT", kRivalsDatabase}));
  constexpr int kLinks = 12;
  const auto link = [&](int nth) { return fmt::format("{{a}}link{}.{}", caller.id(), nth); };
  Words chain{"MSET"};
  for (int nth = 0; nth < kLinks; ++nth) chain.insert(chain.end(), {link(nth), link(nth + 1)});
  TRY(caller.call(chain));
  TRY(caller.call({"WATCH", "{a}unchanged"}));
  return caller.queue({{"EVAL", kFollowChainLua, "2", "{b}line", link(0)}});
}

}  // namespace

Result<void> race(Caller& first, const Words& of_first, Caller& second, const Words& of_second,
                  std::optional<std::string_view> error) {
  TRY(first.send({of_first}));
  TRY(second.send({of_second}));
  TRY(first.receive(of_first[0], {}));
  return error_of(second.receive(of_second[0], {.error = error}));
}

Result<void> demand_same_results(ClientStep& client_step, Workload::Machines machines, const Tuning& of_nodes) {
  Caller first = TRY(client_step.connect_to_one_of(machines));
  Caller second = TRY(client_step.connect_to_one_of(machines));
  for (Caller* caller : {&first, &second}) TRY(caller->call({"SELECT", kRivalsDatabase}));
  TRY(check_times(client_step, first, second));
  TRY(check_shortcuts(client_step, machines, first, second));
  TRY(check_costs(of_nodes, first));
  TRY(check_events(client_step, machines, first, second));
  TRY(check_message_order(client_step, machines, first));
  TRY(check_swaps(client_step, first, second));
  return of_nodes.attracting_writes == 1 ? check_leaders_settle(client_step, first) : Result<void>();
}

Result<void> demand_patience(ClientStep& client_step, uint32_t machine, Duration request_timeout) {
  constexpr int64_t kMaxClients = 32;
  Caller first = TRY(client_step.connect(machine));
  TRY(queue_slow_unit(first));
  const auto begun = client_step.env.clock.now();
  // On a slow disk, its rounds take longer than one timeout, and the node grants overtime.
  TRY(first.call({"EXEC"}, {.wait = 12 * request_timeout}));
  const int64_t clients = 2 * request_timeout / (client_step.env.clock.now() - begun + 1us);
  if (clients > kMaxClients) return {};
  const auto elections = client_step.world.trace().times_reached(Probe::election_won);
  std::vector<Caller> line;
  while (std::ssize(line) < clients) {
    line.push_back(TRY(client_step.connect(machine)));
    TRY(queue_slow_unit(line.back()));
  }
  for (Caller& caller : line) TRY(caller.send({Words{"EXEC"}}));
  for (Caller& caller : line) {
    const Result<protocol::Reply> reply = caller.receive("EXEC", {.wait = 4 * request_timeout});
    if (client_step.world.trace().times_reached(Probe::election_won) != elections) return {};
    TRY(demand(!caller.last_reply().starts_with("-CLUSTERDOWN"), "of {} clients that wait for one key, one gets {}",
               clients, in_one_line(caller.last_reply())));
    TRY(error_of(reply));
  }
  return {};
}

}  // namespace mneme::sim
