// Judges what the nodes' work costs their machines, mostly by the simulator's figures and not by the store's.
//
//   memory     A node with the option `memory` never has more than twice as much allocated, plus `memory_allowance`.
//              That is about the machine for which the default of --max-memory is meant. The allowance covers what does
//              not shrink with the budget, such as the buffers of connections. See sim/world/memory_ledger.h.
//              Nor may costly clients outrun the flushes in many shards at once.
//   long turn  No node computes for longer than `longest_turn` without letting its other fibers run.
//   long wait  While a committed entry waits, its replica does not compute or load for longer than `longest_wait`. So
//              other clients of a shard wait for one costly unit, and not for a pipeline. Not in an upgrade, where
//              units have no budget yet.
#include "core/service/server/server.h"
#include "sim/store/oracles/parts.h"

namespace mneme::sim {

namespace {

class KvCosts final : public RunPart {
 public:
  explicit KvCosts(KvCluster& cluster) : RunPart(cluster) {
    if (budget_kib_ != 0) ledger_.emplace(world_.trace(), nodes_.size());
  }

  void sample() override {
    const size_t max_bytes = (2 * budget_kib_ + size_of(KvOption::memory_allowance)) * limits::kKiB;
    const int64_t max_ms = options_[KvOption::longest_turn];
    MemoryLedger::measure_mappings();
    for (uint32_t n = 1; n <= nodes_.size(); ++n) {
      if (ledger_ && ledger_->peak(n) > max_bytes)
        report("memory", "n{} had allocated {} bytes; with a budget of {} KiB, its limit is {} bytes{}", n,
               ledger_->peak(n), budget_kib_, max_bytes, account_of(n));
      if (const int64_t ms = world_.machine(n).cpu().longest_work() / kMillisecond; max_ms != 0 && ms > max_ms)
        report("long turn", "n{} computed for {} ms without a heartbeat; the limit is {} ms", n, ms, max_ms);
      if (options_[KvOption::old_entries] != 0) continue;
      if (options_[KvOption::longest_wait] != 0) check_waits(n);
      if (options_[KvOption::costly] != 0) check_unflushed(n);
    }
  }

  void end() override {
    sample();
    ledger_.reset();
  }

 private:
  // A replica that was seen with committed entries to apply.
  struct Wait {
    std::weak_ptr<const replica::Replica> replica;
    LogIndex applied;
    uint64_t work = 0;  // The work of its state machine when the replica was first seen at that index.
  };

  // A further line for a report, which tells where to look.
  std::string account_of(uint32_t n) {
    if (node_on(n) == nullptr) return {};
    std::string line = fmt::format("\nit has {} bytes now, and its account shows", ledger_->bytes(n));
    for (const auto& [consumer, bytes] : node_on(n)->local.storage.account.statement())
      if (bytes != 0) line += fmt::format(" {}={}", consumer, bytes);
    return line;
  }

  // A single unit may write as much as the budget, so this does not judge changes that are mostly in one shard.
  void check_unflushed(uint32_t n) {
    if (node_on(n) == nullptr) return;
    size_t largest = 0;
    for (const auto& replica : replicas_of(n))
      largest = std::max(largest, replica->machine().table().contents.runs.unflushed_bytes());
    const size_t all = *node_on(n)->local.storage.cache->run_bytes();
    if (all > budget_kib_ * limits::kKiB * 3 / 4 && all > 2 * largest)
      report("memory", "n{} has {} bytes of changes that wait for a flush; its budget is {} KiB", n, all, budget_kib_);
  }

  void check_waits(uint32_t n) {
    for (const auto& replica : replicas_of(n)) {
      const kv::StateMachine& state = replica->machine();
      if (replica->raft().status().commit <= state.applied()) continue;
      Wait& wait = waits_[{n, replica->group()}];
      if (wait.replica.lock() != replica || wait.applied != state.applied())
        wait = {replica, state.applied(), state.work()};
      const int64_t ms = static_cast<int64_t>(state.work() - wait.work) * options_["work_time"] / 100 / kMillisecond;
      if (ms > options_[KvOption::longest_wait])
        report("long wait", "n{} has worked for {} ms in group {} without finishing entry {}; the limit is {} ms", n,
               ms, replica->group(), wait.applied.next(), options_[KvOption::longest_wait]);
    }
  }

  const size_t budget_kib_ = size_of(KvOption::memory);
  std::map<std::pair<uint32_t, GroupId>, Wait> waits_;  // Indexed by machine and group.
  std::optional<MemoryLedger> ledger_;                  // Empty if the nodes have no budget.
};

}  // namespace

PartPtr make_costs(KvCluster& cluster) { return std::make_unique<KvCosts>(cluster); }

}  // namespace mneme::sim
