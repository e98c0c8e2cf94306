// The drill of repairs under steady writes. Three nodes with one shard run in one process, and the third comes and
// goes. The clients of a cluster write too little, and its faults are too short, to show any of this:
//
//   - A follower catches up although its link or --snapshot-rate is slower than the writes. The client keeps half of
//     its rate, or nearly all of it if the link has room. Afterwards the follower's search index has the new keys.
//   - A follower returns on a disk without room for two states, and its vote elects a leader during the transfer.
//     With five nodes, it refuses a candidate whose log is older than the one that it has dropped.
//   - A reshard beside large, busy collections succeeds with a short pause, and keeps their elements.
//   - A full cache takes new keys at least half as fast beside a distant follower as beside a dead one.
//   - Disks that another program fills for some seconds cost a cache no keys.
#include <fmt/format.h>

#include <deque>
#include <map>

#include "core/kv/table/table.h"
#include "core/node/node.h"
#include "core/service/server/server.h"
#include "sim/store/clients/workloads/caller.h"
#include "sim/store/cluster/disks/image.h"
#include "sim/store/drills/drills.h"
#include "sim/store/drills/slow_network.h"
#include "sim/store/model/history.h"
#include "sim/store/oracles/raft_spec.h"
#include "sim/store/plan/limits.h"

namespace mneme::sim {

namespace {

// A queue with a backlog and a large hash, with their model.
class BusyCollections {
 public:
  explicit BusyCollections(ToolMachine& machine) : machine_(machine) {}

  Result<void> fill(Caller& caller) {
    Words push{"RPUSH", "queue"}, set{"HSET", "hash"};
    for (uint64_t number = 0; number < kElements; ++number) {
      push.push_back(queue_.emplace_back(next_value()));
      set.insert(set.end(), {std::to_string(number), hash_[std::to_string(number)] = next_value()});
    }
    return caller.transact({push, set}).transform([](const auto&) {});
  }

  Result<void> change(Caller& caller) {
    const std::string field = std::to_string(machine_.draw(0, kElements));
    const bool removes = machine_.draw(0, 1) == 0;
    if (removes) hash_.erase(field);
    TRY(caller.call(removes ? Words{"HDEL", "hash", field}
                            : Words{"HSET", "hash", field, hash_[field] = next_value()}));
    queue_.pop_front();
    TRY(caller.call({"LPOP", "queue"}));
    TRY(caller.call({"RPUSH", "queue", queue_.emplace_back(next_value())}));
    return {};
  }

  Result<void> compare(Caller& caller) const {
    TRY(demand(std::ranges::equal(texts_of(TRY(caller.call({"LRANGE", "queue", "0", "-1"}))), queue_),
               "a reshard has changed a queue"));
    std::map<std::string, std::string> hash;
    const Words words = texts_of(TRY(caller.call({"HGETALL", "hash"})));
    for (const auto field : words | std::views::chunk(2)) hash[field[0]] = field[1];
    return demand(hash == hash_, "after a reshard, a hash has other fields: {} in place of {}", hash.size(),
                  hash_.size());
  }

 private:
  static constexpr uint64_t kElements = 2000;

  std::string next_value() { return fmt::format("{:0100}", ++values_); }

  ToolMachine& machine_;
  std::deque<std::string> queue_;
  std::map<std::string, std::string> hash_;
  uint64_t values_ = 0;
};

// Holds the replicas of a node that have dropped their logs to the specification of Raft.
class DroppedLogWatch final : public replica::Observer {
 public:
  explicit DroppedLogWatch(Env*& env) : env_(env) {}

  std::unique_ptr<replica::RaftObserver> observe_raft(const replica::Replica& replica,
                                                      const raft::Config& config) override {
    if (!replica.raft().status().dropped.index) return nullptr;
    return raft_specification(config, RaftState::of(replica.raft()), obligations_.emplace_back(), env_->clock.now(),
                              [this](std::string rule) { broken_rule = std::move(rule); });
  }

  std::string broken_rule;  // Empty if no rule was broken.

