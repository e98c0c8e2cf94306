#include "core/kv/table/changes.h"

#include <utility>

#include "core/base/bytes.h"
#include "core/kv/pages/page_saver.h"
#include "core/kv/stored/layout.h"

namespace mneme::kv {

namespace {
constexpr size_t kKeptChanges = 64;  // capacity after sealing

uint32_t bytes_of_change(const Record& record) {
  return static_cast<uint32_t>(record.key().size() + record.value().bytes.size());
}
}  // namespace

void Changes::note(const Record* old, Record& record, Space space, uint64_t key_hash) {
  if (old != nullptr && old->change != 0) return relink(*old, record);
  const bool existed = old != nullptr && !old->is_absent();
  const uint32_t bytes = bytes_of_change(record);
  changes_.push_back(
      {&record, space, key_hash, bytes, 0, existed ? old->due_ms() : 0, existed ? old->kind() : Kind(), existed});
  record.change = static_cast<uint32_t>(changes_.size());
  bytes_ += bytes;
}

void Changes::relink(const Record& old, Record& record) {
  record.change = old.change;
  if (record.change == 0) return;
  Change& change = changes_[record.change - 1];
  change.record = &record;
  bytes_ -= std::exchange(change.bytes, bytes_of_change(record));
  bytes_ += change.bytes;
}

void Changes::take_back(Record* old, const Record& record) {
  if (old != nullptr && old->change != 0) return relink(record, *old);
  bytes_ -= changes_.back().bytes;
  changes_.pop_back();
}

storage::MemoryRunBuilder& Changes::entries() {
  if (entries_.bytes() >= part_bytes_) {
    full_entries_ += entries_.entries();
    full_bytes_ += entries_.bytes();
    entries_.shrink_to_fit();
    full_.push_back(std::exchange(entries_, {}));
  }
  return entries_;
}

void Changes::truncate_entries(size_t count) {
  for (; count < full_entries_; full_.pop_back()) {
    entries_ = std::move(full_.back());
    full_entries_ -= entries_.entries();
    full_bytes_ -= entries_.bytes();
  }
  entries_.truncate(count - full_entries_);
}

void Changes::encode(const Change& change, storage::MemoryRunBuilder& out) {
  const Record& record = *change.record;
  const std::string_view key = record.key();
  const int64_t due_ms = record.due_ms();
  const bool has_other_times = change.due_ms != due_ms || is_timed(change.kind) || is_timed(record.kind());
  if (change.due_ms != due_ms && change.due_ms != 0) erase_expiry_entry(out, change.space, change.due_ms, key);
  if (has_other_times && due_ms != 0) put_expiry_entry(out, change.space, key, record.value());
  if (record.is_absent()) {
    if (change.existed) erase_key_entries(out, change.space, key, change.key_hash);
    return;
  }
  put_head_entry(out, change.space, key, record.value(), record.version());
  if (!change.existed || change.kind != record.kind() || has_other_times)
    put_scan_entry(out, change.space, key, change.key_hash, record.value());
}

// The entries of records and pages have other keys than all others, so they may go into any part.
std::shared_ptr<const storage::MemoryRun> Changes::seal_part(const storage::Gauge& gauge) {
  constexpr size_t kPrefetchedAhead = 8;
  if (!full_.empty()) {
    storage::MemoryRunBuilder oldest = std::move(full_.front());
    full_.pop_front();
    full_entries_ -= oldest.entries();
    full_bytes_ -= oldest.bytes();
    return oldest.build(gauge);
  }
  for (; !changes_.empty() && entries_.bytes() < part_bytes_; changes_.pop_back()) {
    if (changes_.size() > kPrefetchedAhead) changes_[changes_.size() - 1 - kPrefetchedAhead].record->prefetch();
    encode(changes_.back(), entries_);
    changes_.back().record->change = 0;
    bytes_ -= changes_.back().bytes;
  }
  if (changes_.empty()) reuse(changes_, kKeptChanges);
  if (has_pages()) entries_.reserve(std::min(entries_.bytes() + page_bytes_, part_bytes_) / 8 * 9);
  while (has_pages() && save_pages(unsaved_.front(), entries_, part_bytes_)) unsaved_.pop_front();
  page_bytes_ -= has_pages() ? std::min(page_bytes_, entries_.bytes()) : page_bytes_;
  return entries_.build(gauge);
}

std::shared_ptr<const storage::MemoryRun> Changes::copy(const storage::Gauge& gauge, bool with_pages) const {
  storage::MemoryRunBuilder all;
  for (const storage::MemoryRunBuilder& part : full_) all.add(part);
  all.add(entries_);
  for (const Change& change : changes_) encode(change, all);
  if (with_pages)
    for (const Fields& fields : unsaved_) copy_unsaved_pages(fields, all);
  return all.build(gauge);
}

}  // namespace mneme::kv
