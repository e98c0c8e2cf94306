// Executes the units of this node's clients that need keys of several shards. core/kv/locks/two_phase_commit.h has the
// protocol.
//
//   coordinator.start(scope);
//   coordinator.execute(unit, deadline);   // suspends; then each request of the unit has its outcome and reply
//
// The client gets its reply when the primary has committed. The keys are unlocked in the background; whatever that
// leaves undone, the leaders of the shards complete (resolver.h).
//
// A short command may move megabytes, which are copied several times on their way. So a transaction that finds more
// than a 32nd of its limit begins again as a large one, and the large transactions of a node take turns.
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
  // False: the unit exceeds a limit of cross-shard transactions, and has the error as its reply.
  bool execute(std::span<replica::Request* const> unit, Instant deadline);

  // False: this node will neither commit the transaction nor unlock its keys.
  bool is_open(const kv::TransactionId& id) const { return open_.contains(id.number); }
  // Sends FORGET for the finished transactions that no later COMMIT has taken along. Suspends.
  void report_finished();
  bool has_finished() const { return !finished_.empty(); }

  struct Counts {
    uint64_t committed = 0;
    uint64_t waits = 0;     // for a younger transaction
    uint64_t restarts = 0;  // of a unit, after it has unlocked its keys
    uint64_t refused = 0;   // for a limit
    Crossings crossings;
  } counts;
  size_t large_bytes() const { return most_bytes() / 32; }
  size_t open_attempts() const { return open_.size(); }

 private:
  struct Unit;
  struct OpenAttempt;
  enum class Ending : uint8_t { kSettled, kRefused, kRestart, kRestartLater };

  std::shared_ptr<OpenAttempt> open_attempt(Unit& unit);
  Ending make_attempt(Unit& unit, const std::shared_ptr<OpenAttempt>& open);
  kv::PrivateResult run(Unit& unit, const kv::FetchedKeys& fetched);
  CommitAttempt::Answer gather(const Unit& unit, CommitAttempt& attempt);
  Ending commit(Unit& unit, const std::shared_ptr<OpenAttempt>& open, kv::PrivateResult result,
                std::vector<kv::ScriptEntry> scripts);
  Ending add_listing(Unit& unit, const std::shared_ptr<OpenAttempt>& open, kv::ListingCall call);
  Ending stop(Unit& unit, const std::shared_ptr<OpenAttempt>& open, CommitAttempt::Answer why);
  static Ending refuse(Unit& unit, const kv::Refusal& refusal);
  kv::Refusal over_limit(size_t bytes) const {
    return {kv::Refusal::kOverCrossShardLimit, env_.tuning.loan_keys, bytes};
  }
  void deliver(Unit& unit, const kv::FetchedKeys& fetched, kv::PrivateResult& result);
  void unlock(const std::shared_ptr<OpenAttempt>& open, kv::Age reserving);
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
  ParticipantNews news_;
  kv::ScriptTable script_cache_;
  uint64_t last_number_;  // begins at random, because locks may name the transactions of an earlier process
  std::set<uint64_t> open_;
  std::map<GroupId, std::vector<kv::TransactionId>> finished_;  // by primary
};

}  // namespace mneme::node