 private:
  Env*& env_;
  std::deque<RaftObligations> obligations_;
};

class RepairDrill {
 public:
  enum class Exercise : uint8_t {
    kNarrowLink,
    kLowSnapshotRate,
    kSmallDisk,
    kStaleCandidate,
    kReshard,
    kDistantFollower,
    kFilledDisks
  };

  RepairDrill(ToolMachine& machine, Exercise exercise)
      : machine_(machine), exercise_(exercise), configs_(exercise == Exercise::kStaleCandidate ? kMaxNodes : 3) {
    tuning_.file_bytes = 32 * limits::kKiB << machine.draw(0, 2);
    tuning_.caught_up_entries = 20;
    tuning_.copied_bytes = limits::kKiB;
    // As on real nodes, the writes between two chunks of a snapshot are much less than those between two checkpoints.
    const size_t checkpoint_bytes = (exercise == Exercise::kLowSnapshotRate ? 128 : 32) * limits::kKiB;
    for (size_t at = 0; at < configs_.size(); ++at) {
      node::Config& config = configs_[at];
      config = {
          .id = NodeId(at + 1), .listen = {machine.name(), static_cast<uint16_t>(7201 + at)}, .secrets = {"drill"}};
      config.server = &servers_[at];
      config.shards = 1;
      config.replication_factor = static_cast<uint32_t>(configs_.size());
      if (at == 2) config.observer = &watch_;
      config.balance = false;  // so the third node leads nothing after its restart
      config.election_timeout = exercise == Exercise::kNarrowLink ? 400ms : 1s;
      config.heartbeat_interval = config.election_timeout / 5;
      config.segment_bytes = 64 * limits::kKiB;
      config.checkpoint_log_bytes = checkpoint_bytes;
      config.keep_entries = 20;
      config.max_append_bytes = 4 * limits::kKiB;
      config.snapshot_chunk_bytes = 2 * limits::kKiB;
      if (exercise == Exercise::kLowSnapshotRate) config.snapshot_bytes_per_second = 40 * limits::kKiB;
      if (exercise == Exercise::kSmallDisk || has_five_nodes()) config.snapshot_bytes_per_second = 400 * limits::kKiB;
    }
    for (node::Config& config : configs_)
      for (const node::Config& member : configs_) config.cluster.push_back({member.id, member.listen});
  }

  Result<void> run() {
    install(machine_.disk(),
            {{"0", std::nullopt}, {"1", std::nullopt}, {"2", std::nullopt}, {"3", std::nullopt}, {"4", std::nullopt}});
    machine_.disk().failures.space = kDiskBytes;
    const Result<void> ended = machine_.run([this](Env& env) {
      env_ = &env;
      return with_node(0, env.network, [&] {
        return with_node(1, env.network, [&] { return with_node(3, env.network, [&] { return exercise(); }); });
      });
    });
    machine_.crash(CrashKind::kKill);
    machine_.disk().failures.space = UINT64_MAX;
    TRY(demand(watch_.broken_rule.empty(), "{}", watch_.broken_rule));
    return ended;
  }

 private:
  using Step = std::function<Result<void>()>;

  static constexpr Duration kPatience = 60s;
  static constexpr uint64_t kDiskBytes = 256 * limits::kMiB;
  static constexpr size_t kValueBytes = 1000;
  static constexpr GroupId kShard{2};

  static constexpr size_t kMaxNodes = 5;

  bool has_five_nodes() const { return configs_.size() == kMaxNodes; }

  // Runs the node during the step, if the cluster has it.
  Result<void> with_node(size_t at, env::Network& network, const Step& step) {
    if (at >= configs_.size()) return step();
    GuardedDisk directory(*env_, [](const DiskCall&) { return Result<void>(); }, std::to_string(at));
    if (at == 2) directory.quota_left = [this] { return has_stale_state() ? room_beside_stale_state_ : kDiskBytes; };
    const Env own = directory.env(tuning_);
    Env env{own.scheduler, own.clock, network, own.disk, own.random, own.trace, own.tuning, own.workers};
    return fiber::with_scope(env.scheduler, [&](fiber::Scope& scope) {
      scope.spawn_daemon("process", [&] {
        const Result<void> ended = fiber::with_scope(env.scheduler, [&](fiber::Scope& process) {
          processes_[at] = &process;
          process.spawn("node", [&] { return node::run_node(env, configs_[at]); });
        });
        return processes_[at] == nullptr ? Result<void>() : ended;
      });
      return step();
    });
  }

