// A cluster of one node with a tiny cache, which runs in one process with its clients. All
// functions that return a Result suspend; a client's kCorrupt is a ToolMachine::violation().
#pragma once

#include <fmt/ranges.h>

#include "core/backup/remote.h"
#include "core/cluster/config.h"
#include "core/node/node.h"
#include "sim/store/clients/mixer/mixer.h"
#include "sim/store/cluster/disks/tool_machine.h"
#include "sim/store/cluster/stored_state.h"
#include "sim/store/oracles/parts.h"

namespace mneme::sim {

class LoneNode {
 public:
  static constexpr char kDirectory[] = "node";  // must exist on the machine's disk
  static constexpr char kPassword[] = "drill";  // The password of all users.
  using Client = std::function<Result<void>(const Mixer::Client&)>;

  // `memory_bytes` is the value of --max-memory; 0 means no limit.
  LoneNode(ToolMachine& machine, uint64_t shards, size_t memory_bytes) : machine_(machine), tuning_(machine.tuning()) {
    if (machine.draw(0, 1) == 0) tuning_ = with_small_storage(tuning_, Fate(machine.draw(0, UINT32_MAX)));
    if (machine.draw(0, 3) == 0) tuning_.file_bytes = size_t{128} << machine.draw(0, 2);  // merges of many steps
    // The format fixes the size of a filter's pages, so only a wasteful filter has several.
    if (machine.draw(0, 3) == 0) tuning_.filter_bits = size_t{1024} << machine.draw(0, 3);
    tuning_.scan_items = size_t{1} << machine.draw(0, 8);
    tuning_.remembered_creations = size_t{1} << machine.draw(0, 8);
    tuning_.waiting_reads = kRealTuning.waiting_reads;  // a lower value would refuse reads
    // Lower values of these two would disconnect a subscriber.
    tuning_.all_unsent_bytes = kRealTuning.all_unsent_bytes;
    tuning_.unsent_bytes = kRealTuning.unsent_bytes;
    tuning_.cache_bytes = size_t{64} << machine.draw(0, 10);
    tuning_.eval_script_bytes = size_t{512} << machine.draw(0, 4);
    tuning_.packed_fields = machine.draw(1, 4);
    tuning_.shared_units = size_t{1} << machine.draw(0, 6);
    tuning_.wanted_bytes = size_t{256} << machine.draw(0, 6);
    if (machine.draw(0, 2) == 0) tuning_.tracked_bytes = size_t{256} << machine.draw(0, 2);
    if (machine.draw(0, 3) == 0) tuning_.recent_change_bytes = size_t{256} << machine.draw(0, 4);
    tuning_.swept_keys = machine.draw(1, 4);
    tuning_.least_collection_bytes = limits::kKiB;
    config_.listen = {machine.name(), 7000};
    config_.server = &server_;
    config_.max_memory_bytes = memory_bytes;
    config_.password = kPassword;
    config_.request_timeout = config_.client_silence = 60s;  // nothing here is judged by time
    config_.election_timeout = 10s;  // so that what is renewed at this interval hides no lost wake-up
    config_.segment_bytes = 16 * limits::kKiB;
    config_.checkpoint_log_bytes = limits::kKiB << machine.draw(0, 2);
    config_.shards = static_cast<uint32_t>(shards);
  }
  virtual ~LoneNode() = default;

  bool has_previous_version() const { return config_.cluster_version < kClusterVersion; }

