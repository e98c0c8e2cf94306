#include "core/kv/table/changes.h"

#include "core/base/bytes.h"
#include "core/kv/stored/layout.h"

namespace mneme::kv {

namespace {
constexpr size_t kKeptChanges = 64;  // capacity after seal()
}  // namespace

void Changes::note(const Record* old, Record& record, Space space, uint64_t key_hash) {
  if (old != nullptr && old->change != 0) return relink(*old, record);
  const bool existed = old != nullptr && !old->is_absent();
  const auto bytes = static_cast<uint32_t>(record.key().size() + record.value().bytes.size());
  changes_.push_back(
      {&record, space, key_hash, bytes, 0, existed ? old->expire_at_ms() : 0, existed ? old->kind() : Kind(), existed});
  record.change = static_cast<uint32_t>(changes_.size());
  bytes_ += bytes;
}

void Changes::relink(const Record& old, Record& record) {
  record.change = old.change;
  if (record.change != 0) changes_[record.change - 1].record = &record;
}

void Changes::take_back(Record* old, const Record& record) {
  if (old != nullptr && old->change != 0) return relink(record, *old);
  bytes_ -= changes_.back().bytes;
  changes_.pop_back();
}

void Changes::encode(storage::MemoryRunBuilder& out) const {
  constexpr size_t kPrefetchedAhead = 8;
  for (size_t i = 0; i < changes_.size(); ++i) {
    if (i + kPrefetchedAhead < changes_.size()) changes_[i + kPrefetchedAhead].record->prefetch();
    const Change& change = changes_[i];
    const Record& record = *change.record;
    const std::string_view key = record.key();
    const int64_t expire_at_ms = record.expire_at_ms();
    if (change.expired_at_ms != expire_at_ms) {
      if (change.expired_at_ms != 0) erase_expiry_entry(out, change.space, change.expired_at_ms, key);
      if (expire_at_ms != 0) put_expiry_entry(out, change.space, expire_at_ms, key);
    }
    if (record.is_absent()) {
      if (change.existed) erase_key_entries(out, change.space, key, change.key_hash);
      continue;
    }
    put_head_entry(out, change.space, key, record.value(), record.version());
    if (!change.existed || change.kind != record.kind() || change.expired_at_ms != expire_at_ms)
      put_scan_entry(out, change.space, key, change.key_hash, record.value());
  }
}

std::shared_ptr<const storage::MemoryRun> Changes::seal(const storage::Gauge& gauge) {
  encode(entries_);
  for (const Change& change : changes_) change.record->change = 0;
  reuse(changes_, kKeptChanges);
  bytes_ = 0;
  return entries_.build(gauge);
}

std::shared_ptr<const storage::MemoryRun> Changes::copy(const storage::Gauge& gauge) const {
  storage::MemoryRunBuilder all = entries_;
  encode(all);
  return all.build(gauge);
}

}  // namespace mneme::kv
