// One attempt of a unit to lock its keys and to commit: the coordinator's part in core/kv/locks/two_phase_commit.h.
//
// Pure: it makes requests and judges their replies. The caller sends them, and has all timeouts (coordinator.h).
//
//   attempt.take_shards(batches = attempt.ask_for_shards(map, ...));   // only to escalate: LOCK; send them in between
//   attempt.want(parts, scripts);
//   do {
//     auto batches = attempt.ask(owner_of);       // PREPARE and FETCH; send them
//     answer = attempt.take(*batches);
//   } while (answer == kWait || answer == kAskAgain || (answer == kTaken && attempt.wants_more()));
//   ... run_privately(attempt.fetched()), and want() whatever that misses ...
//   Request run = attempt.commit(changes, ...);   // send it to the primary
//   attempt.take_commit(run);
//   Unlocking unlocking = attempt.unlock(0);      // allowed at any step, and always the last
//
// tests/golden/commits has scripts that show each rule.
#pragma once

#include <map>
#include <optional>

#include "core/kv/transactions/private_run.h"
#include "core/service/transactions/shard_clocks.h"
#include "core/service/transactions/unlocking.h"

namespace mneme::node {

// The newest transaction age and the primaries' rounds, as the coordinator has learnt them from the replies to PREPARE
// and COMMIT.
struct ParticipantInfo {
  kv::Age newest_age = 0;
  std::map<GroupId, uint64_t> rounds;  // Only rounds above 0.

  void note_round(GroupId group, uint64_t round) {
    if (round > 0) rounds[group] = std::max(rounds[group], round);
  }
};

class CommitAttempt {
 public:
  struct Context {
    const Tuning& tuning;
    Probes& probes;
    ParticipantInfo& participant_info;
    size_t max_bytes;  // The max bytes that the transaction may fetch.
    size_t max_keys = tuning.locked_keys;
  };
  CommitAttempt(const Context& context, const kv::TransactionId& id, kv::Age age)
      : context_(context), id_(id), age_(age) {}

  bool is_escalated() const { return is_escalated_; }

  // Begins to lock the keys of the parts, and to fetch the parts. Only the first call may ask the primary for scripts.
  void want(std::vector<kv::WantedPart> parts, std::vector<kv::WantedScript> scripts = {});
  // Further parts for the last want(), which differ from all earlier ones.
  void want_also(std::span<const kv::WantedPart> parts) { wanted_.insert(wanted_.end(), parts.begin(), parts.end()); }
  // Before want(): asks only for this key, so a refusal leaves no lock behind.
  void want_first(kv::WantedPart part) { wanted_.push_back(std::move(part)); }
  bool wants_more() const { return !wanted_.empty(); }
  // Returns the requests for the parts that are still wanted; with very many keys, only for some of them. Returns
  // nullopt if the transaction has too many keys.
  std::optional<ShardBatches> ask(const OwnerOfKey& owner_of);
  // Ordered from best to worst.
  enum class Answer : uint8_t {
    kTaken,
    kWait,       // Wait for a younger transaction, at blocker().
    kAskAgain,   // The participant at blocker() has not answered, or was split.
    kGiveWay,    // Give way to an older transaction or a barrier, at blocker().
    kBroken,     // a lock is lost
    kTooLong,    // the values exceed Context::max_bytes
    kTooLarge,   // Set by the caller: another limit is exceeded.
    kRestoring,  // a participant is loading a backup
  };
  Answer take(ShardBatches& answered, ShardClocks::RoundTrip trip = {});
  // The first step of an escalated transaction, which then only fetches. Any answer but kTaken ends the attempt.
  ShardBatches ask_for_shards(const shard::Map& map, bool passes_restore);
  // The unit uses the log time of `timekeeper`, or else that of the first shard.
  Answer take_shards(const ShardBatches& answered, ShardClocks::RoundTrip trip, GroupId timekeeper);
  // Makes the transaction large. After kTooLong, the attempt may then go on.
  void allow(size_t max_bytes) {
    context_.max_bytes = max_bytes;
    is_large_ = true;
  }

