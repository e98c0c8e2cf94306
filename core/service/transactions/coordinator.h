// Executes the units of this node's clients that need keys of several shards. core/kv/locks/two_phase_commit.h has the
// protocol.
//
//   coordinator.start(scope);
//   coordinator.execute(unit, budget);   // suspends; then each request of the unit has its outcome and reply
//
// The client gets its reply when the primary has committed. The keys are unlocked in the background. If that fails, the
// leaders of the shards complete the work (resolver.h).
//
// A unit queues for its keys (key_queues.h), waits for memory (transaction_memory.h), and then makes attempts
// (commit_attempt.h), each together with the units behind it (commit_group.h). A slow unit pauses as on a replica, so
// it has the same budget of work. A unit that is about all keys, or has too many, locks whole shards in its attempts.
#pragma once

#include <functional>
#include <set>
#include <span>

#include "core/replica/storage.h"
#include "core/service/transactions/commit_attempt.h"
#include "core/service/transactions/commit_group.h"
#include "core/service/transactions/contention.h"
#include "core/service/transactions/crossings.h"
#include "core/service/transactions/key_queues.h"
#include "core/service/transactions/locked_listings.h"
#include "core/service/transactions/script_sources.h"
#include "core/service/transactions/transaction_memory.h"

namespace mneme::node {

class Coordinator {
 public:
  // Appends the reply to a command of a script that the client's node answers, such as PUBSUB NUMSUB. May suspend.
  using NodeCall = std::function<void(kv::Args args, std::string& out)>;

  // All references outlive the Coordinator.
  Coordinator(Env& env, const Config& config, const Identity& identity, const MapCache& map, ShardCalls& calls,
              replica::Storage& storage, replica::ReplyMemory& reply_memory, Lister list);

  void start(fiber::Scope& scope) { scope_ = &scope; }

  // Why a unit comes here.
  enum class Need : uint8_t {
    kLocks,     // The unit names keys of several shards, or has had too many conflicts.
    kComputed,  // The unit's script has computed a key of another shard, now or last time.
  };
  // For a unit that names keys of only one shard: true if its script will probably compute a key of another.
  bool has_lately_crossed(std::span<replica::Request* const> unit) const;

  // `unit` is one or more units of a client. The outcome kNotDone means that the time is over, or that the unit's
  // session does not admit it, so sending it to its shard gives the reply. Returns false if the unit exceeds a limit
  // and has the error as its reply, or if it consists of several units that must run singly.
  bool execute(std::span<replica::Request* const> unit, RequestBudget& budget, Need need, const NodeCall& ask_node);
  void note_refusal(const kv::Refusal& refusal);  // Counts a refusal that the client gets.

  // If this returns false, this node will neither commit the transaction nor unlock its keys.
  bool is_open(const kv::TransactionId& id) const { return open_.contains(id.number); }
  // Sends FORGET for the finished transactions that no later COMMIT has taken along. Suspends.
  void report_finished();
  bool has_finished() const { return !finished_.empty(); }

  struct Counts {
    uint64_t committed = 0;
    uint64_t commits = 0;        // Fewer than `committed`, because units share commits.
    uint64_t fetched_bytes = 0;  // Bytes fetched for those commits.
    uint64_t waits = 0;          // Waits for a younger transaction.
    uint64_t restarts = 0;       // Times that a unit has unlocked its keys and begun again.
    uint64_t escalations = 0;    // attempts that have locked all shards
    uint64_t refused = 0;        // Units refused because of a limit.
    Crossings crossings;
  } counts;
  // The max bytes of the requests that share a commit.
  size_t sub_batch_bytes() const { return memory_.small_bytes() / 2; }
  size_t large_bytes() const { return memory_.small_bytes(); }
  size_t open_attempts() const { return open_.size(); }

 private:
  struct Unit;
  struct OpenAttempt;
  struct Try;
  using Answer = CommitAttempt::Answer;
  enum class Ending : uint8_t { kSettled, kRefused, kRestart, kRestartLater, kTimeout };

  Ending keep_attempting(Unit& unit);
  bool await_blocker(Unit& unit, const kv::TransactionId& id);
  void excuse_wait(Unit& unit);
  Ending open_attempt(Unit& unit, const std::shared_ptr<OpenAttempt>& open);
  GroupId primary_of(const Unit& unit, std::optional<std::string_view> key) const;
  bool meets_hot_key(Try& one);
  Answer lock_shards(Try& one);
  Duration longest_listing(const Unit& unit) const;
  Ending list_under_locks(Try& one);
  Ending make_attempt(Try& one);
  Answer ask(Try& one, Instant deadline);
  Answer gather_named(Try& one, std::span<const kv::WantedPart> parts, std::vector<kv::WantedScript> scripts);
  Answer gather(Try& one);
  kv::PrivateResult run(Try& one);
  std::optional<Ending> add_answer(Try& one, kv::OutsideCall call);
  Ending commit(Try& one, kv::PrivateResult result, std::vector<kv::ScriptEntry> scripts);
  Ending escalate(Try& one);
  Ending stop(Try& one, Answer why);
  Ending refuse(Try& one, const kv::Refusal& refusal);
  bool dissolve(Try& one);
  bool hold(Try& one, size_t result_bytes);
  void give_room(Try& one);
  static void note_progress(Try& one);
  void deliver(Try& one, kv::PrivateResult& result);
  void unlock(const std::shared_ptr<OpenAttempt>& open, kv::Age reserving);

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
  TransactionMemory memory_;
  HotKeys hot_keys_;
  CrossingScripts crossing_scripts_;
  ParticipantInfo participant_info_;
  kv::ScriptTable script_cache_;
  uint64_t last_number_;  // Begins at a random value, because locks may name the transactions of an earlier process.
  std::set<uint64_t> open_;
  std::map<GroupId, std::vector<kv::TransactionId>> finished_;  // Keyed by primary.
};

}  // namespace mneme::node