  void kill(size_t at) { std::exchange(processes_[at], nullptr)->cancel(); }

  Result<void> exercise() {
    TRY(with_node(2, env_->network, [&] {
      return with_node(4, env_->network, [&] { return await({"SET", "0", ""}, "+OK", configs_.size() - 1); });
    }));
    sleep_for(*env_, 3 * configs_[0].election_timeout);
    TRY(await({"SET", "0", ""}, "+OK"));
    switch (exercise_) {
      case Exercise::kNarrowLink: return catch_up(/*is_narrow=*/true);
      case Exercise::kLowSnapshotRate: return catch_up(/*is_narrow=*/false);
      case Exercise::kSmallDisk:
      case Exercise::kStaleCandidate: return return_on_small_disk();
      case Exercise::kReshard: return with_node(2, env_->network, [this] { return reshard(); });
      case Exercise::kDistantFollower: return evict_beside_distant_follower();
      case Exercise::kFilledDisks: return fill_disks();
    }
    std::unreachable();
  }

  // Repeats the command until its reply contains `wanted`.
  Result<void> await(const Words& command, std::string_view wanted, size_t at = 0) {
    for (const Instant end = now() + kPatience; now() < end; sleep_for(*env_, 200ms))
      if (ask_once(*env_, configs_[at].listen, kPatience, command).value_or("").contains(wanted)) return {};
    return corrupt("{} does not get {}", command[0], wanted);
  }

  Instant now() const { return env_->clock.now(); }
  const replica::Replica* replica_on(size_t at) const {
    return servers_[at] != nullptr ? servers_[at]->local.replicas.find(kShard) : nullptr;
  }
  size_t leader() const { return replica_on(0)->leads() ? 0 : replica_on(1)->leads() || !has_five_nodes() ? 1 : 3; }
  LogIndex applied_on(size_t at) const { return replica_on(at) ? replica_on(at)->machine().applied() : LogIndex(); }
  bool has_stale_state() const { return applied_on(2) && applied_on(2) <= stale_index_; }
  Result<Caller> connect() { return Caller::open(*env_, machine_.world(), configs_[0].listen, kPatience); }

  // Compression does not shorten the value.
  Words next_write() {
    std::string value;
    while (value.size() < kValueBytes) Writer(value).u64(mix(writes_ * kValueBytes + value.size()));
    return {"SET", std::to_string(writes_++ % keys_), value};
  }

  Result<void> load(uint64_t count) {
    constexpr uint64_t kPipeline = 10;
    Caller caller = TRY(connect());
    for (uint64_t sent = 0; sent < count; sent += kPipeline) {
      std::vector<Words> commands(kPipeline);
      std::ranges::generate(commands, [this] { return next_write(); });
      TRY(caller.send(commands));
      for (const Words& command : commands) TRY(caller.receive(command[0], {}));
    }
    return {};
  }

  // One client with short pauses. Returns its writes per second.
  Result<uint64_t> write_for(Duration time) {
    Caller caller = TRY(connect());
    const Instant begun = now();
    const uint64_t before = writes_;
    for (; now() < begun + time; sleep_for(*env_, 3ms)) TRY(caller.call(next_write()));
    return (writes_ - before) * 1000 / static_cast<uint64_t>((now() - begun) / 1ms);
  }

  // The third node keeps an index with a key that is gone when it returns.
  Result<void> leave_stale_index() {
    TRY(with_node(2, env_->network, [&]() -> Result<void> {
      TRY(await({"FT.CREATE", "index", "PREFIX", "1", "hash", "SCHEMA", "tag", "TAG"}, "+OK", 2));
      TRY(await({"HSET", "hash1", "tag", "a"}, ":", 2));
      return await({"SAVE"}, "+OK", 2);
    }));
    return await({"RENAME", "hash1", "hash2"}, "+OK");
  }

