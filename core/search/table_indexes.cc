#include "core/search/table_indexes.h"

#include "core/base/check.h"
#include "core/kv/script_table.h"

namespace mneme::search {

TableIndexes* TableIndexes::update(kv::Table& table, IndexHost& host, AllIndexes& all) {
  if (!table.index_feed) {
    if (kv::indexes::all_definitions(table.scripts->all()).empty()) return nullptr;
    table.index_feed = std::make_shared<TableIndexes>();
  }
  auto& own = static_cast<TableIndexes&>(*table.index_feed);
  bool has_changed = own.update_definitions(table);
  for (Slots::value_type& slot : own.slots_) has_changed |= own.update_slot(slot, table, host, all);
  if (!has_changed) return &own;
  host.wake();
  own.by_prefix_.clear();
  own.prefix_lengths_.clear();
  for (const auto& [name, slot] : own.slots_) {
    if (!slot.index) continue;
    for (const std::string& prefix : slot.index->index.schema.prefixes) {
      own.by_prefix_.emplace(prefix, slot.index.get());
      own.prefix_lengths_.insert(prefix.size());
    }
  }
  if (!own.slots_.empty()) return &own;
  table.index_feed = nullptr;
  return nullptr;
}

// True: the slots may have changed.
bool TableIndexes::update_definitions(const kv::Table& table) {
  const Origin now{table.contents.runs.lineage(), table.contents.keys.spaces[0], table.shard->slots.size()};
  const bool has_other_keys = std::exchange(origin_, now) != now;
  if (std::exchange(library_changes_, table.scripts->library_changes()) == table.scripts->library_changes() &&
      !has_other_keys)
    return false;
  Slots old = std::exchange(slots_, {});
  if (has_other_keys) old.clear();
  for (const kv::indexes::Definition& definition : kv::indexes::all_definitions(table.scripts->all())) {
    const auto same = old.find(definition.name);
    // One that did not fit gets another attempt.
    if (same != old.end() && same->second.index && *same->second.definition == *definition.encoded)
      slots_.insert(old.extract(same));
    else
      slots_.emplace(definition.name, Slot{definition.encoded});
  }
  return true;
}

// True: the slot has another index than before, or none.
bool TableIndexes::update_slot(Slots::value_type& named, const kv::Table& table, IndexHost& host, AllIndexes& all) {
  Slot& slot = named.second;
  if (slot.index && slot.index->state() == FedIndex::State::kReady) slot.room = 0;
  if (slot.index && !slot.index->has_failed()) return false;
  const size_t others = host.bytes - (slot.index ? slot.index->bytes() : 0);
  const size_t room = host.limit - std::min(host.limit, others);
  if (slot.index && slot.index->state() == FedIndex::State::kTooLarge) {
    slot = {slot.definition, nullptr, std::max({room, slot.room, size_t{1}}), table.totals().bytes};
    return true;
  }
  // Another attempt needs a tenth less data, or a tenth more room than the last one had at any time. So indexes that
  // fail together do not revive each other for ever.
  const bool has_failed = !slot.index && slot.room != 0;
  if (has_failed && room / 11 <= slot.room / 10 && table.totals().bytes >= slot.table_bytes / 10 * 9) return false;
  const kv::indexes::Definition definition{named.first, slot.definition};
  Result<kv::indexes::Schema> schema = kv::indexes::parse_schema(definition.words());
  CHECK(schema.has_value());  // FT.CREATE has accepted it
  slot = {slot.definition, all.emplace_back(std::make_shared<FedIndex>(host, definition, std::move(*schema))),
          has_failed ? room : 0};
  return true;
}

void TableIndexes::note_change(kv::Space space, std::string_view key) {
  if (space != origin_.space) return;
  for (const size_t length : prefix_lengths_) {
    if (length > key.size()) return;
    for (auto [next, end] = by_prefix_.equal_range(key.substr(0, length)); next != end; ++next)
      next->second->note_change(key);
  }
}

}  // namespace mneme::search
