#include "core/search/table_indexes.h"

#include "core/base/check.h"
#include "core/kv/state/script_table.h"
#include "core/shard/layout.h"

namespace mneme::search {

std::shared_ptr<FedIndex> TableIndexes::Slot::index() const {
  std::shared_ptr<FedIndex> index = last.lock();
  return index && !index->share.is_discarded() ? index : nullptr;
}

std::shared_ptr<TableIndexes> TableIndexes::update(kv::Table& table, IndexHost& host) {
  if (!table.index_feed) {
    if (kv::indexes::all_definitions(table.scripts->all()).empty()) return nullptr;
    table.index_feed = std::make_shared<TableIndexes>(host);
  }
  auto own = std::static_pointer_cast<TableIndexes>(table.index_feed);
  own->update_definitions(table);
  if (!own->slots_.empty()) return own;
  table.index_feed = nullptr;
  return nullptr;
}

void TableIndexes::discard_all() {
  for (const auto& [name, slot] : slots_)
    if (const std::shared_ptr<FedIndex> index = slot.index()) index->share.discard();
  renew_prefixes();
  changes_.forget_taken();
}

void TableIndexes::update_definitions(const kv::Table& table) {
  const Origin now{table.contents.runs.lineage(), table.contents.keys.spaces[0], table.shard->slots.size(),
                   shard::layout_of(table.shard->slots_epoch)};
  const bool has_other_keys = origin_ != now;
  if (!has_other_keys && library_changes_ == table.scripts->library_changes()) return;
  origin_ = now;
  library_changes_ = table.scripts->library_changes();
  if (has_other_keys) discard_all();

  Slots old = std::exchange(slots_, {});
  for (const kv::indexes::Definition& definition : kv::indexes::all_definitions(table.scripts->all())) {
    const auto same = old.find(definition.name);
    if (same != old.end() && same->second.claim->layout == now.layout &&
        *same->second.claim->definition == *definition.encoded) {
      slots_.insert(slots_.end(), old.extract(same));
      continue;
    }
    const std::shared_ptr<IndexRoom::Claim> claim = host_.room->claim_of(definition, now.layout);
    slots_.emplace_hint(slots_.end(), claim->name, Slot{claim});
  }
  for (const auto& [name, slot] : old)
    if (const std::shared_ptr<FedIndex> index = slot.index()) index->share.discard();
  host_.wake();
}

std::shared_ptr<FedIndex> TableIndexes::provide(std::string_view name, const kv::Table& table) {
  Slot& slot = slots_.at(name);
  if (std::shared_ptr<FedIndex> index = slot.index()) return index;
  if (slot.claim->is_given_up || !host_.guard.allows(name, table.totals().keys > 0)) return nullptr;
  auto index = std::make_shared<FedIndex>(host_, slot.claim, changes_.end());
  host_.indexes.push_back(index);
  slot.last = index;
  add_prefixes(*index);
  return index;
}

bool TableIndexes::add_steps(kv::Table& table, int64_t& effort) {
  constexpr int64_t kEffortOfIndex = 256;  // in bytes of definitions that are parsed
  bool has_done_all = true;
  size_t indexes = 0;
  for (const auto& [name, slot] : slots_) {
    std::shared_ptr<FedIndex> index = slot.index();
    if (!index && effort > 0) {
      const bool is_parsed = !slot.claim->blueprint.expired();
      index = provide(name, table);
      if (index) effort -= kEffortOfIndex + (is_parsed ? 0 : std::ssize(*slot.claim->definition));
    } else if (!index) {
      has_done_all = false;
    }
    if (!index) continue;
    ++indexes;
    index->take_changes(changes_);
    if (index->needs_step(table)) index->add_step(table, changes_);
  }
  changes_.forget_taken();
  if (indexes != indexes_in_prefixes_) renew_prefixes();
  return has_done_all;
}

void TableIndexes::add_prefixes(const FedIndex& index) {
  ++indexes_in_prefixes_;
  for (const std::string& prefix : index.index.schema.prefixes) {
    if (is_indexed(prefix)) continue;
    auto longer = std::next(prefixes_.insert(prefix).first);
    while (longer != prefixes_.end() && longer->starts_with(prefix)) longer = prefixes_.erase(longer);
  }
}

void TableIndexes::renew_prefixes() {
  prefixes_.clear();
  indexes_in_prefixes_ = 0;
  for (const auto& [name, slot] : slots_)
    if (const std::shared_ptr<FedIndex> index = slot.index()) add_prefixes(*index);
}

bool TableIndexes::is_indexed(std::string_view key) const {
  const auto later = prefixes_.upper_bound(key);
  return later != prefixes_.begin() && key.starts_with(*std::prev(later));
}

void TableIndexes::note_change(kv::Space space, std::string_view key) {
  if (space != origin_.space) return;
  if (host_.room->note_change(key)) host_.wake();
  if (!is_indexed(key)) return;
  if (changes_.add(key)) host_.wake();
  // Writes cannot wait for the indexes. If the indexes fall too far behind, they are rebuilt, which needs less memory
  // than the names of all changed keys.
  if (*host_.change_bytes <= host_.room->limit / 4) return;
  discard_all();
  host_.wake();
}

void TableIndexes::note_transaction(uint64_t transaction, std::string_view key) {
  if (open_searches.is_empty() || transaction == last_transaction_ || !is_indexed(key)) return;
  last_transaction_ = transaction;
  open_searches.note_transaction(transaction);
}

}  // namespace mneme::search