  Result<void> search_at_follower() {
    Caller caller = TRY(Caller::open(*env_, machine_.world(), configs_[2].listen, kPatience));
    TRY(caller.call({"READONLY"}));
    const Words found = texts_of(TRY(caller.call({"FT.SEARCH", "index", "@tag:{a}", "NOCONTENT"})));
    return demand(found == Words{"hash2"}, "a follower that has caught up still has its old search index");
  }

  Result<void> catch_up(bool is_narrow) {
    if (!is_narrow) TRY(leave_stale_index());
    const uint64_t usual = TRY(write_for(1s));
    keys_ = is_narrow ? usual * machine_.draw(2, 3) : machine_.draw(500, 800);
    TRY(load(keys_ + keys_ * machine_.draw(0, 1)));
    SlowNetwork link(*env_);
    if (is_narrow) link.incoming_bytes_per_second = usual * kValueBytes;  // without the names and frames
    return with_node(2, link, [&]() -> Result<void> {
      const Instant begun = now();
      const uint64_t before = writes_;
      for (LogIndex recent = applied_on(0); applied_on(2) < recent;) {
        TRY(demand(now() < begun + kPatience, "a follower has not caught up after {} s of steady writes",
                   kPatience / 1s));
        recent = applied_on(0);
        TRY(write_for(2 * configs_[0].election_timeout));
      }
      const uint64_t rate = (writes_ - before) * 1000 / static_cast<uint64_t>((now() - begun) / 1ms);
      machine_.tell(fmt::format("a follower has caught up in {} ms, beside {} of {} writes a second",
                                (now() - begun) / 1ms, rate, usual));
      if (!is_narrow) TRY(search_at_follower());
      return demand(100 * rate >= (is_narrow ? 50 : 80) * usual,
                    "a client writes {} times a second in place of {} while a follower catches up over a {} link", rate,
                    usual, is_narrow ? "narrow" : "wide");
    });
  }

  Result<void> return_on_small_disk() {
    keys_ = machine_.draw(1200, 1500);
    TRY(with_node(2, env_->network, [&]() -> Result<void> {
      TRY(await({"SET", "0", ""}, "+OK", 2));
      TRY(load(keys_));
      return await({"SAVE"}, "+OK", 2);
    }));
    stale_index_ = applied_on(0).next();
    sleep_for(*env_, 65s);  // until the leader keeps no log for the follower
    for (const size_t at : {0, 1, 3}) {
      if (at >= configs_.size()) break;
      TRY(load(keys_ / 2));
      TRY(await({"SAVE"}, "+OK", at));
    }
    // The disk holds the leader's files, which may still have the overwritten values, but not beside the stale state.
    sleep_for(*env_, configs_[0].election_timeout);
    const uint64_t snapshot_bytes = replica_on(leader())->machine().table().files()->file_bytes();
    machine_.tell(fmt::format("a follower with {} keys needs a snapshot of {} bytes", keys_, snapshot_bytes));
    room_beside_stale_state_ = snapshot_bytes - keys_ * kValueBytes / 3;
    return with_node(2, env_->network, [&]() -> Result<void> {
      const auto has_dropped = [this] { return replica_on(2) && replica_on(2)->receiving_snapshot && !applied_on(2); };
      for (const Instant end = now() + kPatience; !has_dropped(); sleep_for(*env_, 50ms))
        TRY(demand(now() < end, "a follower without room for two states does not give up its stale one"));
      if (has_five_nodes()) return meet_stale_candidate();
      const size_t leader = this->leader();
      machine_.tell("the leader dies while a follower that has dropped its state gets a snapshot");
      kill(leader);
      TRY(await({"SET", "0", ""}, "+OK", 1 - leader));
      return await({"DBSIZE"}, fmt::format(":{}\r", keys_), 2);
    });
  }

