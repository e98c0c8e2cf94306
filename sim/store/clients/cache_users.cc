// Clients that use the cluster as a cache beside the planned clients, and write many times the room that the option
// max_data gives them (property "eviction"). The policy and the bound change again and again, and some phases have no
// policy, so writes are refused.
//
// During the faults, and for a while after them, they give oracles/eviction_spec.cc its cases: keys that change, lose
// their time to live or are locked, keys of an import, and the pauses of a backup. In the healed cluster, one client
// then demands that
//   - no write is refused, and the keys that remain fit the bound, also in a database that was swapped;
//   - a subscriber hears of each key that is gone, unless an election loses its event, and WATCH notices it;
//   - under LRU and LFU, keys stay that are read often, also if only through followers;
//   - OBJECT shows a read through any node as a use of the key, unless its client has sent CLIENT NO-TOUCH ON.
// Finally the policy is switched off, because the audit expects its keys to stay.
#include "core/store/probes.h"
#include "sim/store/clients/parts.h"
#include "sim/store/clients/player.h"
#include "sim/store/clients/workloads/workload.h"
#include "sim/store/cluster/stored_state.h"

namespace mneme::sim {

namespace {

constexpr std::string_view kPolicyNames[] = {"volatile-lru", "volatile-lfu", "volatile-ttl",  "volatile-random",
                                             "allkeys-lru",  "allkeys-lfu",  "allkeys-random"};
constexpr size_t kVolatilePolicies = 4;
constexpr uint64_t kValuesInBound = 60;

class CacheUsers final : public RunPart {
 public:
  CacheUsers(KvCluster& cluster, std::function<bool()> must_succeed, bool may_evict_any_key)
      : RunPart(cluster),
        must_succeed_(std::move(must_succeed)),
        policies_(std::span(kPolicyNames).first(may_evict_any_key ? std::size(kPolicyNames) : kVolatilePolicies)) {}

  void begin() override {
    start("cache", [this](Env& env) { return write_until(env, time_of(WorldOption::duration)); });
  }

  void after_healing() override {
    Machine& machine = *world_.find_machine("cache");
    machine.crash(CrashKind::kKill);
    world_.sleep_for(kMillisecond);  // until its fibers have ended
    std::optional<Result<void>> result;
    const auto examine = [this](Env& env) -> Result<void> {
      TRY(write_until(env, world_.now() + 3000 * kMillisecond));  // heavy faults leave few writes
      KvPlayer player(env, cluster_);
      Result<void> examined = player.repeat([&] { return fill(next_step(env, 110)); });
      if (examined) examined = player.repeat([&] { return compare_uses(next_step(env, 110)); });
      const Result<void> switched = player.repeat([&] { return switch_off(next_step(env, 110)); });
      return examined ? switched : examined;
    };
    machine.boot(cluster_.scope(), examine, [&](Result<void> end) { result = std::move(end); });
    fill_one_disk();
    while (!result) world_.sleep_for(10 * kMillisecond);
    if (is_corrupt(*result) || must_succeed_()) report_error("eviction", *result);
  }

 private:
  ClientStep next_step(Env& env, uint32_t client) {
    const uint32_t nth = ++steps_[client];
    const uint64_t bits = world_.fate().draw(Choice::kClient, client, nth);
    return {env, world_, nodes_, duration_of(KvOption::request_timeout) + 2s, client, nth, bits};
  }

  // A full disk must cause no eviction. During the faults, a node with a full disk seldom runs long enough to report
  // it.
  void fill_one_disk() const {
    const std::vector<uint32_t> serving = cluster_.serving();
    if (serving.size() < 3 || map_.replication_factor() < 3) return;
    world_.sleep_for(1500 * kMillisecond);
    const uint32_t n = serving[pick(serving.size(), 34) - 1];
    world_.trace().record(0, "fault", fmt::format("another program fills the disk of n{} for 1 s", n));
    world_.machine(n).disk().failures.space = 0;
    world_.sleep_for(1000 * kMillisecond);
    world_.machine(n).disk().failures.space = UINT64_MAX;
  }

