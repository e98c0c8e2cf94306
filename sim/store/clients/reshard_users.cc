// Clients that are in the middle of something while a reshard switches the layout (property "reshard").
//
// Each use prepares some state, waits for the end of an attempt, and then checks that state. The uses run during the
// faults, where most attempts are interrupted. The healed cluster must then complete a reshard under them, and a node
// must go on confirming the caches of its clients.
#include "core/store/sites.h"
#include "sim/store/clients/parts.h"
#include "sim/store/clients/player.h"
#include "sim/store/clients/workloads/workload.h"

namespace mneme::sim {

namespace {

constexpr const char* kSwitchedDatabase = "13";  // no other client uses these two
constexpr const char* kFlushedDatabase = "12";
constexpr Duration kAttemptPoll = 20ms;

class ReshardUsers final : public RunPart {
 public:
  ReshardUsers(KvFaults& faults, std::function<bool()> must_succeed)
      : RunPart(faults.cluster()), faults_(faults), must_succeed_(std::move(must_succeed)) {}

  void begin() override {
    start("switch", [this](Env& env) { return use_while(env, [] { return true; }); });
  }

  void after_healing() override {
    Machine& machine = *world_.find_machine("switch");
    machine.crash(CrashKind::kKill);
    world_.sleep_for(kMillisecond);  // until its fibers have ended
    is_healed_ = true;
    std::optional<Result<void>> result;
    machine.boot(cluster_.scope(), std::bind_front(&ReshardUsers::examine, this),
                 [&](Result<void> end) { result = std::move(end); });
    while (!result) world_.sleep_for(10 * kMillisecond);
    if (is_corrupt(*result) || must_succeed_()) report_error("reshard", *result);
  }

 private:
  using Use = Result<void> (ReshardUsers::*)(ClientStep&, Caller&);

  ClientStep next_step(Env& env, uint32_t client) {
    const uint32_t nth = ++steps_[client];
    const uint64_t bits = world_.fate().draw(Choice::kClient, client, nth);
    return {env, world_, nodes_, duration_of(KvOption::request_timeout) + 2s, client, nth, bits};
  }

  // Placement rules cover these keys, so a reshard may change their slots.
  static std::string key_of(const ClientStep& client_step, uint64_t nth) {
    return fmt::format("u{}:{}", client_step.client, nth);
  }

  Result<Caller> connect(ClientStep& client_step) const {
    const std::vector<uint32_t> serving = cluster_.serving();
    if (serving.empty()) return not_yet("no node runs");
    Caller caller = TRY(client_step.connect_to_one_of(serving));
    caller.may_lack_memory = true;  // a reshard needs room for a second copy
    TRY(caller.call({"SELECT", kSwitchedDatabase}));
    return caller;
  }

  Result<void> use_while(Env& env, const std::function<bool()>& goes_on) {
    constexpr Use kUses[] = {&ReshardUsers::count,    &ReshardUsers::count, &ReshardUsers::transfer,
                             &ReshardUsers::transfer, &ReshardUsers::scan,  &ReshardUsers::watch,
                             &ReshardUsers::flush,    &ReshardUsers::pop,   &ReshardUsers::age,
                             &ReshardUsers::erase,    &ReshardUsers::retry};
    goes_on_ = goes_on;
    const auto repeat = [this, &env](Use use, uint32_t client) -> Result<void> {
      for (; goes_on_(); sleep_for(env, 10 * kAttemptPoll)) {
        ClientStep client_step = next_step(env, client);
        Result<Caller> caller = connect(client_step);
        if (const Result<void> used = caller ? (this->*use)(client_step, *caller) : Result<void>(); is_corrupt(used))
          report_error("reshard", used);
      }
      return {};
    };
    return fiber::with_scope(env.scheduler, [&](fiber::Scope& scope) {
      for (uint32_t client = 120; const Use use : kUses) scope.spawn("switch", std::bind_front(repeat, use, client++));
    });
  }

  // Calls `work` again and again from the beginning of the next attempt until shortly after its end.
  Result<void> during_attempt(const ClientStep& client_step, const std::function<Result<void>()>& work) const {
    while (!map_.layout().staged && goes_on_()) sleep_for(client_step.env, kAttemptPoll);
    const uint64_t attempt = map_.layout().attempts;
    for (int after = 0; after < 3; after += map_.layout().is_under_way(attempt) ? 0 : 1) TRY(work());
    return {};
  }

