// Executes the units of this node's clients that need keys of several shards. core/kv/locks/two_phase_commit.h has the
// protocol.
//
//   coordinator.start(scope);
//   coordinator.execute(unit, deadline);   // suspends; then each request of the unit has its outcome and reply
//
// The client gets its reply when the home has committed. The keys go back in the background; whatever that leaves
// undone, the leaders of the shards complete (settler.h).
//
// A short command may move megabytes, which are copied several times on their way. So a loan that finds more than a
// 32nd of its limit begins again as a large one, and the large loans of a node take turns.
//
// A slow unit pauses as on a replica, so it has the same budget.
#pragma once

#include <functional>
#include <set>
#include <span>

#include "core/replica/storage.h"
#include "core/service/transactions/commit_attempt.h"
#include "core/service/transactions/crossings.h"
#include "core/service/transactions/key_queues.h"
#include "core/service/transactions/script_sources.h"

namespace mneme::node {

class Coordinator {
 public:
  using Lister = std::function<void(replica::Request&)>;  // executes a KEYS or a SCAN; suspends

  // All references outlive the Coordinator.
  Coordinator(Env& env, const Config& config, const Identity& identity, const MapCache& map, ShardCalls& calls,
              replica::Storage& storage, replica::ReplyMemory& reply_memory, Lister list);

  void start(fiber::Scope& scope) { scope_ = &scope; }

  // `unit`: one request or a transaction, none of which concerns all keys. kNotDone: the time is over; or the unit has
  // a session that does not admit it, so sending it to its shard gives the reply.
  // False: the unit exceeds a limit of loans, and has the error as its reply.
  bool execute(std::span<replica::Request* const> unit, Instant deadline);

  // False: this node will neither commit the loan nor return its keys.
  bool is_open(const kv::LoanId& loan) const { return open_.contains(loan.number); }
  // Sends PAID for the paid debts that no later RUN has taken along. Suspends.
  void report_paid_debts();
  bool has_paid_debts() const { return !paid_.empty(); }

  struct Counts {
    uint64_t committed = 0;
    uint64_t waits = 0;     // for a younger loan
    uint64_t restarts = 0;  // of a unit, after it has returned its keys
    uint64_t refused = 0;   // for a limit
    Crossings crossings;
  } counts;
  size_t large_bytes() const { return most_bytes() / 32; }
  size_t open_loans() const { return open_.size(); }

 private:
  struct Unit;
  struct OpenLoan;
  enum class Ending : uint8_t { kSettled, kRefused, kRestart, kRestartLater };

  std::shared_ptr<OpenLoan> open_loan(Unit& unit);
  Ending attempt(Unit& unit, const std::shared_ptr<OpenLoan>& open);
  kv::PrivateResult run(Unit& unit, const kv::Borrowed& borrowed);
  Loan::Answer gather(const Unit& unit, Loan& loan);
  Ending commit(Unit& unit, const std::shared_ptr<OpenLoan>& open, kv::PrivateResult result,
                std::vector<kv::ScriptEntry> scripts);
  Ending add_listing(Unit& unit, const std::shared_ptr<OpenLoan>& open, kv::ListingCall call);
  Ending stop(Unit& unit, const std::shared_ptr<OpenLoan>& open, Loan::Answer why);
  static Ending refuse(Unit& unit, const kv::Refusal& refusal);
  kv::Refusal over_limit(size_t bytes) const {
    return {kv::Refusal::kOverCrossShardLimit, env_.tuning.loan_keys, bytes};
  }
  void deliver(Unit& unit, const kv::Borrowed& borrowed, kv::PrivateResult& result);
  void give_back(const std::shared_ptr<OpenLoan>& open, kv::Age reserving);
  size_t most_bytes() const;  // that a unit writes
  size_t most_fetched_bytes() const;

  Env& env_;
  const Config& config_;
  const Identity& identity_;
  const MapCache& map_;
  ShardCalls& calls_;
  replica::Storage& storage_;
  replica::ReplyMemory& reply_memory_;
  Lister list_;
  fiber::Scope* scope_ = nullptr;
  KeyQueues queues_;
  KeyQueues large_turns_;  // has a single queue
  LenderNews news_;
  kv::ScriptTable script_cache_;
  uint64_t last_number_;  // begins at random, because locks may name the loans of an earlier process
  std::set<uint64_t> open_;
  std::map<GroupId, std::vector<kv::LoanId>> paid_;  // by home
};

}  // namespace mneme::node