  // Returns the COMMIT request. `changes` is keyed by key. This function fills in the transaction, releases and locks
  // of `rest`. The session of `meta` keeps its replies at `first_key`.
  replica::Request commit(std::map<std::string, std::string> changes, kv::Commit rest,
                          std::optional<std::string_view> first_key, const kv::CommandMeta& meta);
  enum class State : uint8_t {
    kOpen,     // the transaction has no effect
    kInDoubt,  // COMMIT may commit at any time
    kCommitted,
    kOldRound,  // The primary has refused COMMIT, and ParticipantInfo has its current round.
  };
  State take_commit(const replica::Request& run);

  // The result has no keys while the transaction is in doubt, and refers to this object. For `reserving`, see
  // kv::Unlock.
  Unlocking unlock(kv::Age reserving) const;

  struct Blocker {
    GroupId group;
    std::vector<std::string> keys;
    uint64_t lock_id = 0;  // The lock that keeps the transaction from locking the shard.
  };
  const Blocker& blocker() const { return blocker_; }
  // The hashes of the keys that were refused in the last take().
  const std::vector<uint64_t>& refused_keys() const { return refused_keys_; }
  // The limit that was exceeded, after kTooLong or after ask() has returned nullopt.
  const kv::Refusal& exceeded() const { return exceeded_; }
  size_t key_bytes() const { return key_bytes_; }
  size_t fetched_bytes() const { return fetched_bytes_; }
  size_t participants() const { return clocks_.participants(); }
  const kv::TransactionId& id() const { return id_; }
  kv::FetchedKeys& fetched() { return fetched_; }

 private:
  // The request to one participant in a round.
  struct Asking {
    std::vector<std::string> keys;  // The keys that the participant must lock first.
    kv::Fetch fetch;
    bool prepares = false;
  };

  void plan(const OwnerOfKey& owner_of);
  bool has_too_many_keys();
  Answer take_shard(GroupId group, const replica::Request& request, ShardClocks::RoundTrip trip);
  // Returns one release for each key that may be locked, or has changed under a shard lock.
  kv::KeyReleases releases(bool with_changes) const;
  void add_requests(const Asking& asking, std::deque<replica::Request>& requests) const;
  Answer take(GroupId group, const Asking& asking, std::deque<replica::Request>& requests, ShardClocks::RoundTrip trip);
  Answer take_fetched(GroupId group, const kv::Fetch& fetch, replica::Request& request);

  Context context_;
  const kv::TransactionId id_;
  const kv::Age age_;
  // The lock id of each key that may be locked; 0 if it is unknown.
  std::map<std::string, uint64_t, std::less<>> lock_ids_;
  size_t key_bytes_ = 0;  // The size of those keys.
  bool is_escalated_ = false;
  bool is_large_ = false;
  std::map<GroupId, kv::LockedSlots> shard_locks_;  // Has every shard that may be locked.
  ShardClocks clocks_;
  GroupId home_ = id_.primary;  // The shard that is asked for the scripts.
  bool has_home_answered_ = false;
  size_t parts_of_round_ = SIZE_MAX;  // The max parts in a round; lowered after a reply that was too long.
  kv::FetchedKeys fetched_;
  size_t fetched_bytes_ = 0;
  size_t gatherings_ = 0;
  std::deque<kv::WantedPart> wanted_;
  std::vector<kv::WantedScript> wanted_scripts_;
  std::map<GroupId, Asking> askings_;  // between ask() and take()
  Blocker blocker_;
  std::vector<uint64_t> refused_keys_;
  kv::Refusal exceeded_;
  State state_ = State::kOpen;
  std::map<std::string, std::string> changes_;
  kv::ShardReleases shard_changes_;
  std::string is_unlocked_;  // see kv::CommitReply
};

}  // namespace mneme::node
