#include "core/kv/table/contents.h"

#include <utility>

#include "core/kv/stored/layout.h"

namespace mneme::kv {

namespace {

// Flattened, because every write comes here and GCC would not inline totals_of().
[[gnu::flatten]] Totals change_of_totals(uint64_t hash, const Record* old, const Record* record) {
  Totals change;
  if (is_key(old)) change -= totals_of(old->key().size(), hash, old->kind(), old->content(), old->expire_at_ms());
  if (is_key(record))
    change += totals_of(record->key().size(), hash, record->kind(), record->content(), record->expire_at_ms());
  return change;
}

}  // namespace

void TableContents::exchange(Space space, uint16_t slot_number, uint64_t hash, const Record* old, Record* record) {
  const Totals change = change_of_totals(hash, old, record);
  Slot& slot = keys.add(space, slot_number, change);
  keys.add_resident(slot, static_cast<int64_t>(change.keys));
  if (generation_of(old) != generation_of(record))
    keys.note_generation(space, slot_number, generation_of(old), generation_of(record));
  const int64_t old_expiry = old != nullptr ? old->due_ms() : 0;
  if (const int64_t expiry = record != nullptr ? record->due_ms() : 0; expiry != old_expiry) {
    if (old_expiry != 0) expiries.remove(old_expiry, space, old->key());
    if (expiry != 0) expiries.add(expiry, space, record->key());
  }
  slot.records.exchange(cache_->heap(), hash, old, record);
}

// Without this, a node with memory to spare would keep a record for every key that was ever deleted.
void TableContents::drop_graves(size_t max_graves) {
  for (; max_graves > 0 && !graves_.empty() && runs.has_flushed(graves_.front().version); --max_graves) {
    const Grave grave = graves_.front();
    graves_.pop_front();
    Slot* slot = keys.find_slot(grave.space, grave.slot);
    if (slot == nullptr) continue;
    if (cache_->is_pinned({grave.hash})) {
      graves_.push_back(grave);
      continue;
    }
    Record* record = slot->records.find_if(grave.hash, [&](const Record& one) {
      return one.is_absent() && runs.has_flushed(one.version()) && hash_of_key(one.key()) == grave.hash;
    });
    if (record == nullptr) continue;
    slot->records.exchange(cache_->heap(), grave.hash, record, nullptr);
    Record::destroy(cache_->heap(), record);
  }
}

std::shared_ptr<const storage::Version> TableContents::flushed(const Frozen& frozen, std::optional<storage::Run> run,
                                                               std::shared_ptr<const Summary> summary) {
  if (frozen.lineage == runs.lineage())
    for (const Keyspace& keyspace : keys.all())
      if (keyspace.slots) keyspace.slots->mark_all();
  return runs.flushed(frozen, std::move(run), std::move(summary));
}

void TableContents::describe(Summary& summary) const {
  summary.keys = keys.totals().keys;
  summary.entry_bytes = keys.totals().entry_bytes;
  summary.longest = longest_;
  summary.first_expiry_ms = expiries.first_ms();
  summary.spaces = keys.spaces;
  summary.slot_totals = totals_by_slot(keys);
  summary.moved = moved_values(keys);
}

void TableContents::restore(std::shared_ptr<const Summary> summary, std::shared_ptr<const storage::Version> files) {
  note_longest(summary->longest);
  keys.spaces = summary->spaces;
  for (const SlotTotals& one : summary->slot_totals) keys.add(keys.spaces[one.database], one.slot, one.totals);
  for (const MovedValue& value : summary->moved) keys.note_generation(value.space, value.slot, {}, value.generation);
  if (keys.totals().has_expiries()) expiries.horizon = ExpiryWindow::Item{summary->first_expiry_ms};
  runs.restore(std::move(summary), std::move(files));
}

void TableContents::split(uint16_t at, const shard::SlotRules& rules, TableContents& to) {
  runs.share_with(to.runs);
  keys.split(at, to.keys);
  // Otherwise the shard that has the home slot of a moved value would keep the value's pages forever.
  for (const MovedValue& value : moved_values(to.keys)) erase_elements(entries(), value.slot, value.generation);
  for (const MovedValue& value : moved_values(keys)) erase_elements(to.entries(), value.slot, value.generation);
  to.longest_ = longest_;
  for (const Grave& grave : std::exchange(graves_, {})) (grave.slot >= at ? to.graves_ : graves_).push_back(grave);
  to.expiries.horizon = expiries.horizon;
  to.expiries.items = expiries.take_if([&](const ExpiryWindow::Item& item) { return rules.slot_of(item.key) >= at; });
}

void TableContents::import(std::string_view text, const Value& value) {
  const HashedKey key(text, 0, {});  // old formats have no databases and no placement rules
  const Totals totals =
      totals_of(text.size(), key.hash, value.kind, content_of(value.kind, value.bytes), value.expire_at_ms);
  keys.add(key.space, key.slot, totals);
  note_value(value.bytes.size());
  // Replicas convert checkpoints of different indexes. With version 0, WATCH has the same outcome on all of them.
  put_head_entry(entries(), key.space, text, value, 0);
  put_scan_entry(entries(), key.space, text, key.hash, value);
  if (value.expire_at_ms != 0) {
    put_expiry_entry(entries(), key.space, text, value);
    expiries.add(value.expire_at_ms, key.space, text);
    expiries.trim(cache_->tuning().expiry_window);
  }
  if (entries().bytes() >= cache_->tuning().unsealed_bytes) runs.seal();
}

}  // namespace mneme::kv
