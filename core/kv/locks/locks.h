// The locked keys of a shard, and the reservations of units that wait for them. Replicated state; see
// two_phase_commit.h.
//
// A lock is on a name, in all databases. While a key is locked, its clock stands still, so it does not expire
// (EntryClock::log_time_of()).
//
// Reservations prevent starvation. A unit that is refused reserves its keys, and younger transactions then cannot lock
// these. A reservation ends when its unit gets the key, or kReservedMs after the key became free.
//
// A shard lock is a lock on every name. A transaction gets one only while the shard has no other lock. Its *claim* lets
// those locks drain: younger transactions get no further ones. Neither side starves:
//
//   - A claim holds others back for kClaimMs, then lets them pass for as long, and so on.
//   - After a shard lock comes a *cooldown* of the same duration, up to kClaimMs, in which the shard grants no further
//     shard lock.
//
// A barrier refuses all PREPAREs for a stated time, so the shard soon has no locks. Only barriers time out.
// The seal of a reshard (core/kv/upkeep/reshard.h) is stored as a barrier without an end.
#pragma once

#include <map>
#include <optional>
#include <span>
#include <string>
#include <string_view>

#include "core/kv/locks/two_phase_commit.h"
#include "core/shard/slot_rules.h"

namespace mneme::kv {

struct Lock {
  TransactionId transaction;
  Age age = 0;
  uint64_t lock_id = 0;  // numbers the PREPAREs of a shard; a split child continues the count
  int64_t at_ms = 0;     // log time of that PREPARE
};

struct Barrier {
  int64_t until_ms = 0;  // log time
  bool stops_writes = false;
};

// What a transaction must do about some keys. The values are part of the reply to PREPARE.
enum class PrepareVerdict : uint8_t { kTake, kWait, kGiveWay };

class Locks {
 public:
  static constexpr int64_t kReservedMs = 100;
  static constexpr int64_t kClaimMs = 1000;
  using Keys = std::span<const std::string_view>;

  const std::map<std::string, Lock, std::less<>>& all() const { return locks_; }  // Leaves out the shard lock.
  const Lock* of_shard() const { return shard_lock_ ? &*shard_lock_ : nullptr; }
  size_t count() const { return locks_.size() + (shard_lock_ ? 1 : 0); }
  bool is_idle() const { return locks_.empty() && reservations_.empty() && barriers_.empty() && !has_escalation(); }
  const Lock* find(std::string_view key) const;  // Returns null if the key is free.
  const Lock* oldest() const;                    // Returns the lock with the lowest id, or null if there is none.
  bool has_locks_of(const TransactionId& transaction) const;
  bool has_lock_id(uint64_t lock_id) const;
  uint64_t last_lock_id() const { return last_lock_id_; }
  Age newest_age() const { return newest_age_; }  // The highest age that any request for a lock has had.

  PrepareVerdict judge(const TransactionId& transaction, Age age, Keys keys, int64_t now_ms) const;
  // Locks all keys, or reserves all. Keys that the transaction has already keep their lock id.
  PrepareVerdict prepare(const TransactionId& transaction, Age age, Keys keys, int64_t now_ms);
  void unlock(std::string_view key, int64_t now_ms);  // The key must be locked.
  void reserve(std::string_view key, Age age, int64_t now_ms);
  void end_reservation(std::string_view key, Age age);

  // Locks the whole shard, or claims it. The transaction must not wait with the locks of other shards.
  [[nodiscard]] bool lock_shard(const TransactionId& transaction, Age age, int64_t now_ms);
  // The shard must be locked. Set `keeps_claim` if the unit has not got all shards, and will ask again.
  void unlock_shard(bool keeps_claim, int64_t now_ms);

  // Returns the barrier's end, which a repeated call does not move. Returns 0 if the shard has too many barriers.
  int64_t raise_barrier(uint64_t id, Barrier barrier);
  int64_t lift_barrier(uint64_t id);  // Returns the barrier's end, or 0 if it has expired.
  bool has_barrier(int64_t now_ms) const;
  bool stops_writes(int64_t now_ms) const;
  uint64_t seal() const { return seal_; }  // The reshard attempt that has sealed the shard, or 0.
  void set_seal(uint64_t attempt);

  void expire(int64_t now_ms);  // Drops expired reservations, claims and barriers. Called for each log entry.
  // Moves the keys with slots from `at` on to `to`, which is new.
  void split(uint16_t at, const shard::SlotRules& rules, Locks& to);

  uint64_t digest() const;  // 0 if the shard has never had a transaction or a barrier
  void encode(std::string& out) const;
  void decode(Reader& in);  // Call this on a new object, and check in.ok() afterwards.
  // The shard lock, the claim and the cooldown are encoded separately, because earlier releases lack them.
  bool has_escalation() const { return shard_lock_ || claim_ || cooldown_until_ms_ != 0; }
  void encode_escalation(std::string& out) const;
  void decode_escalation(Reader& in);

 private:
  // Maps key and age to the log time at which the reservation ends.
  using Reservations = std::map<std::pair<std::string, Age>, int64_t>;

  struct Claim {
    Age age = 0;
    int64_t since_ms = 0;  // The log time from which the claim holds other transactions back.
    int64_t until_ms = 0;  // Each request of the unit extends it.
  };

  bool has_older_claim(Age age, int64_t now_ms) const;
  bool holds_back(Age age, int64_t now_ms) const;
  void add_lock(std::string_view key, const Lock& lock);
  void set_reservation(std::string_view key, Age age, int64_t until_ms);
  Reservations::iterator erase_reservation(Reservations::iterator reservation);

  std::map<std::string, Lock, std::less<>> locks_;
  std::optional<Lock> shard_lock_;  // Set only while locks_ is empty.
  std::optional<Claim> claim_;      // Belongs to the oldest unit that wants the shard.
  int64_t cooldown_until_ms_ = 0;
  Reservations reservations_;
  std::map<uint64_t, Barrier> barriers_;
  uint64_t seal_ = 0;  // The id of the barrier that is the seal, or 0.
  uint64_t last_lock_id_ = 0;
  Age newest_age_ = 0;
  uint64_t sum_ = 0;  // The sum of the hashes of all locks and reservations.
};

}  // namespace mneme::kv