  // Starts the node, and runs the client. `kinds` and the result are those of
  // ToolMachine::run().
  Result<void> run(const Client& client, uint64_t kinds = 0) {
    if (machine_.draw(0, 3) == 0) {
      config_.cluster_version = kClusterVersion;
      config_.entry_version = 0;
    }
    auto program = [&](Env& own) {
      // Some kinds of read stall, so that clients and flushes overtake the fiber that makes them.
      auto stall = [&, choice = machine_.draw(0, UINT32_MAX), left = 16, reads = 0](const DiskCall& call) mutable {
        // With tiny pages and a tiny cache, one command may make thousands of reads. As in a tight run, the disk then
        // becomes fast, and the command only has to end.
        constexpr int kSlowReads = 3000;
        if (call.verb == DiskCall::Verb::kRead && ++reads == kSlowReads && machine_.disk().options().read_ns > 100'000)
          machine_.disk().speed_up(20);
        if (reads >= kSlowReads) return Result<void>();
        if (call.verb == DiskCall::Verb::kRead && mix(call.kind + choice) % 8 == 0 && left-- > 0)
          sleep_for(own, 1ms * machine_.draw(1, 500));
        // No client waits for these fibers, so whole steps of the client may overtake them.
        const std::string_view fiber = own.scheduler.current().name();
        if (call.verb == DiskCall::Verb::kRead &&
            (fiber == "warming" ? choice % 4 != 0 : fiber == "compactions" && choice % 4 == 0 && left-- > 0))
          sleep_for(own, 1ms * (1 << machine_.draw(3, 9)));
        if (call.verb == DiskCall::Verb::kRead && fiber == "loader" && choice % 3 == 0)
          sleep_for(own, 1ms * machine_.draw(0, 8));  // About as long as a commit takes.
        return Result<void>();
      };
      GuardedDisk directory(own, stall, kDirectory);
      Env node_env = directory.env(tuning_);
      Env env = with_tuning(own, tuning_);
      return fiber::with_scope(env.scheduler, [&](fiber::Scope& scope) -> Result<void> {
        scope.spawn_daemon("lone node", [&] { return node::run_node(node_env, config_); });
        auto connect = [&]() -> Result<Caller> {
          Caller caller = TRY(Caller::open(env, machine_.world(), config_.listen, config_.request_timeout));
          caller.may_lack_memory = config_.max_memory_bytes != 0;
          TRY(caller.call({"AUTH", kPassword}));
          return caller;
        };
        std::optional<Caller> caller;
        auto attempt = [&]() -> Result<void> {
          TRY(await_start(env, caller.emplace(TRY(connect()))));
          return begin({env, *caller, connect});
        };
        // Until the node has started, and keys have expired.
        Result<void> result = attempt();
        for (Duration pause = 10ms; is_refused(result) && pause < 30s; pause *= 2) {
          sleep_for(env, pause);
          result = attempt();
        }
        if (result) result = client({env, *caller, connect});
        return is_corrupt(result) ? machine_.violation(result.error().message) : result;
      });
    };
    return machine_.run(program, kinds);
  }

  // The remaining methods are for the client that run() calls.
  backup::Access access(Env& env, const std::string& user = "default") const {
    auto log_in = [&env, user](const env::Address& address) -> Result<std::unique_ptr<env::Stream>> {
      auto stream = TRY(env.network.connect(address));
      TRY(stream->write(as_bytes(fmt::format("AUTH {} {}\r\n", user, kPassword))));
      std::string reply;
      while (!reply.ends_with('\n') && TRY(env::read_more(*stream, reply)) > 0) continue;
      if (reply != "+OK\r\n") return fail(ErrorCode::kUnavailable, "AUTH got " + reply);
      return stream;
    };
    return {.node = config_.listen, .connect = log_in, .reply_timeout = config_.request_timeout};
  }

  // Does nothing on a node with one shard. The split goes on beside the client's next steps.
  Result<void> begin_split(Caller& caller) {
    if (config_.shards == 1) return {};
    ++splits_;
    const auto reply =
        caller.call({"MNEME.SPLIT", std::to_string(machine_.draw(2, 1 + config_.shards))}, {.error = ""});
    return is_refused(reply) ? Result<void>() : error_of(reply);  // the meta group may still be replaying its log
  }

  // A wrong sum, a stale record or an entry that has come back may never reach a reply.
  Result<void> check_inside() const {
    if (server_ == nullptr) return {};
    if (const auto wrong = recount(*server_, /*is_at_rest=*/false).finding)
      return corrupt("{}\n{}", wrong->summary, last_writes());
    Machine& machine = *machine_.world().find_machine(machine_.name());
    for (const auto& [group, replica] : server_->local.replicas.all()) {
      if (replica->machine().waiting()) continue;
      const Result<void> verified = verify_stored(machine, replica->machine().table(), std::string(kDirectory) + "/");
      if (!verified) return corrupt("in group {}, {}", group, verified.error().message);
    }
    return {};
  }

 protected:
  // Two interruptions at the same entry of a replay halt a replica for a while. An election follows.
  void wait_for_halts(Env& env) const {
    const auto is_halted = [](const auto& one) { return one.second->halt() != nullptr; };
    while (server_ != nullptr && std::ranges::any_of(server_->local.replicas.all(), is_halted))
      sleep_for(env, config_.election_timeout);
  }

  Result<void> await_start(Env& env, Caller& caller) const {
    wait_for_halts(env);
    if (!TRY(caller.call({"INFO", "consensus"}))
             .text.contains(fmt::format("\ncluster_version:{}", config_.cluster_version)))
      return fail(ErrorCode::kUnavailable, "the node has not founded its cluster");
    TRY(caller.call({"PING"}));  // fails until the replicas are open
    wait_for_halts(env);
    return {};
  }

  // Called after each start, before the client, and again after a refusal.
  virtual Result<void> begin(const Mixer::Client& /*client*/) { return {}; }
  virtual std::string last_writes() const { return {}; }  // For the report of a failure.

  ToolMachine& machine_;
  Tuning tuning_;
  node::Config config_;
  node::Server* server_ = nullptr;
  int splits_ = 0;  // Those that begin_split() has asked for.
};

}  // namespace mneme::sim