  Words write_of(const std::string& key, const ClientStep& step) const {
    return {"SET", key, fmt::format("{:.<{}}", step.name(), room_ / kValuesInBound), "EX", "100000000"};
  }

  // The size of the keys that the policy must keep, as far as running replicas show it.
  uint64_t lasting_bytes(std::string_view policy) const {
    std::map<GroupId, uint64_t> bytes;
    for (const uint32_t n : policy.starts_with("allkeys") ? std::vector<uint32_t>() : cluster_.serving())
      for (const auto& replica : node_on(n) ? replicas_of(n) : decltype(replicas_of(n))()) {
        const GroupId group = replica->group();
        if (!map_.shards().contains(group) || replica->machine().waiting()) continue;
        if (bytes.contains(group) && !replica->leads()) continue;
        bytes[group] = 0;
        for (const auto& [name, head] :
             stored_heads(world_.machine(n), replica->machine().table()).value_or(StoredHeads()))
          bytes[group] += head.expiry_ms == 0 ? head.bytes : 0;
      }
    uint64_t sum = 0;
    for (const auto& [group, own] : bytes) sum += own;
    return sum;
  }

  static Result<void> configure(Caller& caller, std::string_view policy, uint64_t bound) {
    const Words command{"CONFIG", "SET", "maxmemory-policy", std::string(policy), "max-data", std::to_string(bound)};
    const protocol::Reply reply = TRY(caller.call(command, {.error = ""}));
    return is_error(reply) ? not_yet("CONFIG SET -> {}", reply.text) : Result<void>();
  }

  Result<void> write_until(Env& env, WorldTime end) {
    return fiber::with_scope(env.scheduler, [&](fiber::Scope& scope) {
      scope.spawn("cache", [this, &env, end] { return keep_configuring(env, end); });
      for (const uint32_t client : {111, 112})
        scope.spawn("cache", [this, &env, client, end] { return keep_writing(env, client, end); });
    });
  }

  Result<void> keep_configuring(Env& env, WorldTime end) {
    while (world_.now() < end) {
      ClientStep step = next_step(env, 115);
      const bool evicts = step.draw(8) != 0;
      const std::string_view policy = evicts ? policies_[step.draw(policies_.size())] : "noeviction";
      const uint64_t bound = lasting_bytes(policy) + room_ * (2 + step.draw(4)) / 4;
      Result<Caller> caller = step.connect_anywhere();
      Result<void> configured = caller ? configure(*caller, policy, bound) : error_of(caller);
      if (is_corrupt(configured)) return configured;
      const Duration pause = 1ms * (configured ? 200 + step.draw(evicts ? 3000 : 500) : 100);
      sleep_for(env, std::min(pause, Duration(end - world_.now())));
    }
    return {};
  }

  Result<void> keep_writing(Env& env, uint32_t client, WorldTime end) {
    for (; world_.now() < end; sleep_for(env, 20ms)) {
      Result<Caller> caller = next_step(env, client).connect_anywhere();
      if (!caller) continue;
      Result<void> result;
      for (int left = 40; result && left > 0; --left, sleep_for(env, 15ms))
        result = act(next_step(env, client), *caller);
      if (is_corrupt(result)) return result;
    }
    return {};
  }

  Result<void> act(ClientStep step, Caller& caller) const {
    const auto any_key = [&] { return fmt::format("c{}", step.draw(2 * kValuesInBound)); };
    const std::string kept = fmt::format("kept{}", step.draw(kValuesInBound / 8));
    const uint64_t choice = step.draw(100);
    if (choice < 50) return error_of(caller.call(write_of(any_key(), step)));
    if (choice < 60) return error_of(caller.call({"GET", any_key()}));
    if (choice < 65) return error_of(caller.call(write_of(kept, step)));
    if (choice < 75) return error_of(caller.call({"PERSIST", kept}));
    if (choice < 77) return error_of(caller.call(write_of(fmt::format("mneme:import:{}", step.draw(2)), step)));
    if (choice < 99)
      return error_of(caller.transact({write_of(any_key(), step), {"STRLEN", any_key()}, {"STRLEN", any_key()}}));
    TRY(caller.call({"MNEME.BACKUP", "PAUSE", "300"}, {.error = ""}));
    sleep_for(step.env, 100ms);
    return error_of(caller.call({"MNEME.BACKUP", "RESUME"}, {.error = ""}));
  }