  Result<void> await_attempt(const ClientStep& client_step) const {
    return during_attempt(client_step, [&]() -> Result<void> {
      sleep_for(client_step.env, kAttemptPoll);
      return {};
    });
  }

  // The copy may take long, and only the switch needs a command in every moment.
  Duration pause_of_writers() const { return world_.now() < switching_until_ ? 1ms : kAttemptPoll; }

  // --- The uses

  Result<void> count(ClientStep& client_step, Caller& caller) {
    const std::string key = key_of(client_step, client_step.nth);
    int64_t expected = 0;
    return during_attempt(client_step, [&]() -> Result<void> {
      sleep_for(client_step.env, pause_of_writers());
      const auto [asked, layout] = std::pair(world_.now(), map_.layout().number);
      const Result<protocol::Reply> reply = caller.call({"INCR", key});
      const bool is_early = world_.now() < asked + time_of(KvOption::request_timeout) / 4;
      if (is_healed_ && is_early && layout != map_.layout().number && caller.last_reply().starts_with("-CLUSTERDOWN"))
        return corrupt("a command that waits for the switch is refused instead of being sent to a new shard");
      const int64_t found = TRY(reply).integer;
      return demand(found == ++expected, "INCR number {} of {} gives {}", expected, key, found);
    });
  }

  Result<void> transfer(ClientStep& client_step, Caller& caller) {
    const auto account = [&](uint64_t nth) { return fmt::format("account{}-{}", client_step.client, nth); };
    TRY(during_attempt(client_step, [&] {
      sleep_for(client_step.env, pause_of_writers());
      return error_of(
          caller.transact({{"INCR", account(client_step.draw(3))}, {"DECR", account(client_step.draw(3))}}));
    }));
    int64_t sum = 0;
    for (const std::string& balance : texts_of(TRY(caller.call({"MGET", account(0), account(1), account(2)}))))
      sum += std::stoll(balance);
    return demand(sum == 0, "transfers between {} and two more keys have left a sum of {}", account(0), sum);
  }

  Result<void> scan(ClientStep& client_step, Caller& caller) {
    constexpr size_t kScannedKeys = 16;
    std::set<std::string> missing;
    std::vector<Words> writes;
    writes.reserve(kScannedKeys);
    for (size_t nth = 0; nth < kScannedKeys; ++nth)
      writes.push_back({"SET", *missing.insert(fmt::format("scanned{}", nth)).first, "x"});
    TRY(caller.send(writes));
    for (const Words& write : writes) TRY(caller.receive(write[0], {}));
    std::string cursor = "0";
    const auto step = [&]() -> Result<void> {
      const protocol::Reply page = TRY(caller.call({"SCAN", cursor, "COUNT", "4"}));
      cursor = page.elements.at(0).text;
      for (const std::string& key : texts_of(page.elements.at(1))) missing.erase(key);
      return {};
    };
    do TRY(step());
    while (missing.size() > kScannedKeys / 2 && cursor != "0");
    TRY(await_attempt(client_step));
    while (cursor != "0") TRY(step());
    return missing.empty() ? Result<void>() : corrupt("a SCAN across a reshard skips {}", *missing.begin());
  }

  Result<void> watch(ClientStep& client_step, Caller& caller) {
    const std::string key = key_of(client_step, 0);
    Caller writer = TRY(connect(client_step));
    TRY(writer.call({"INCR", key}));
    TRY(caller.call({"WATCH", key}));
    TRY(writer.call({"INCR", key}));
    TRY(await_attempt(client_step));
    return demand(is_null(TRY(caller.transact({{"GET", key}}))), "a reshard hides a change of {} from WATCH", key);
  }

  Result<void> erase(ClientStep& client_step, Caller& caller) {
    return remove_when_copied(client_step, caller, {"DEL", key_of(client_step, client_step.nth)});
  }

  // A flush interrupts the attempt, so most steps flush only before it begins.
  Result<void> flush(ClientStep& client_step, Caller& caller) {
    if (map_.layout().staged) return {};
    TRY(caller.call({"SELECT", kFlushedDatabase}));
    TRY(caller.call({"FLUSHDB"}));
    const bool interrupts = client_step.draw(2) == 0 && attempts_ < kRiskyAttempts;
    return interrupts ? remove_when_copied(client_step, caller, {"FLUSHDB"}) : await_attempt(client_step);
  }

