// The table's functions for hash slots: record counts by slot, where to split a table, and the split.
#include <algorithm>
#include <array>
#include <bit>
#include <numeric>
#include <span>

#include "core/base/check.h"
#include "core/base/hash.h"
#include "core/kv/table.h"

namespace mneme::kv {

namespace {

// From this number of records on, the table maintains a count for each slot, which takes 64 KiB. A smaller table counts
// its records when a count is needed.
constexpr size_t kCountedFrom = 4096;

}  // namespace

void Table::count_in_slot(const Record& record, bool added) {
  if (!slot_counts_.empty()) {
    slot_counts_[record.slot] += added ? 1 : -1;
  } else if (added && count_ >= kCountedFrom) {
    slot_counts_.resize(kSlots);
    by_key_.for_each([this](const Record* each) { ++slot_counts_[each->slot]; });
  }
}

size_t Table::records_of(uint16_t slot) const {
  if (!slot_counts_.empty()) return slot_counts_[slot];
  size_t records = 0;
  by_key_.for_each([&](const Record* record) { records += record->slot == slot; });
  return records;
}

size_t Table::size_of_slot(uint16_t slot) const { return records_of(slot) - expired_records(slot); }

// Walks over the index by key, until the slot's last record. There is no index by slot: it would cost 8 bytes for each
// record and a search for each insertion, but only CLUSTER GETKEYSINSLOT, which operators and tools send, would use it.
void Table::visit_slot(uint16_t slot, const Visitor& visitor) const {
  size_t left = records_of(slot);
  if (left == 0) return;
  by_key_.for_each_until([&](const Record* record) {
    if (record->slot != slot) return false;
    --left;
    if (!expired(*record) && !visitor(record->key(), record->view())) return true;
    return left == 0;
  });
}

std::optional<uint16_t> Table::middle_slot(const shard::SlotSet& slots) const {
  if (slots.size() < 2) return std::nullopt;
  std::vector<size_t> weights(kSlots);  // bytes by slot
  by_key_.for_each(
      [&](const Record* record) { weights[record->slot] += bytes_of(record->key_size, record->value.size()); });
  size_t total = 0;
  // Each slot counts one byte more than it has, so a shard without data is also split in the middle.
  for (size_t& weight : weights) total += ++weight;
  total -= kSlots - slots.size();  // slots of other shards
  std::optional<uint16_t> middle;
  size_t least = SIZE_MAX;
  size_t below = 0;
  for (shard::SlotRange range : slots.ranges()) {
    for (uint16_t slot = range.begin; slot < range.end; ++slot) {
      const size_t apart = std::max(2 * below, total) - std::min(2 * below, total);
      if (below > 0 && apart < least) {
        least = apart;
        middle = slot;
      }
      below += weights[slot];
    }
  }
  return middle;
}

size_t Table::records_from(uint16_t slot) const {
  if (!slot_counts_.empty()) return std::accumulate(slot_counts_.begin() + slot, slot_counts_.end(), size_t{0});
  size_t records = 0;
  by_key_.for_each([&](const Record* record) { records += record->slot >= slot; });
  return records;
}

// Moves records from the buckets of one table to those of another, in groups of 32, so that their cache misses overlap.
class Table::Move {
 public:
  Move(Table& from, Table& to) : from_(from), to_(to) {}

  // Queues a record, which must be in the cache. Call finish() after the last one.
  void add(Record* record) {
    const uint64_t key_hash = hash_key(record->key());
    __builtin_prefetch(&from_.buckets_[from_.bucket_of(key_hash)]);
    __builtin_prefetch(&to_.buckets_[to_.bucket_of(key_hash)]);
    moving_[count_++] = {record, key_hash};
    if (count_ == moving_.size()) finish();
  }

  void finish() {
    const std::span moving(moving_.data(), count_);
    for (const Moving& m : moving) __builtin_prefetch(from_.buckets_[from_.bucket_of(m.key_hash)]);
    for (const Moving& m : moving) {
      Record** link = &from_.buckets_[from_.bucket_of(m.key_hash)];
      while (*link != m.record) link = &(*link)->next_in_bucket;
      *link = m.record->next_in_bucket;
      Record*& bucket = to_.buckets_[to_.bucket_of(m.key_hash)];
      m.record->next_in_bucket = bucket;
      bucket = m.record;
      const Share share = share_of(*m.record, m.key_hash);
      digest_ += share.digest;
      bytes_ += share.bytes;
    }
    count_ = 0;
  }

  // Sums over all moved records.
  uint64_t digest() const { return digest_; }
  size_t bytes() const { return bytes_; }

 private:
  struct Moving {
    Record* record;
    uint64_t key_hash;
  };
  Table& from_;
  Table& to_;
  std::array<Moving, 32> moving_;
  size_t count_ = 0;
  uint64_t digest_ = 0;
  size_t bytes_ = 0;
};

void Table::split(uint16_t at, Table& to) {
  CHECK(to.count_ == 0);
  if (observer_ != nullptr) {
    by_key_.for_each([&](const Record* record) {
      if (record->slot >= at) observer_->before_change(record->key(), record);
    });
  }
  to.log_time_ms_ = log_time_ms_;
  to.wall_minus_log_ms_ = wall_minus_log_ms_;
  to.count_ = records_from(at);
  to.make_buckets(2 * to.count_);
  Move move(*this, to);
  by_key_.split(to.by_key_, [&](Record* record) {
    const bool moves = record->slot >= at;
    if (moves) move.add(record);
    return moves;
  });
  move.finish();
  by_expiry_.split(to.by_expiry_, [&](const Record* record) {
    const bool moves = record->slot >= at;
    if (moves) to.expiry_sum_ += record->expire_at_ms;
    return moves;
  });
  expiry_sum_ -= to.expiry_sum_;
  count_ -= to.count_;
  digest_ -= to.digest_ = move.digest();
  bytes_used_ -= to.bytes_used_ = move.bytes();
  if (slot_counts_.empty()) return;
  to.slot_counts_ = slot_counts_;
  std::fill(slot_counts_.begin() + at, slot_counts_.end(), 0);
  std::fill(to.slot_counts_.begin(), to.slot_counts_.begin() + at, 0);
}

// Creates the buckets that grow() would have created for `count` / 2 records.
void Table::make_buckets(size_t count) {
  buckets_.assign(std::max(count, buckets_.size()), nullptr);
  level_ = std::bit_floor(buckets_.size());
}

}  // namespace mneme::kv