  // BUGGIFY causes elections in a healed cluster, too, so few runs of several hundred commands would succeed at once.
  static Result<protocol::Reply> insist(Caller& caller, const Words& command) {
    for (int left = 3;; --left) {
      Result<protocol::Reply> reply = caller.call(command);
      const bool is_passing = caller.last_reply().starts_with("-UNCERTAIN") || is_temporary_error(caller.last_reply());
      if (reply || !is_passing || left == 0) return reply;
    }
  }

  // Returns false if the key may have been evicted before WATCH arrived.
  static Result<bool> watch(Caller& watcher, const std::string& key) {
    TRY(watcher.call({"WATCH", key}));
    return TRY(insist(watcher, {"EXISTS", key})).integer == 1;
  }

  // Writes faster than keys are evicted, so the writes must wait for eviction.
  Result<void> write_bursts(const ClientStep& step, Caller& writer) const {
    constexpr uint64_t kBurst = kValuesInBound / 4;
    for (uint64_t nth = 0; nth < 2 * kValuesInBound;) {
      std::vector<Words> writes;
      while (writes.size() < kBurst) writes.push_back(write_of(fmt::format("{}+{}", step.name(), nth++), step));
      TRY(writer.send(writes));
      for (const Words& write : writes) TRY(writer.receive(write[0], {}));
    }
    return {};
  }

  Result<void> fill(ClientStep step) {
    const std::vector<uint32_t> serving = cluster_.serving();
    if (serving.empty() || map_.layout().staged) return not_yet("the cluster is not at rest");
    Caller writer = TRY(step.connect_to_one_of(serving));
    Caller reader = TRY(step.connect_to_one_of(serving));
    Caller subscriber = TRY(step.connect_to_one_of(serving));
    Caller watcher = TRY(step.connect_to_one_of(serving));
    const std::string database = pick(2, 35) == 1 ? "0" : "7";  // only audits use 7 and 8
    for (Caller* caller : {&writer, &reader, &watcher}) TRY(caller->call({"SELECT", database}));
    // Eviction keeps a margin below the bound, which must not take all the room.
    const uint64_t lasting = lasting_bytes(policy_);
    room_ = std::max(room_, lasting);
    TRY(configure(writer, policy_, lasting + room_));
    if (database != "0" && !has_swapped_) TRY(writer.call({"SWAPDB", database, "8"}));
    has_swapped_ = true;  // a further attempt must not swap them back
    TRY(write_bursts(step, writer));
    TRY(subscriber.call({"CONFIG", "SET", "notify-keyspace-events", "E$e"}, {.error = ""}));
    TRY(subscriber.call({"SUBSCRIBE", fmt::format("__keyevent@{}__:evicted", database)}));
    TRY(reader.call({"READONLY"}));
    sleep_for(step.env, duration_of(KvOption::election_timeout));

    const auto key = [&](uint64_t nth) { return fmt::format("{}-{}", step.name(), nth); };
    std::set<std::string> announced;
    const auto listen = [&]() -> Result<void> {
      for (const protocol::Reply& message : TRY(take_messages(subscriber)))
        announced.insert(message.elements.back().text);
      return {};
    };
    uint64_t late_misses = 0;
    bool is_watched = false;
    for (uint64_t nth = 0; nth < kKeys; ++nth) {
      TRY(insist(writer, write_of(key(nth), step)));
      if (nth == kHotKeys) is_watched = TRY(watch(watcher, key(nth)));
      if (is_null(TRY(insist(reader, {"GET", key(nth % kHotKeys)})))) {
        TRY(insist(writer, write_of(key(nth % kHotKeys), step)));
        late_misses += nth >= kKeys / 2 ? 1 : 0;
      }
      TRY(listen());
      sleep_for(step.env, 10ms);
    }
    sleep_for(step.env, duration_of(KvOption::election_timeout));
    std::set<std::string> gone;
    for (uint64_t nth = 0; nth < kKeys; ++nth)
      if (TRY(insist(writer, {"EXISTS", key(nth)})).integer == 0) gone.insert(key(nth));
    if (kKeys - gone.size() > kValuesInBound)
      return not_yet("{} values remain, where max-data has room for {}", kKeys - gone.size(), kValuesInBound);
    if (is_watched && gone.contains(key(kHotKeys)) && !is_null(TRY(watcher.transact({{"GET", key(kHotKeys)}}))))
      return corrupt("WATCH has not noticed the eviction of {}", key(kHotKeys));
    if ((policy_.ends_with("lru") || policy_.ends_with("lfu")) && late_misses > kHotKeys / 2)
      return not_yet("under {}, {} reads miss keys that are read all the time", policy_, late_misses);
    TRY(listen());
    for (const std::string& name : announced) gone.erase(name);
    if (gone.empty()) return {};
    return not_yet("no subscriber hears that {} is evicted", *gone.begin());
  }

