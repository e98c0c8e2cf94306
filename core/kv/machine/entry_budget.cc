#include "core/kv/machine/entry_budget.h"

#include "core/kv/rows/command.h"

namespace mneme::kv {

EntryBudget::EntryBudget(const BatchHeader& header, const Table& table)
    : table_(&table), loading_before_entry_(table.loading_work), loading_before_unit_(table.loading_work) {
  if (!header.rules().unit_budgets) return;
  const EntryLimits& stamped = header.limits;
  if (stamped.unit_kib != 0) unit_.bytes = stamped.unit_kib * limits::kKiB;
  if (stamped.unit_kilowork != 0) unit_.work = uint64_t{stamped.unit_kilowork} * 1000;
  unit_.base_work = table.tuning->base_unit_work;
  max_work_ = table.tuning->entry_work;
  max_bytes_ = stamped.is_cached ? unit_.bytes : unit_.bytes / kUncachedShare;
}

void EntryBudget::begin_next_client() {
  constexpr size_t kShareOfOthers = 16;
  const bool has_room =
      is_shared_ && work_ <= max_work_ / kShareOfOthers && reply_bytes_ <= table_->tuning->reply_bytes / kShareOfOthers;
  if (!has_room && table_->rules->shared_units) add_overrun();
}

void EntryBudget::note_reads(uint64_t read_work) {
  const uint64_t loading = table_->loading_work - std::exchange(loading_before_unit_, table_->loading_work);
  if (read_work != read_work_) read_work_ = read_work + loading;
}

bool EntryBudget::names_cached_values(std::string_view payload, const Table& table, uint64_t memory) {
  auto reader = BatchReader::open(payload);
  if (!reader || reader->commands() < 2) return false;  // nothing to defer
  uint64_t lacking = 0;
  CommandMeta meta;
  std::string ignored;
  for (std::vector<std::string_view> args; reader->next(meta, args);) {
    const CommandSpec* spec = store_commands().check(args, ignored, Sender::kNode);
    if (spec == nullptr) continue;
    for_each_key(*spec, args, [&](std::string_view name) {
      const HashedKey key(name, table.contents.keys.spaces[meta.database], table.slot_rules);
      const Record* record = table.contents.keys.record_of(key);
      const bool may_have_gaps = record != nullptr && record->fields() != nullptr && record->fields()->may_have_gaps;
      if (!may_have_gaps && table.residency.has(key, Need::kElements)) return;
      const std::optional<Head> head = table.residency.peek(key);
      lacking += head ? head->size : memory;
    });
  }
  return lacking < memory / kUncachedShare;
}

}  // namespace mneme::kv