  Result<void> remove_when_copied(const ClientStep& client_step, Caller& caller, const Words& removal) const {
    const std::string key = key_of(client_step, client_step.nth);
    TRY(caller.call({"SET", key, "x"}));
    bool is_removed = false;
    TRY(during_attempt(client_step, [&]() -> Result<void> {
      sleep_for(client_step.env, kAttemptPoll / 4);
      if (is_removed || !copied_keys_.contains(key)) return {};
      is_removed = true;
      return error_of(caller.call(removal));
    }));
    if (!is_removed) return {};
    return demand(TRY(caller.call({"EXISTS", key})).integer == 0, "a reshard undoes {} for {}", removal[0], key);
  }

  Result<void> retry(ClientStep& client_step, Caller& caller) {
    const std::string key = key_of(client_step, client_step.nth);
    const auto increment = [&]() -> Result<void> {
      TRY(caller.call({"SESSION", "SEQ", "1"}));
      return demand(TRY(caller.call({"INCR", key})).integer == 1, "a reshard lets a session repeat INCR {}", key);
    };
    caller.may_lose_session = true;
    TRY(caller.call({"SESSION", "RESUME", std::to_string(TRY(caller.call({"SESSION", "OPEN"})).integer)}));
    TRY(increment());
    TRY(await_attempt(client_step));
    return increment();
  }

  // Only a healed cluster must wake a client in time.
  Result<void> pop(ClientStep& client_step, Caller& caller) {
    const std::string key = key_of(client_step, client_step.nth);
    if (!is_healed_) return await_attempt(client_step);
    Caller pusher = TRY(connect(client_step));
    TRY(caller.send({{"BLPOP", key, "0"}}));
    TRY(await_attempt(client_step));
    TRY(pusher.call({"RPUSH", key, "job"}));
    const Result<protocol::Reply> popped = caller.receive("BLPOP", {.wait = duration_of(WorldOption::heal_timeout)});
    if (popped || !caller.last_reply().empty() || !must_succeed_()) return error_of(popped);
    return demand(TRY(TRY(connect(client_step)).call({"LLEN", key})).integer == 0,
                  "after a reshard, a client that waits for {} does not get its element", key);
  }

  // Only without an outage does a time to live not depend on wall clocks (model/lifetimes.h).
  Result<void> age(ClientStep& client_step, Caller& caller) {
    constexpr int64_t kLifeMs = 100'000'000;
    const std::string key = key_of(client_step, 0);
    if (!is_healed_) return await_attempt(client_step);
    const WorldTime asked = world_.now();
    TRY(caller.call({"SET", key, "x", "PX", std::to_string(kLifeMs)}));
    const WorldTime set = world_.now();
    TRY(await_attempt(client_step));
    const int64_t least_ms = (world_.now() - set) / kMillisecond;
    const int64_t aged_ms = kLifeMs - TRY(caller.call({"PTTL", key})).integer;
    const int64_t max_ms = (world_.now() - asked) / kMillisecond;
    ClockErrors errors;
    for (uint32_t n = 1; n <= nodes_.size(); ++n) errors.add(world_.machine(n).clock_errors());
    const int64_t slack_ms = 1000 + max_ms * (errors.fastest_ppm - errors.slowest_ppm) / 1'000'000;
    return demand(aged_ms >= least_ms - slack_ms && aged_ms <= max_ms + slack_ms,
                  "the time to live of {} has fallen by {} ms in {} ms with a reshard", key, aged_ms, max_ms);
  }

  void applied(GroupId /*group*/, const raft::Entry& entry) override {
    if (!map_.layout().staged) return copied_keys_.clear();
    for (const Seal::Command& command : commands_of(entry)) {
      if (command[0] == "mneme.take" && command.size() > 3) copied_keys_.emplace(command[3]);
      if (command[0] == "mneme.barrier" || command[0] == "mneme.seal")
        switching_until_ = world_.now() + 100 * kMillisecond;
    }
  }

  // --- The healed cluster

  Result<void> examine(Env& env) {
    KvPlayer player(env, cluster_);
    std::vector<Caller> caches;
    TRY(player.repeat([&]() -> Result<void> {
      if (map_.layout().staged) return not_yet("reshard {} does not end", map_.layout().attempts);
      caches = TRY(cache_at_each_node(next_step(env, 119)));
      return {};
    }));
    Result<void> resharded = not_yet("no attempt was made");
    TRY(fiber::with_scope(env.scheduler, [&](fiber::Scope& scope) {
      scope.spawn("switch", [&] { return use_while(env, [&] { return !resharded && attempts_ < kMaxAttempts; }); });
      for (; !resharded && attempts_ < kMaxAttempts; ++attempts_) {
        leave_out_barrier(attempts_ < kRiskyAttempts && pick(2, 33) == 1);
        resharded = reshard(player);
      }
    }));
    TRY(std::move(resharded));
    caches.clear();
    return player.repeat([&] { return demand_quiet_caches(next_step(env, 119)); });
  }

