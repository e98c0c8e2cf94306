// The table's functions for its runs: sealing changes, flushes, checkpoints and splits.
#include <algorithm>

#include "core/base/check.h"
#include "core/kv/stored/layout.h"
#include "core/kv/table/table.h"

namespace mneme::kv {

size_t Table::seal_part() {
  Contents& contents = *contents_;
  std::shared_ptr<const storage::MemoryRun> run = contents.changes.seal_part(cache_->run_bytes());
  if (!run) return 0;
  const size_t bytes = run->bytes();
  cache_->counts.applied_bytes += bytes;
  auto& recent = contents.layers.recent;
  const size_t small = cache_->tuning().small_run_bytes;
  while (recent.size() > contents.frozen_runs && run->bytes() < small &&
         recent.back()->bytes() <= std::min(2 * run->bytes(), small)) {
    storage::MemoryRunBuilder both;
    both.add(*recent.back());
    both.add(*run);
    contents.run_bytes -= recent.back()->bytes();
    recent.pop_back();
    run = both.build(cache_->run_bytes());
  }
  contents.run_bytes += run->bytes();
  recent.push_back(std::move(run));
  return bytes;
}

void Table::seal() {
  while (seal_part() > 0) continue;
}

storage::Layers Table::snapshot() {
  if (steps_.empty()) seal();  // sealed changes cannot be undone
  return observed_snapshot();
}

storage::Layers Table::observed_snapshot() const {
  storage::Layers layers = contents_->layers;
  if (auto run = contents_->changes.copy(std::make_shared<size_t>(0))) layers.recent.push_back(std::move(run));
  return layers;
}

Frozen Table::freeze(Summary& summary) {
  CHECK(!in_entry_ && steps_.empty());
  seal();
  Contents& contents = *contents_;
  contents.frozen_runs = contents.layers.recent.size();
  frozen_version_ = version_;
  cold_keys_ = 0;
  summary.log_time_ms = log_time_ms_;
  summary.wall_minus_log_ms = wall_minus_log_ms_;
  summary.keys = contents.totals.keys;
  summary.entry_bytes = contents.totals.entry_bytes;
  summary.longest_value = contents.longest_value;
  summary.version_base = version_base_;
  summary.generations = generations_;
  summary.first_expiry_ms = first_expiry_ms();
  summary.spaces = spaces();
  summary.restore_mark = restore_mark;
  summary.slot_totals = slot_totals();
  summary.watch_history = watch_history_;
  return {contents.layers, contents.lineage, version_};
}

Frozen Table::freeze_for_spill(Summary& summary) {
  CHECK(in_entry_ && steps_.empty());
  seal();
  contents_->frozen_runs = contents_->layers.recent.size();
  summary.shard = *shard;
  summary.spaces = spaces();
  summary.entry_bytes = totals().entry_bytes;
  return {contents_->layers, contents_->lineage, version_, true};
}

std::shared_ptr<const storage::Version> Table::flushed(const Frozen& frozen, std::optional<storage::Run> run,
                                                       std::shared_ptr<const Summary> summary) {
  constexpr uint8_t kLastSpill = 127;
  Contents& contents = committed();
  const bool continues = frozen.lineage == contents.lineage;
  auto files = std::make_shared<storage::Version>(continues ? *contents.layers.files : *frozen.layers.files);
  if (run) files->runs.insert(files->runs.begin(), std::move(*run));
  if (!continues) return files;
  for (const auto& flushed : frozen.layers.recent) contents.run_bytes -= flushed->bytes();
  contents.layers.recent.erase(contents.layers.recent.begin(),
                               contents.layers.recent.begin() + std::ssize(frozen.layers.recent));
  contents.frozen_runs = 0;
  contents.layers.files = files;
  contents.flushed_version = frozen.is_spill ? frozen.version - 1 : frozen.version;
  if (frozen.is_spill) {
    contents.spilled_version = frozen.version;
    contents.spill = contents.spill % kLastSpill + 1;
  }
  for (const Keyspace& keyspace : contents.keyspaces)
    if (keyspace.slots) keyspace.slots->mark_all();
  contents.summary = std::move(summary);
  return files;
}

void Table::restore(std::shared_ptr<const Summary> summary, std::shared_ptr<const storage::Version> files) {
  Contents& contents = *contents_;
  log_time_ms_ = summary->log_time_ms;
  wall_minus_log_ms_ = summary->wall_minus_log_ms;
  version_base_ = summary->version_base;
  generations_ = summary->generations;
  note_value(summary->longest_value);
  contents.flushed_version = frozen_version_ = version_ = version_base_ + summary->index.value;
  watch_history_ = summary->watch_history;
  restore_mark = summary->restore_mark;
  contents.spaces = summary->spaces;
  for (const SlotTotals& one : summary->slot_totals) contents.add(spaces()[one.database], one.slot, one.totals);
  if (contents.totals.expiring > 0) contents.expiries.horizon = ExpiryWindow::Item{summary->first_expiry_ms};
  contents.layers.files = std::move(files);
  contents.summary = std::move(summary);
}

void Table::import(std::string_view text, const Value& value) {
  Contents& contents = *contents_;
  const HashedKey key(text);
  const Totals totals = totals_of(text.size(), key.hash, content_of(value.kind, value.bytes), value.expire_at_ms);
  contents.add(key.space, key.slot, totals);
  note_value(value.bytes.size());
  // Replicas convert checkpoints of different indexes. With version 0, WATCH has the same outcome on all of them.
  put_head_entry(entries(), key.space, text, value, 0);
  put_scan_entry(entries(), key.space, text, key.hash, value);
  if (value.expire_at_ms != 0) {
    put_expiry_entry(entries(), key.space, value.expire_at_ms, text);
    contents.expiries.add(value.expire_at_ms, key.space, text);
    contents.expiries.trim(cache_->tuning().expiry_window);
  }
  if (entries().bytes() >= tuning->unsealed_bytes) seal();
}

void Table::split(uint16_t at, Table& to) {
  CHECK(steps_.empty() && to.totals().keys == 0);
  seal();
  Contents& lower = *contents_;
  Contents& upper = *to.contents_;
  to.log_time_ms_ = log_time_ms_;
  to.wall_minus_log_ms_ = wall_minus_log_ms_;
  to.version_ = version_;
  to.version_base_ = version_ - 1;
  to.generations_ = generations_;
  to.restore_mark = restore_mark;
  upper.longest_value = lower.longest_value;
  upper.layers = lower.layers;
  upper.run_bytes = lower.run_bytes;
  upper.flushed_version = lower.flushed_version;
  upper.spilled_version = lower.spilled_version;
  upper.spill = lower.spill;

  upper.spaces = lower.spaces;
  for (Keyspace& from : lower.keyspaces) {
    if (!from.slots) continue;
    Keyspace& moved = upper.make(from.space);
    from.slots->split(at, *moved.slots);
    moved.slots->for_each([&](uint16_t, const Slot& slot) {
      moved.totals += slot.totals;
      upper.resident_keys += slot.resident_keys;
    });
    from.totals -= moved.totals;
    upper.totals += moved.totals;
  }
  lower.totals -= upper.totals;
  lower.resident_keys -= upper.resident_keys;

  for (const Grave& grave : std::exchange(lower.graves, {})) (grave.slot >= at ? upper : lower).graves.push_back(grave);
  upper.expiries.horizon = lower.expiries.horizon;
  upper.expiries.items =
      lower.expiries.take_if([at](const ExpiryWindow::Item& item) { return slot_of(item.key) >= at; });
}

}  // namespace mneme::kv
