#include "core/kv/machine/prefetcher.h"

#include "core/base/text.h"
#include "core/kv/machine/admission.h"
#include "core/kv/rows/command.h"
#include "core/kv/table/demand.h"

namespace mneme::kv {

namespace {

// Capacity of args_ between turns.
constexpr size_t kKeptPrefetchArgs = 1024;

bool fits_cpu_cache(const Table& table) {
  constexpr size_t kBytesOfSmallRecord = 128;
  const size_t max_keys = table.tuning->prefetch_from_keys;
  return table.totals().keys < max_keys && table.totals().entry_bytes < max_keys * kBytesOfSmallRecord;
}

}  // namespace

void Prefetcher::add_key(const Table& table, const HashedKey& key) {
  const Slot* slot = table.contents.keys.find_slot(key.space, key.slot);
  if (slot == nullptr) return;
  prefetch_line(slot);
  prefetch_line(&slot->totals.expiry_sum);
  table.cache()->access_times.prefetch(
      AccessTimes::hash_of(key.hash, table.contents.keys.spaces.database_of(key.space)));
  keys_.push_back({slot, key.hash});
}

// Assumes that the second word of a short command is its only key, except in a script. If it is not, one prefetch is
// wasted.
bool Prefetcher::add(const Table& table, Args args, uint8_t database) {
  constexpr size_t kMaxWordsOfShortCommand = 5;
  if (args.size() < 2 || fits_cpu_cache(table)) return true;
  const Space space = table.contents.keys.spaces[database];
  std::string ignored;
  if (args.size() <= kMaxWordsOfShortCommand && !equals_ignoring_case(args[0], "evalsha"))
    add_key(table, HashedKey(args[1], space, table.slot_rules));
  else if (const CommandSpec* spec = store_commands().check(args, ignored, Sender::kNode))
    for_each_key(*spec, args, [&](std::string_view key) {
      if (keys_.size() < 4 * table.tuning->prefetched_keys) add_key(table, HashedKey(key, space, table.slot_rules));
    });
  return keys_.size() < table.tuning->prefetched_keys;
}

bool Prefetcher::add(const Table& table, std::string_view payload) {
  if (fits_cpu_cache(table)) return true;
  auto reader = BatchReader::open(payload);
  if (!reader) return true;
  if (is_long(table, *reader, payload)) return false;
  while (reader->next(meta_, args_)) add(table, args_, meta_.database);
  return keys_.size() < table.tuning->prefetched_keys;
}

size_t Prefetcher::fetch_next(const Table& table, BatchReader commands) {
  if (fits_cpu_cache(table)) return table.tuning->prefetched_keys;
  size_t count = 0;
  for (bool room = true; room && commands.next(meta_, args_); ++count) room = add(table, args_, meta_.database);
  finish();
  return count;
}

void Prefetcher::finish() {
  for (const Key& key : keys_) key.slot->records.prefetch_bucket(key.hash);
  for (const Key& key : keys_) key.slot->records.prefetch_record(key.hash);
  keys_.clear();
  reuse(args_, kKeptPrefetchArgs);
}

std::shared_ptr<Demand> demand_of_entry(const Table& table, std::string_view payload) {
  std::shared_ptr<Demand> demand;
  auto reader = BatchReader::open(payload);
  CommandMeta meta;
  for (std::vector<std::string_view> args; reader && reader->next(meta, args);) {
    const CommandSpec* spec = find_spec(args);
    if (spec == nullptr) continue;
    const Space space = table.contents.keys.spaces[meta.database];
    for_each_key(*spec, args, [&](std::string_view key) {
      if (!table.residency.has(HashedKey(key, space, table.slot_rules), Need::kHead))
        demand_in(demand, table).want(Miss{std::string(key), Need::kHead, space});
    });
  }
  return demand;
}

}  // namespace mneme::kv