  // A majority has the snapshot, so the candidate could not win even with this vote. Only `watch_` sees a wrong one.
  Result<void> meet_stale_candidate() {
    machine_.tell("three nodes die, and one returns whose log is older than the dropped one");
    for (const size_t at : {0, 1, 3}) kill(at);
    return with_node(4, env_->network, [&]() -> Result<void> {
      const auto campaigns = [this] {
        return replica_on(4) && replica_on(4)->raft().status().role == raft::Role::kPreCandidate;
      };
      for (const Instant end = now() + kPatience; !campaigns(); sleep_for(*env_, 50ms))
        TRY(demand(now() < end, "a replica without a leader does not campaign"));
      sleep_for(*env_, 3 * configs_[0].election_timeout);
      return with_node(0, env_->network, [&] { return await({"DBSIZE"}, fmt::format(":{}\r", keys_), 2); });
    });
  }

  Result<void> reshard() {
    TRY(await({"SET", "0", ""}, "+OK", 2));
    Caller caller = TRY(connect());
    BusyCollections collections(machine_);
    TRY(collections.fill(caller));
    const auto has_switched = [this] { return servers_[0]->local.data_shards() == 2; };
    TRY(await({"MNEME.RESHARD", "BEGIN", "2", "", "100"}, ":1"));
    for (const Instant end = now() + kPatience; !has_switched(); sleep_for(*env_, 3ms)) {
      TRY(demand(now() < end, "a reshard beside busy collections does not succeed"));
      TRY(collections.change(caller));
    }
    return collections.compare(caller);
  }

  Result<void> evict_beside_distant_follower() {
    TRY(await({"CONFIG", "SET", "maxmemory-policy", "allkeys-lru", "max-data", "200kb"}, "+OK"));
    TRY(load(200));
    const uint64_t usual = TRY(write_for(2s));
    SlowNetwork link(*env_);
    link.outgoing_delay = 1ms * machine_.draw(150, 300);
    return with_node(2, link, [&]() -> Result<void> {
      TRY(await({"EXISTS", "absent"}, ":0", 2));
      TRY(write_for(3s));  // until the node has been found to be far away
      const uint64_t rate = TRY(write_for(3s));
      machine_.tell(fmt::format("beside a distant follower, a cache takes {} of {} keys a second", rate, usual));
      return demand(2 * rate >= usual,
                    "a cache takes {} new keys a second beside a dead follower, but {} beside a "
                    "distant one",
                    usual, rate);
    });
  }

  Result<void> fill_disks() {
    TRY(await({"CONFIG", "SET", "maxmemory-policy", "allkeys-lru"}, "+OK"));
    TRY(load(200));
    sleep_for(*env_, 2s);
    machine_.tell("another program fills the disks");
    for (const Instant end = now() + 1s * machine_.draw(2, 20); now() < end; sleep_for(*env_, 200ms))
      machine_.disk().failures.space = machine_.disk().bytes_used();
    machine_.disk().failures.space = kDiskBytes;
    TRY(await({"SET", "0", ""}, "+OK"));
    const int64_t keys = TRY(TRY(connect()).call({"DBSIZE"})).integer;
    return demand(std::cmp_equal(keys, writes_), "disks that were full for a moment leave a cache {} of {} keys", keys,
                  writes_);
  }

  ToolMachine& machine_;
  const Exercise exercise_;
  Tuning tuning_;
  std::vector<node::Config> configs_;
  std::array<node::Server*, kMaxNodes> servers_{};
  std::array<fiber::Scope*, kMaxNodes> processes_{};  // Null for a node that was killed.
  LogIndex stale_index_;                              // until the third node is beyond it, its disk has little room
  uint64_t room_beside_stale_state_ = 0;
  Env* env_ = nullptr;  // The environment of the process.
  DroppedLogWatch watch_{env_};
  uint64_t keys_ = UINT64_MAX;
  uint64_t writes_ = 0;
};

}  // namespace

Result<void> drill_repairs(ToolMachine& machine, uint64_t rounds) {
  using enum RepairDrill::Exercise;
  // BUGGIFY and the tails of latencies would blur the rates.
  machine.world().calm_down();
  if (machine.disk().options().read_ns > 100'000) machine.disk().speed_up(100);
  for (; rounds > 0; --rounds)
    for (const auto exercise :
         {kNarrowLink, kLowSnapshotRate, kSmallDisk, kStaleCandidate, kReshard, kDistantFollower, kFilledDisks})
      TRY(RepairDrill(machine, exercise).run());
  return {};
}

}  // namespace mneme::sim
