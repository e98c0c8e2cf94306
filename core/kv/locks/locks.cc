#include "core/kv/locks/locks.h"

#include <algorithm>
#include <utility>

#include "core/base/check.h"
#include "core/base/hash.h"

namespace mneme::kv {

namespace {

constexpr size_t kMaxBarriers = 64;

void encode_lock(std::string_view key, const Lock& lock, std::string& out) {
  Writer writer(out);
  writer.blob(key);
  lock.transaction.encode(out);
  writer.u64(lock.age);
  writer.u64(lock.lock_id);
  writer.i64(lock.at_ms);
}

uint64_t hash_of_lock(std::string_view key, const Lock& lock) {
  return fold(fold(fold(xxh3(key, lock.transaction.number), lock.age), lock.lock_id),
              static_cast<uint64_t>(lock.at_ms));
}

uint64_t hash_of_reservation(std::string_view key, Age age, int64_t until_ms) {
  return fold(xxh3(key, age), static_cast<uint64_t>(until_ms));
}

}  // namespace

const Lock* Locks::find(std::string_view key) const {
  const auto found = locks_.find(key);
  return found != locks_.end() ? &found->second : of_shard();
}

bool Locks::has_lock_id(uint64_t lock_id) const {
  if (shard_lock_) return shard_lock_->lock_id == lock_id;
  return std::ranges::any_of(locks_, [&](const auto& one) { return one.second.lock_id == lock_id; });
}

bool Locks::has_locks_of(const TransactionId& transaction) const {
  if (shard_lock_) return shard_lock_->transaction == transaction;
  return std::ranges::any_of(locks_, [&](const auto& one) { return one.second.transaction == transaction; });
}

const Lock* Locks::oldest() const {
  const auto found = std::ranges::min_element(locks_, {}, [](const auto& one) { return one.second.lock_id; });
  return found != locks_.end() ? &found->second : of_shard();
}

// --- Transactions

PrepareVerdict Locks::judge(const TransactionId& transaction, Age age, Keys keys, int64_t now_ms) const {
  if (has_barrier(now_ms) || holds_back(age, now_ms)) return PrepareVerdict::kGiveWay;
  if (shard_lock_) return shard_lock_->age <= age ? PrepareVerdict::kGiveWay : PrepareVerdict::kWait;
  PrepareVerdict verdict = PrepareVerdict::kTake;
  bool is_reserved_for_command = false;
  for (const std::string_view key : keys) {
    const Lock* lock = find(key);
    if (lock != nullptr && lock->transaction == transaction) continue;
    if (lock != nullptr && lock->age <= age) return PrepareVerdict::kGiveWay;
    if (lock != nullptr) verdict = PrepareVerdict::kWait;
    for (auto next = reservations_.lower_bound({std::string(key), 0});
         next != reservations_.end() && next->first.first == key && next->first.second < age; ++next) {
      if (lock == nullptr && next->second <= now_ms) continue;
      if (next->first.second != kAgeOfPlainCommand) return PrepareVerdict::kGiveWay;
      is_reserved_for_command = true;
    }
  }
  if (!is_reserved_for_command) return verdict;
  // The command may also need a key that this transaction has locked.
  return has_locks_of(transaction) ? verdict : PrepareVerdict::kWait;
}

PrepareVerdict Locks::prepare(const TransactionId& transaction, Age age, Keys keys, int64_t now_ms) {
  newest_age_ = std::max(newest_age_, age);
  const PrepareVerdict verdict = judge(transaction, age, keys, now_ms);
  if (verdict == PrepareVerdict::kTake) ++last_lock_id_;
  for (const std::string_view key : keys) {
    if (verdict != PrepareVerdict::kTake) {
      reserve(key, age, now_ms);
    } else if (find(key) == nullptr) {
      end_reservation(key, age);
      add_lock(key, {transaction, age, last_lock_id_, now_ms});
    } else {
      CHECK(find(key)->transaction == transaction);
    }
  }
  return verdict;
}

void Locks::add_lock(std::string_view key, const Lock& lock) {
  if (locks_.emplace(key, lock).second) sum_ += hash_of_lock(key, lock);
}

void Locks::unlock(std::string_view key, int64_t now_ms) {
  const auto lock = locks_.find(key);
  CHECK(lock != locks_.end());
  sum_ -= hash_of_lock(key, lock->second);
  for (auto next = reservations_.lower_bound({lock->first, 0}); next != reservations_.end() && next->first.first == key;
       ++next)
    set_reservation(key, next->first.second, now_ms + kReservedMs);
  locks_.erase(lock);
  CHECK(!is_idle() || sum_ == 0);
}

// --- The lock of the whole shard

bool Locks::has_older_claim(Age age, int64_t now_ms) const {
  return claim_ && claim_->until_ms > now_ms && claim_->age < age;
}

bool Locks::holds_back(Age age, int64_t now_ms) const {
  return has_older_claim(age, now_ms) && now_ms >= claim_->since_ms && (now_ms - claim_->since_ms) / kClaimMs % 2 == 0;
}

bool Locks::lock_shard(const TransactionId& transaction, Age age, int64_t now_ms) {
  newest_age_ = std::max(newest_age_, age);
  if (shard_lock_ && shard_lock_->transaction == transaction) return true;
  if (has_older_claim(age, now_ms)) return false;
  // An older unit takes over the claim of a younger one, so a series of them holds nobody back for longer.
  const int64_t since_ms = claim_ ? claim_->since_ms : std::max(now_ms, cooldown_until_ms_);
  claim_ = {age, since_ms, now_ms + kClaimMs};
  if (count() > 0 || has_barrier(now_ms) || now_ms < cooldown_until_ms_) return false;
  shard_lock_ = {transaction, age, ++last_lock_id_, now_ms};
  return true;
}

void Locks::unlock_shard(bool keeps_claim, int64_t now_ms) {
  CHECK(shard_lock_ && locks_.empty());
  const Lock lock = *std::exchange(shard_lock_, std::nullopt);
  if (keeps_claim) return;
  cooldown_until_ms_ = now_ms + std::min(now_ms - lock.at_ms, kClaimMs);
  if (claim_ && claim_->age == lock.age) claim_.reset();
  if (claim_) claim_->since_ms = cooldown_until_ms_;
}

// --- Reservations

void Locks::set_reservation(std::string_view key, Age age, int64_t until_ms) {
  const auto [reservation, is_new] = reservations_.try_emplace({std::string(key), age}, until_ms);
  if (!is_new) sum_ -= hash_of_reservation(key, age, std::exchange(reservation->second, until_ms));
  sum_ += hash_of_reservation(key, age, until_ms);
}

Locks::Reservations::iterator Locks::erase_reservation(Reservations::iterator reservation) {
  sum_ -= hash_of_reservation(reservation->first.first, reservation->first.second, reservation->second);
  return reservations_.erase(reservation);
}

void Locks::reserve(std::string_view key, Age age, int64_t now_ms) { set_reservation(key, age, now_ms + kReservedMs); }

void Locks::end_reservation(std::string_view key, Age age) {
  if (reservations_.empty()) return;
  if (const auto found = reservations_.find({std::string(key), age}); found != reservations_.end())
    erase_reservation(found);
}

// A unit that still waits renews its reservation. So abandoned reservations can expire even while their key stays
// locked, and do not pile up.
void Locks::expire(int64_t now_ms) {
  constexpr int64_t kAbandonedMs = 10 * kReservedMs;
  std::erase_if(barriers_, [&](const auto& one) { return one.second.until_ms <= now_ms; });
  if (claim_ && claim_->until_ms <= now_ms) claim_.reset();
  if (cooldown_until_ms_ <= now_ms) cooldown_until_ms_ = 0;
  for (auto next = reservations_.begin(); next != reservations_.end();) {
    const bool is_over = next->second <= now_ms && (next->second + kAbandonedMs <= now_ms || !find(next->first.first));
    next = is_over ? erase_reservation(next) : std::next(next);
  }
  CHECK(!is_idle() || sum_ == 0);
}

// --- Barriers

int64_t Locks::raise_barrier(uint64_t id, Barrier barrier) {
  if (barriers_.size() >= kMaxBarriers && !barriers_.contains(id)) return 0;
  return barriers_.try_emplace(id, barrier).first->second.until_ms;
}

int64_t Locks::lift_barrier(uint64_t id) {
  const auto lifted = barriers_.extract(id);
  return lifted ? lifted.mapped().until_ms : 0;
}

bool Locks::has_barrier(int64_t now_ms) const {
  return std::ranges::any_of(barriers_, [&](const auto& one) { return one.second.until_ms > now_ms; });
}

bool Locks::stops_writes(int64_t now_ms) const {
  return std::ranges::any_of(barriers_,
                             [&](const auto& one) { return one.second.stops_writes && one.second.until_ms > now_ms; });
}

void Locks::set_seal(uint64_t attempt) {
  if (seal_ != 0) barriers_.erase(seal_);
  seal_ = attempt;
  if (attempt != 0) barriers_[attempt] = {.until_ms = INT64_MAX, .stops_writes = true};
}

// --- The state as a whole

void Locks::split(uint16_t at, const shard::SlotRules& rules, Locks& to) {
  CHECK(to.is_idle());
  const size_t all_locks = locks_.size();
  to.barriers_ = barriers_;
  to.shard_lock_ = shard_lock_;
  to.last_lock_id_ = last_lock_id_;
  to.newest_age_ = newest_age_;
  for (auto next = reservations_.begin(); next != reservations_.end();)
    next = rules.slot_of(next->first.first) >= at ? erase_reservation(next) : std::next(next);
  std::erase_if(locks_, [&](const auto& one) {
    if (rules.slot_of(one.first) < at) return false;
    sum_ -= hash_of_lock(one.first, one.second);
    to.add_lock(one.first, one.second);
    return true;
  });
  CHECK(locks_.size() + to.locks_.size() == all_locks);
}

uint64_t Locks::digest() const {
  uint64_t digest = newest_age_ != 0 ? fold(fold(sum_, last_lock_id_), newest_age_) : sum_;
  for (const auto& [id, barrier] : barriers_)
    digest = fold(fold(digest, id), 2 * static_cast<uint64_t>(barrier.until_ms) + (barrier.stops_writes ? 1 : 0));
  if (!has_escalation()) return digest;
  std::string bytes;
  encode_escalation(bytes);
  return xxh3(bytes, digest);
}

void Locks::encode_escalation(std::string& out) const {
  Writer writer(out);
  writer.u8(shard_lock_ ? 1 : 0);
  if (shard_lock_) encode_lock({}, *shard_lock_, out);
  const Claim claim = claim_.value_or(Claim());
  writer.u64(claim.age);
  writer.i64(claim.since_ms);
  writer.i64(claim.until_ms);
  writer.i64(cooldown_until_ms_);
}

void Locks::decode_escalation(Reader& in) {
  if (in.u8() != 0) {
    in.blob();  // Skips the empty key.
    shard_lock_ = {TransactionId::decode(in), in.u64(), in.u64(), in.i64()};
  }
  if (const Claim claim{in.u64(), in.i64(), in.i64()}; claim.until_ms != 0) claim_ = claim;
  cooldown_until_ms_ = in.i64();
}

void Locks::encode(std::string& out) const {
  Writer writer(out);
  writer.u64(last_lock_id_);
  writer.u64(newest_age_);
  writer.u32(static_cast<uint32_t>(locks_.size()));
  for (const auto& [key, lock] : locks_) encode_lock(key, lock, out);
  writer.u32(static_cast<uint32_t>(reservations_.size()));
  for (const auto& [place, until_ms] : reservations_) {
    writer.blob(place.first);
    writer.u64(place.second);
    writer.i64(until_ms);
  }
  writer.u32(static_cast<uint32_t>(barriers_.size()));
  for (const auto& [id, barrier] : barriers_) {
    writer.u64(id);
    writer.i64(barrier.until_ms);
    writer.u8(barrier.stops_writes ? 1 : 0);
  }
}

void Locks::decode(Reader& in) {
  last_lock_id_ = in.u64();
  newest_age_ = in.u64();
  for (uint32_t left = in.u32(); left > 0 && in.ok(); --left) {
    const std::string_view key = in.blob();
    add_lock(key, {TransactionId::decode(in), in.u64(), in.u64(), in.i64()});
  }
  for (uint32_t left = in.u32(); left > 0 && in.ok(); --left) {
    const std::string_view key = in.blob();
    const Age age = in.u64();
    set_reservation(key, age, in.i64());
  }
  for (uint32_t left = in.u32(); left > 0 && in.ok(); --left) {
    const uint64_t id = in.u64();
    barriers_[id] = {in.i64(), in.u8() != 0};
    if (barriers_[id].until_ms == INT64_MAX) seal_ = id;
  }
}

}  // namespace mneme::kv