  // The seal alone must keep transactions whole.
  void leave_out_barrier(bool is_left_out) {
    for (uint32_t n = 1; n <= nodes_.size(); ++n) {
      std::erase(world_.machine(n).forced_sites(), Site::kNoReshardBarrier);
      if (is_left_out) world_.machine(n).forced_sites().push_back(Site::kNoReshardBarrier);
    }
  }

  Result<void> reshard(KvPlayer& player) {
    const uint64_t layout = map_.layout().number;
    sleep_for(player.env(), duration_of(KvOption::election_timeout) + 1s);  // the uses prepare
    const Words begin{"MNEME.RESHARD", "BEGIN", std::to_string(pick(4, 32)),
                      map_.slot_rules() == shard::SlotRules() ? kPlacementRules : "", "10000"};
    TRY(player.repeat([&]() -> Result<void> {
      if (map_.layout().staged || map_.layout().number != layout) return {};
      ClientStep client_step = next_step(player.env(), 119);
      const protocol::Reply reply = TRY(TRY(connect(client_step)).call(begin, {.error = ""}));
      return is_error(reply) ? not_yet("the healed cluster refuses a reshard: {}", reply.text) : Result<void>();
    }));
    for (const WorldTime until = world_.now() + 2 * time_of(WorldOption::heal_timeout);
         map_.layout().staged && world_.now() < until;) {
      sleep_for(player.env(), kAttemptPoll);
      copy_for_recovery();
    }
    if (map_.layout().number != layout) return {};
    return not_yet("the healed cluster completes no reshard: {}",
                   map_.layout().staged ? "it does not end" : map_.layout().last_end.reason);
  }

  // Copies the disks once, while they have the shards of two layouts: during the copy, or right after the switch.
  void copy_for_recovery() {
    const bool is_due = pick(2, 34) == 1 ? !copied_keys_.empty() : !map_.layout().staged;
    if (!is_due || has_copied_disks_) return;
    has_copied_disks_ = true;
    faults_.copy_for_recovery(uint64_t{2} * pick(7, 35), pick(UINT32_MAX, 36));
  }

  // Each connection gets its own invalidations.
  Result<std::vector<Caller>> cache_at_each_node(const ClientStep& client_step) const {
    std::vector<Caller> caches;
    for (const uint32_t n : cluster_.serving()) {
      Caller& caller = caches.emplace_back(TRY(client_step.connect(n)));
      const std::string id = std::to_string(TRY(caller.call({"CLIENT", "ID"})).integer);
      const Words track{"CLIENT", "TRACKING", "ON", "REDIRECT", id, "BCAST", "PREFIX", "unwritten"};
      if (is_error(TRY(caller.call(track, {.error = "tracked prefixes"}))))
        return not_yet("other clients have all of n{}'s room for prefixes", n);
      TRY(caller.call({"SUBSCRIBE", "__redis__:invalidate"}));
    }
    return caches;
  }

  Result<void> demand_quiet_caches(const ClientStep& client_step) const {
    std::vector<Caller> caches = TRY(cache_at_each_node(client_step));
    sleep_for(client_step.env, 2 * node::Tracker::kBound);
    for (Caller& cache : caches)
      if (TRY(take_messages(cache)).empty()) return {};
    return not_yet("after a reshard, all nodes keep emptying the caches of their clients");
  }

  // The first attempts in the healed cluster, which may meet a flush or lack the barrier.
  static constexpr int kRiskyAttempts = 2;
  static constexpr int kMaxAttempts = 12;

  const KvFaults& faults_;
  const std::function<bool()> must_succeed_;
  std::function<bool()> goes_on_;  // whether the uses are to wait for a further attempt
  WorldTime switching_until_ = 0;
  bool is_healed_ = false;
  bool has_copied_disks_ = false;
  int attempts_ = 0;                                // Counts only the attempts in the healed cluster.
  std::set<std::string, std::less<>> copied_keys_;  // The keys that the current attempt has copied.
  std::map<uint32_t, uint32_t> steps_;              // The number of steps so far, indexed by client.
};

}  // namespace

PartPtr make_reshard_users(KvFaults& faults, std::function<bool()> must_succeed) {
  return std::make_unique<ReshardUsers>(faults, std::move(must_succeed));
}

}  // namespace mneme::sim