  // The key belongs to an import, so no policy evicts it.
  Result<void> compare_uses(ClientStep step) const {
    const std::vector<uint32_t> serving = cluster_.serving();
    if (serving.empty()) return not_yet("the cluster is not at rest");
    Caller reader = TRY(step.connect_to_one_of(serving));
    Caller asker = TRY(step.connect_to_one_of(serving));
    const std::string key = "mneme:import:" + step.name();
    const bool counts = policy_.ends_with("lfu");
    const auto seems_used = [&]() -> Result<bool> {
      const int64_t figure = TRY(insist(asker, {"OBJECT", counts ? "FREQ" : "IDLETIME", key})).integer;
      return counts ? figure > 5 : figure < 2;
    };
    TRY(configure(asker, policy_, lasting_bytes(policy_) + room_));  // other clients may still be writing
    TRY(reader.call({"CLIENT", "NO-TOUCH", "ON"}));
    TRY(insist(reader, {"SET", key, "v"}));
    sleep_for(step.env, counts ? 0s : 3s);
    TRY(insist(reader, {"GET", key}));
    if (TRY(seems_used())) return not_yet("a read after CLIENT NO-TOUCH ON counts as a use of {}", key);
    TRY(reader.call({"CLIENT", "NO-TOUCH", "OFF"}));
    TRY(insist(reader, {"GET", key}));
    if (!TRY(seems_used())) return not_yet("OBJECT does not show a read of {}", key);
    return error_of(insist(reader, {"DEL", key}));
  }

  Result<void> switch_off(const ClientStep& step) const {
    Caller caller = TRY(step.connect_anywhere());
    TRY(caller.call({"CONFIG", "SET", "maxmemory-policy", "noeviction", "max-data", "0"}, {.error = ""}));
    return map_.eviction().is_on() ? not_yet("the policy cannot be switched off") : Result<void>();
  }

  static constexpr uint64_t kKeys = 3 * kValuesInBound;
  static constexpr uint64_t kHotKeys = 6;

  const std::function<bool()> must_succeed_;
  const std::span<const std::string_view> policies_;
  const std::string_view policy_ = policies_[pick(policies_.size(), 31) - 1];  // The policy in the healed cluster.
  uint64_t room_ = size_of(KvOption::max_data) * limits::kKiB;
  bool has_swapped_ = false;
  std::map<uint32_t, uint32_t> steps_;  // The number of steps so far, indexed by client.
};

}  // namespace

PartPtr make_cache_users(KvCluster& cluster, std::function<bool()> must_succeed, bool may_evict_any_key) {
  return std::make_unique<CacheUsers>(cluster, std::move(must_succeed), may_evict_any_key);
}

}  // namespace mneme::sim
