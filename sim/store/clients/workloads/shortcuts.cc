#include "sim/store/clients/workloads/shortcuts.h"

#include "core/store/probes.h"
#include "sim/store/clients/workloads/same_results.h"

namespace mneme::sim {

namespace {

constexpr const char* kReadNamedLua = "return redis.call('MGET', KEYS[1], KEYS[2])";
constexpr const char* kReadComputedLua = "return {redis.call('GET', ARGV[1]), redis.call('GET', ARGV[2])}";
constexpr const char* kReadOneLua = "local value = redis.call('GET', ARGV[1]) return {value, value}";
constexpr const char* kMayWriteLua = "pcall(redis.call, ARGV[1], KEYS[1]) return redis.call('GET', KEYS[1])";
constexpr uint64_t kFormsOfRead = 5;

Result<protocol::Reply> read_pair(Caller& reader, uint64_t form, const std::string& a, const std::string& b) {
  // A node tries a script less often outside the log after such an attempt has failed, so each pair has its own script.
  const auto own = [&](const char* source) { return fmt::format("{} -- {}", source, b); };
  switch (form) {
    case 0: return reader.call({"MGET", a, b});
    case 1: return reader.transact({Words{"GET", a}, Words{"GET", b}});
    case 2: return reader.call({"EVAL_RO", own(kReadNamedLua), "2", a, b});
    case 3: return reader.call({"EVAL", own(kReadComputedLua), "1", a, a, b});
    default: return reader.call({"EVAL", own(kReadOneLua), "1", fmt::format("{{{}}}", b), b});
  }
}

Result<void> check_expired_key(const ClientStep& step, Caller& caller) {
  // The leader's next heartbeat would put the time into the log, so the read must come soon after the expiry.
  for (uint64_t round = 0; round < 6; ++round) {
    const uint64_t form = round % 3 == 0 ? 0 : kFormsOfRead - 1;
    const std::string key = fmt::format("brief{}", round);
    for (int calls = 0; calls < 3; ++calls) TRY(read_pair(caller, form, "{b}", key));
    const Instant sent = step.env.clock.now();
    TRY(caller.call({"SET", key, "1", "PX", "20"}));
    TRY(read_pair(caller, form, "{b}", key));
    sleep_for(step.env, 50ms);
    const bool is_seen = !is_null(TRY(read_pair(caller, form, "{b}", key)).elements.back());
    const bool is_quick = step.env.clock.now() < sent + 80ms;  // a follower's time lags by the latency
    TRY(demand(!is_seen || !is_quick, "a read of form {} finds a key after its expiry", form));
  }
  return {};
}

Result<void> check_late_pop(const ClientStep& step, Workload::Machines machines, Caller& waiter, Caller& pusher) {
  TRY(waiter.call({"CLIENT", "SETNAME", "first"}));
  TRY(waiter.send({Words{"BLPOP", "line", "0"}}));
  sleep_for(step.env, 100ms);
  const bool is_blocked = count_blocked(step, machines, "first") > 0;
  TRY(pusher.send({Words{"RPUSH", "line", "1"}, Words{"BLPOP", "line", "0.01"}, Words{"RPUSH", "line", "2"}}));
  for (const char* command : {"RPUSH", "BLPOP", "RPUSH"}) TRY(pusher.receive(command, {}));
  const std::vector<std::string> popped = texts_of(TRY(waiter.receive("BLPOP", {})));
  return demand(!is_blocked || popped == Words{"line", "1"}, "a later pop has taken the element of a blocked client");
}

// At the leader, the pops share an entry with their neighbours. The counter must wait for the second one.
Result<void> check_pops_in_pipeline(ClientStep& step, uint32_t machine) {
  Caller worker = TRY(step.connect(machine));
  Caller pusher = TRY(step.connect(machine));
  for (Caller* caller : {&worker, &pusher}) TRY(caller->call({"SELECT", kRivalsDatabase}));
  const std::string jobs = fmt::format("{{{}:{}}}jobs", step.name(), machine), done = jobs + ":done";
  TRY(worker.call({"DEL", jobs, done}));
  TRY(worker.send({Words{"RPUSH", jobs, "1"}, Words{"BLPOP", jobs, "0"}, Words{"INCR", done}, Words{"BLPOP", jobs, "0"},
                   Words{"INCR", done}, Words{"DEL", done}}));
  for (const char* command : {"RPUSH", "BLPOP", "INCR"}) TRY(worker.receive(command, {}));
  sleep_for(step.env, 50ms);
  const std::string meanwhile = TRY(pusher.call({"GET", done})).text;
  TRY(pusher.call({"RPUSH", jobs, "2"}));
  const std::vector<std::string> popped = texts_of(TRY(worker.receive("BLPOP", {})));
  const int64_t count = TRY(worker.receive("INCR", {})).integer;
  TRY(worker.receive("DEL", {}));
  return demand(meanwhile == "1" && count == 2 && popped == Words{jobs, "2"},
                "a counter behind a blocking pop is '{}' during the wait and {} after it", meanwhile, count);
}

// Only clients of one node share an entry, and only if they happen to send at once.
Result<void> check_shared_entries(ClientStep& step, uint32_t machine) {
  Caller greedy = TRY(step.connect(machine));
  Caller modest = TRY(step.connect(machine));
  for (Caller* caller : {&greedy, &modest}) TRY(caller->call({"SELECT", kRivalsDatabase}));
  for (int round = 0; round < 16; ++round) TRY(race_for_entry(step, greedy, modest));
  return {};
}

}  // namespace

Result<void> race_of_reader(ClientStep& step, Caller& writer, Caller& reader) {
  const std::string a = "one:" + step.name(), b = "other:" + step.name();
  const uint64_t form = step.draw(kFormsOfRead);
  uint64_t least = 0;
  const auto read = [&]() -> Result<void> {
    const std::vector<std::string> values = texts_of(TRY(read_pair(reader, form, a, b)));
    const uint64_t before = std::exchange(least, values.empty() ? 0 : leading_number(values[0]));
    return demand((values.empty() || (values.size() == 2 && values[0] == values[1])) && least >= before,
                  "a read of form {} finds '{}' in two keys that are always equal, and were {} before", form,
                  fmt::join(values, "' and '"), before);
  };
  for (uint64_t value = 1; value <= 3; ++value) {
    TRY(writer.send({Words{"MSET", a, std::to_string(value), b, std::to_string(value)}}));
    for (uint64_t reads = step.draw(3); reads > 0; --reads) TRY(read());
    TRY(writer.receive("MSET", {}));
    least = value;
    TRY(read());
  }
  // These writes take no locks, which would warn a replica that lags.
  for (least = 4; least <= 8; ++least) {
    for (const std::string& key : {a, b}) TRY(writer.call({"SET", key, std::to_string(least)}));
    TRY(read());
  }
  for (const char* command : {"EXISTS", "EXISTS", "DEL"}) {
    const bool is_gone = is_null(TRY(reader.call({"EVAL", kMayWriteLua, "1", a, command})));
    TRY(demand(is_gone == (command[0] == 'D'), "a script that calls {} and GET replies {}", command,
               in_one_line(reader.last_reply())));
  }
  return {};
}

Result<void> race_for_entry(const ClientStep& step, Caller& greedy, Caller& modest) {
  const std::string key = "shared:" + step.name();
  const std::string write = "redis.call('SET', KEYS[1], 1) redis.call('DEL', KEYS[1])";
  const std::string source = fmt::format("{} {}", write, kGreedyLua);
  TRY(greedy.send(std::vector(limits::kMaxScriptOverruns, Words{"EVAL", source, "1", key})));
  TRY(modest.call({"EVAL", write, "1", key}));
  for (size_t left = limits::kMaxScriptOverruns; left > 0; --left) TRY(greedy.receive("EVAL", {.error = ""}));
  return {};
}

Result<void> check_shortcuts(ClientStep& step, Workload::Machines machines, Caller& first, Caller& second) {
  const auto elections = [&] { return step.world.trace().times_reached(Probe::election_won); };
  const auto before = elections();
  Result<void> verdict = check_expired_key(step, first);
  if (verdict) verdict = check_late_pop(step, machines, first, second);
  for (const uint32_t machine : machines)
    if (verdict) verdict = check_pops_in_pipeline(step, machine);
  if (verdict) verdict = check_shared_entries(step, machines.front());
  return is_corrupt(verdict) && elections() != before ? not_yet("a leader has changed") : verdict;
}

Result<void> check_leaders_settle(const ClientStep& step, Caller& writer) {
  constexpr Duration kQuietTime = 6s;
  constexpr uint64_t kMaxPlans = 20;
  const auto plans = [&] { return step.world.trace().times_reached(Probe::leaders_follow_clients); };
  const uint64_t at_first = plans();
  uint64_t seen = at_first;
  for (Instant planned_at = step.env.clock.now(); step.env.clock.now() < planned_at + kQuietTime;
       sleep_for(step.env, 200ms)) {
    TRY(writer.call({"SET", "steady", "1"}));
    if (plans() != seen) {
      seen = plans();
      planned_at = step.env.clock.now();
    }
    TRY(demand(seen - at_first < kMaxPlans, "one client writes steadily, and the leaders still move after {} plans",
               kMaxPlans));
  }
  return {};
}

}  // namespace mneme::sim
