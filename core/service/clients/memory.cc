#include "core/service/clients/memory.h"

#include <algorithm>
#include <utility>
#include <vector>

#include "core/kv/table/table.h"
#include "core/replica/unit_budget.h"

namespace mneme::node {

namespace {

constexpr Duration kMeasureInterval = 100ms;
constexpr Duration kReviewInterval = 5s;  // of an idle node
constexpr Duration kShortReviewInterval = 1s;
// The program's code; buffers of the log, of flushes and of compaction; stacks.
constexpr size_t kFixedMargin = 48 * limits::kMiB;
// The measured memory should stay so far below the budget: it lacks the program's code, and peaks between measurements.
constexpr size_t kUnmeasuredBytes = 34 * limits::kMiB;
// Less is not worth a flush, however small the budget is.
constexpr size_t kLeastUnsavedBytes = 2 * limits::kKiB;
constexpr size_t kCollectionShare = 4;
constexpr size_t kIntakeShare = 32;
constexpr size_t kLeastBufferedBytes = 4 * limits::kMaxCommandBytes;

size_t measured_target(size_t budget) { return budget - std::min(kUnmeasuredBytes, budget / 5); }

}  // namespace

MemoryBudget::MemoryBudget(Env& env, const Config& config, const Identity& identity, replica::ReplicaTable& replicas,
                           replica::Storage& storage, replica::DiskReserve& reserve)
    : buffers(config.max_buffered_bytes),
      intake(env),
      replies(replicas.forwards().reply_memory),
      disk(env, config, replicas, storage, reserve),
      env_(env),
      config_(config),
      identity_(identity),
      replicas_(replicas),
      storage_(storage),
      limit_(config.max_memory_bytes),
      extra_margin_(config.process_memory ? limit_ / 16 : 0) {
  using replica::Consumer;
  replica::MemoryAccount& account = storage.account;
  account.watch(Consumer::kCache, [this] { return storage_.cache->bytes(); });
  account.watch(Consumer::kLogs, [this] { return log_bytes(); });
  account.watch(Consumer::kSessions, [this] { return session_bytes(); });
  account.watch(Consumer::kScripts, [this] { return script_bytes(); });
  account.watch(Consumer::kRequests, [this] { return buffers.bytes(); });
  account.watch(Consumer::kReplies, [this] { return replies.bytes(); });
  replies.set_budget(limit_, env_.tuning);
}

void MemoryBudget::set_limit(size_t bytes) {
  limit_ = bytes;
  set_cache_limit();
  replies.set_budget(limit_, env_.tuning);
  storage_.ask_for_review();
}

size_t MemoryBudget::session_bytes() const {
  size_t bytes = 0;
  for (const auto& [group, replica] : replicas_.all()) bytes += replica->machine().sessions().bytes_used();
  return bytes;
}

size_t MemoryBudget::script_bytes() const {
  constexpr size_t kBytesOfEntry = 192;
  size_t bytes = storage_.cache->script_sources.bytes() + storage_.resources.lua->cached_bytes();
  for (const auto& [group, replica] : replicas_.all())
    bytes += kBytesOfEntry * replica->machine().scripts().all().size();
  return bytes;
}

size_t MemoryBudget::max_unsaved_bytes() const {
  const size_t share = limit_ != 0 ? limit_ / 5 : SIZE_MAX;
  return std::max(std::min(env_.tuning.unsaved_bytes, share), kLeastUnsavedBytes);
}

void MemoryBudget::flush_early(bool makes_room) {
  size_t all = 0;
  std::vector<replica::Checkpointer*> unsaved;
  for (const auto& [group, replica] : replicas_.all()) {
    replica::Checkpointer& checkpointer = replica->checkpointer();
    if (checkpointer.unsaved_bytes() == 0) continue;
    if (makes_room) checkpointer.ask();  // deletions free room only when they have reached the files
    all += unsaved.emplace_back(&checkpointer)->unsaved_bytes();
  }
  if (all <= max_unsaved_bytes()) return;
  std::ranges::stable_sort(unsaved, std::greater(), &replica::Checkpointer::unsaved_bytes);
  for (auto largest = unsaved.begin(); all > max_unsaved_bytes(); ++largest) {
    all -= (*largest)->unsaved_bytes();
    (*largest)->ask();
  }
}

// Each replica keeps some entries for lagging followers. If they are too many together, all get the same share.
void MemoryBudget::trim_logs() {
  size_t all = 0;
  size_t keepers = 0;
  for (const auto& [group, replica] : replicas_.all()) {
    const size_t bytes = replica->checkpointer().covered_bytes();
    if (bytes <= env_.tuning.least_share_bytes) continue;
    all += bytes;
    ++keepers;
  }
  const size_t most = max_unsaved_bytes() / 3;
  if (all <= most) return;
  for (const auto& [group, replica] : replicas_.all())
    replica->checkpointer().forget_covered_above(std::max(most / keepers, env_.tuning.least_share_bytes));
}

// An idle node flushes what it has gathered, so that a restart has nothing to replay, and then gives the memory of the
// log entries back to the system. False: call it again later.
bool MemoryBudget::rest() {
  constexpr size_t kRestingReplicas = 4;  // so many may keep Tuning::resting_bytes; more share these
  const size_t share =
      kRestingReplicas * env_.tuning.resting_bytes / std::max(replicas_.all().size(), kRestingReplicas);
  const size_t most = std::min(env_.tuning.resting_bytes, std::max(share, env_.tuning.least_share_bytes));
  bool is_done = true;
  for (const auto& [group, replica] : replicas_.all()) {
    if (replica->checkpointer().unsaved_bytes() >= most) replica->checkpointer().ask();
    is_done &= replica->checkpointer().unsaved_bytes() < most && !replica->checkpointer().taking();
  }
  if (is_done && config_.process_memory) config_.process_memory(0, 1);
  return is_done;
}

void MemoryBudget::bound_requests() {
  const size_t budget = limit_;
  const size_t of_unit = storage_.read_budget.bytes;  // has a floor, and is huge without a budget
  storage_.pressure.budget = budget;
  intake.max_bytes = of_unit / kIntakeShare;
  buffers.set_bound(std::min(config_.max_buffered_bytes, std::max(of_unit / 2, kLeastBufferedBytes)));
  intake.buffered_bytes = buffers.bound();
}

void MemoryBudget::bound_access_times() {
  constexpr size_t kShareOfBudget = 32;
  size_t keys = 0;
  for (const auto& [group, replica] : replicas_.all()) keys += replica->machine().table().totals().keys;
  storage_.cache->access_times.set_time(env_.clock.now());
  storage_.cache->access_times.set_bound(keys, limit_ != 0 ? limit_ / kShareOfBudget : SIZE_MAX);
}

size_t MemoryBudget::bytes() const {
  const size_t data = storage_.cache->bytes();
  if (!config_.process_memory) return data;
  if (const Instant now = env_.clock.now(); now >= measured_at_ + kMeasureInterval) {
    process_ = config_.process_memory(data, measured_target(limit_));
    measured_at_ = now;
  }
  return process_;
}

size_t MemoryBudget::log_bytes() const {
  size_t bytes = 0;
  for (const auto& [group, replica] : replicas_.all())
    bytes += replica->checkpointer().log_bytes() + replica->machine().staged_bytes();
  return bytes + bytes / 4;  // the allocations around small entries
}

uint8_t MemoryBudget::own_flags() const {
  const uint64_t applied = storage_.cache->counts.applied_bytes;
  if (const Instant now = env_.clock.now();
      now >= flagged_at_ + kMeasureInterval || applied - applied_when_flagged_ >= disk.outdating_bytes()) {
    flagged_at_ = now;
    applied_when_flagged_ = applied;
    flags_ = disk.is_full() ? kDiskFull : 0;
    if (flags_ != 0 && disk.is_half_used()) flags_ |= kReserveLow;
    if (limit_ != 0 && session_bytes() > limit_ / 2) flags_ |= kMemoryFull;
  }
  return flags_;
}

// A flat collection that does not fit into the cache is loaded again for each command. Short fields take about twice
// their size, and the runs in memory need room beside them.
size_t MemoryBudget::least_cache_limit() {
  size_t& largest_used = storage_.cache->largest_used;
  if (const Instant now = env_.clock.now(); now >= period_ends_) {
    largest_used_ = std::exchange(largest_used, 0);
    period_ends_ = now + kReviewInterval;
  }
  const size_t budget = limit_;
  const size_t in_use = std::min(std::max(largest_used, largest_used_), budget / kCollectionShare);
  return std::max(budget / 4, in_use * 5 / 2);
}

void MemoryBudget::set_cache_limit() {
  bound_access_times();
  flagged_at_ = Instant{INT64_MIN};
  storage_.review_step = max_unsaved_bytes() / 16;
  const size_t budget = limit_;
  storage_.budgets.note(identity_.node, budget);
  size_t& limit = storage_.cache->limit;
  const bool is_cache_full = storage_.cache->bytes() >= limit - limit / 8;
  limit = env_.tuning.cache_bytes;
  const size_t collection = budget == 0 ? 0 : std::max(budget / kCollectionShare, env_.tuning.least_collection_bytes);
  storage_.collection_limit_kib = static_cast<uint32_t>(std::min<size_t>(collection / limits::kKiB, UINT32_MAX));
  storage_.read_budget = replica::unit_budget(budget, env_.tuning);
  storage_.cache->reply_limit = budget == 0 ? SIZE_MAX : std::max(budget / 3, env_.tuning.reply_bytes);
  replica::MemoryAccount& account = storage_.account;
  account.budget = budget;
  if (budget == 0) return;
  account.read_gauges();
  if (const size_t process = bytes(); std::exchange(adjusted_at_, measured_at_) != measured_at_) {
    const size_t target = measured_target(budget);
    if (process > target)
      extra_margin_ = std::min(extra_margin_ + std::min(process - target, budget / 32), budget / 3 * 2);
    // The memory rises and falls with each flush, so the margin shrinks slowly, and follows the peaks. A cache with
    // room says nothing about the margin that it will need.
    if (const size_t low = target - target / 16; process < low && is_cache_full)
      extra_margin_ -= std::min(extra_margin_, (low - process) / 64 + 1);
  }
  // Log entries count with their peak: the allocator keeps their memory from one flush to the next.
  const size_t peak_of_logs = max_unsaved_bytes() / 2;
  const size_t below_peak = peak_of_logs - std::min(peak_of_logs, account.bytes(replica::Consumer::kLogs));
  const size_t others =
      std::min(kFixedMargin, budget / 8 * 3) + budget / 32 + extra_margin_ + below_peak + account.bytes_beside_cache();
  limit = std::min(limit, std::max(budget - std::min(budget, others), least_cache_limit()));
}

Result<void> MemoryBudget::run() {
  const uint64_t& applied = storage_.cache->counts.applied_bytes;
  Instant make_room_at{INT64_MIN};  // each flush adds a run, and reviews may follow each other at once
  size_t cached_peak = 0;           // since the last rest
  for (uint64_t rested_at = applied;;) {
    trim_logs();
    set_cache_limit();
    bound_requests();
    storage_.activity.syncs.review();
    disk.review((own_flags() & kDiskFull) != 0);
    const bool makes_room = storage_.is_short_of_space && env_.clock.now() >= make_room_at;
    if (makes_room) make_room_at = env_.clock.now() + kShortReviewInterval / 2;
    flush_early(makes_room);
    if (storage_.cache->tidy()) {
      env_.scheduler.yield();
      storage_.ask_for_review();
    }
    const uint64_t before = applied;
    cached_peak = std::max(cached_peak, storage_.cache->bytes());
    const bool needs_rest = applied - rested_at >= env_.tuning.resting_bytes ||
                            cached_peak - storage_.cache->bytes() >= env_.tuning.resting_bytes;
    const Instant until =
        env_.clock.now() + (storage_.is_short_of_space || needs_rest ? kShortReviewInterval : kReviewInterval);
    storage_.wait_for_review(until);
    if (needs_rest && applied == before && env_.clock.now() >= until && rest()) {
      rested_at = applied;
      cached_peak = storage_.cache->bytes();
    }
  }
}

}  // namespace mneme::node
