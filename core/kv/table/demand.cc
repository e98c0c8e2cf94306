#include "core/kv/table/demand.h"

#include <algorithm>

#include "core/kv/costs/work.h"
#include "core/kv/stored/value_reader.h"
#include "core/shard/layout.h"
#include "core/store/probes.h"

namespace mneme::kv {

namespace {

// Returns layers that have all elements of the collections whose fields are not in memory.
storage::Layers layers_for_loading(Table& table) {
  return table.journal.is_empty() ? table.snapshot() : table.committed().runs.layers();
}

// The elements of a collection may be in memory runs too: a hash that was written, evicted and renamed is dirty without
// its fields.
Result<std::unique_ptr<Fields>> read_flat_fields(Table& table, ValueReader& reader, Type type, storage::Pace& pace) {
  FieldsBuilder fields(table.cache()->heap(), type);
  TRY(reader.visit(layers_for_loading(table), pace, [&](FieldView field) -> Result<void> {
    fields.add(field);
    return {};
  }));
  return fields.finish([&] { pace.spend(0); });
}

Result<void> open_paged_value(Table& table, const HashedKey& key, const Record& record) {
  const CollectionHead head = record.collection();
  const uint64_t version = record.version();
  const PageDirectory directory =
      TRY(ValueReader(key.space, key.slot, record.value()).read_directory(table.committed().runs.layers()));
  // Compare the version too: writes during the read may have changed the pages but left an equal head.
  const Record* now = table.contents.keys.record_of(key);
  if (generation_of(now) != head.generation || now->version() != version) return {};
  auto fields = std::make_unique<Fields>(table.cache()->heap(), type_of(now->kind()));
  fields->generation = head.generation;
  fields->space = key.space;
  fields->open(directory);
  table.residency.offer(key, head, std::move(fields));
  return {};
}

// Finds the gaps that a WantedPages names, one after the other, in a tree that may change in between.
class GapSearch {
 public:
  explicit GapSearch(const WantedPages& wanted) : wanted_(wanted), ranks_(wanted.ranks) {}

  std::optional<FieldTree::Gap> next(FieldTree& tree) {
    const FieldKey key = wanted_.key.view();
    if (wanted_.ranks.end == 0) {
      const TreePage& page = tree.page_for(key);
      return page.is_gap() ? std::optional(FieldTree::Gap{page.link, key}) : std::nullopt;
    }
    const size_t now = tree.lower_bound(key), then = wanted_.rank_of_key;
    const auto gap = tree.first_gap(
        {shifted(ranks_.begin, then, now), shifted(ranks_.end, then, now), ranks_.direction}, wanted_.least_height);
    if (gap && ranks_.direction == Direction::kForward)
      ranks_.begin = std::max(ranks_.begin, shifted(gap->rank, now, then));
    if (gap && ranks_.direction == Direction::kBackward)
      ranks_.end = std::min(ranks_.end, shifted(gap->rank + gap->link.sums.count, now, then));
    return gap;
  }

 private:
  static size_t shifted(size_t rank, size_t from, size_t to) { return std::max(rank + to, from) - from; }

  const WantedPages& wanted_;
  RankSpan ranks_;  // The ranks that may still have gaps.
};

Result<void> load_expiries(Table& table, storage::Pace& pace) {
  const std::optional<ExpiryWindow::Item> from = table.contents.expiries.horizon;
  if (!from || !table.contents.expiries.is_used_up(table.log_time_ms())) return {};
  ExpiryWindow next;
  // The table does not change meanwhile, because its next entry waits for this job.
  TRY(visit_key_entries(table.snapshot(), table.key_ownership(), kExpiryEntries,
                        expiry_key(from->space, from->expire_at_ms, from->key), pace, [&](const KeyEntry& entry) {
                          next.add(entry.due_ms, entry.space, entry.key);
                          next.trim(table.cache()->tuning().expiry_window);
                          return !next.horizon;
                        }));
  table.cache()->reached(Probe::expiries_loaded);
  table.contents.expiries = std::move(next);
  return {};
}

}  // namespace

Demand::ListCommand Demand::ListCommand::of(Table& table, const CommandSpec& spec, Args args, size_t position,
                                            int64_t now_ms, uint64_t pick) {
  const Space space = table.contents.keys.spaces[table.database];
  uint64_t keys = totals_of_database(table.contents.keys, table.database).keys;
  if (spec.is(kNamesSlot)) {
    const Slot* slot = table.contents.keys.find_slot(space, named_slot(spec, args));
    keys = slot != nullptr ? slot->totals.keys : 0;
  }
  Listing listing{.layers = table.snapshot(spec.is(kReturnsAnyValue)),
                  .ownership = table.key_ownership(),
                  .space = space,
                  .log_time_ms = table.clock.log_time_of_all_keys(),
                  .now_ms = table.commits.locks.of_shard() != nullptr ? table.clock.log_time_of_all_keys()
                                                                      : std::max(now_ms, table.log_time_ms()),
                  .pick = pick,
                  .first_expiry_ms = table.contents.expiries.first_ms(),
                  .keys = keys,
                  .tuning = table.tuning,
                  .rules = table.rules,
                  .index = table.last_index(),
                  .shard_bytes = table.totals().bytes,
                  .layout = table.shard != nullptr ? shard::layout_of(table.shard->slots_epoch) : 0};
  for (const Keyspace& keyspace : table.contents.keys.all())
    if (keyspace.totals.keys > 0) listing.used_spaces.push_back(keyspace.space);
  const bool searches = spec.is(kSearches) && !table.clock.in_entry() && table.cache()->begin_search;
  Cache::Search function = searches ? table.cache()->begin_search(table, args) : std::get<ListFunction>(spec.execute);
  return {position, std::move(function), {args.begin(), args.end()}, std::move(listing), searches};
}

Demand::~Demand() { release(); }

void Demand::release() {
  for (const Cache::Pin pin : std::exchange(pinned_, {})) cache_->unpin(pin);
  take_jobs();
  earlier_loaded_bytes_ = 0;
}

void Demand::want(Job job) {
  if (const Miss* miss = std::get_if<Miss>(&job)) {
    pinned_.push_back({hash_of_key(miss->key), miss->need == Need::kElements});
    cache_->pin(pinned_.back());
  }
  jobs_.push_back(std::move(job));
  ++wanted_;
}

void Demand::want(ListCommand command) {
  if (jobs_.empty() || !std::holds_alternative<Listings>(jobs_.back())) jobs_.emplace_back(Listings());
  std::get<Listings>(jobs_.back()).push_back(std::move(command));
  ++wanted_;
}

std::vector<Demand::Job> Demand::take_jobs() {
  earlier_loaded_bytes_ += loaded_bytes_;
  wanted_ = loaded_bytes_ = 0;
  return std::exchange(jobs_, {});
}

// Loading stops at this bound, because the unit may not need the rest: a batch of reads answers its first requests and
// frees their keys, and a reply of too many values is refused.
size_t Demand::max_loaded_bytes() const { return std::min(cache_->tuning().reply_bytes, cache_->limit / 4); }

Result<void> Demand::load_key(const Miss& miss, Table& table, storage::Pace& pace) {
  const HashedKey key(miss.key, miss.space, table.slot_rules);
  if (table.residency.has(key, miss.need) || has_loaded_enough()) return {};
  ++cache_->counts.misses;
  const uint64_t lineage = table.committed().runs.lineage();
  if (miss.need != Need::kElements || !table.residency.has(key, Need::kValue)) {
    const std::shared_ptr<const storage::Version> files = table.files();
    const HeadKey head_key(miss.space, miss.key);
    storage::ReadBuffers buffers;
    std::optional<KeyEntry> head;
    if (const std::optional<std::string_view> bytes = TRY(files->find(head_key.view(), buffers))) {
      head = decode_key_entry({head_key.view(), *bytes});
      if (!head) return fail(ErrorCode::kInvalid, "a sorted file has a malformed entry");
      table.loading_work += work_of_loading(bytes->size(), 0);
      const bool is_partial = miss.need == Need::kHead && bytes->size() > cache_->tuning().short_value_bytes;
      if (!is_partial && !is_large(head->value.kind)) loaded_bytes_ += bytes->size();
    }
    if (table.committed().runs.lineage() != lineage) return {};
    cache_->reached(Probe::key_loaded);
    table.residency.offer(key, head ? std::optional(head->value) : std::nullopt, head ? head->version : 0, miss.need);
  }
  const Record* record = table.contents.keys.record_of(key);
  if (record == nullptr || !is_large(record->kind()) || table.residency.has(key, miss.need)) return {};
  const CollectionHead head = record->collection();
  cache_->reached(Probe::large_hash_loaded);
  if (head.generation.is_paged()) return open_paged_value(table, key, *record);
  loaded_bytes_ += head.sums.bytes;
  if (head.sums.bytes >= cache_->tuning().copied_value_bytes) table.loaded_flat = miss;
  ValueReader reader(key.space, key.slot, record->value());
  std::unique_ptr<Fields> fields = TRY(read_flat_fields(table, reader, type_of(record->kind()), pace));
  table.loading_work += work_of_loading(head.sums.bytes, head.sums.count);
  table.residency.offer(key, head, std::move(fields));
  return {};
}

// A link names a content that never changes. So a page fits wherever a gap still has its link.
Result<void> Demand::load_pages(const Miss& miss, Table& table, storage::Pace& pace) {
  const HashedKey key(miss.key, miss.space, table.slot_rules);
  const Order order = miss.pages->order;
  const Record* record = table.contents.keys.record_of(key);
  const Generation generation = generation_of(record);
  if (!generation.is_paged() || has_loaded_enough()) return {};
  const auto find_fields = [&] {
    const Record* now = table.contents.keys.record_of(key);
    return generation_of(now) == generation ? now->fields() : nullptr;
  };
  // Each pause of a slow unit evicts the pages that were read ahead, if they or the unit's replies overfill the cache.
  const auto loses_read_ahead = [&] {
    const bool has_long_replies = cache_->slow_unit_bytes > cache_->tuning().reply_bytes / 2;
    return (has_long_replies || (table.meter.lane() != nullptr && has_loaded_enough())) && cache_->is_overfull();
  };
  ++cache_->counts.misses;
  ValueReader reader(key.space, key.slot, record->value());
  GapSearch search(*miss.pages);
  size_t bytes = 0;
  for (Fields* fields = record->fields(); fields != nullptr && bytes < 8 * cache_->tuning().read_ahead_bytes;) {
    if (bytes > 0 && loses_read_ahead()) break;
    const std::optional<FieldTree::Gap> gap = search.next(fields->tree(order));
    if (!gap) break;
    const OwnedFieldKey bound = OwnedFieldKey::of(gap->bound);
    cache_->pin(pinned_.emplace_back(Cache::Pin::of_page(generation, gap->link.number)));
    const StoredPage& stored = *TRY(reader.read_page(table.committed().runs.layers(), gap->link));
    const size_t page_bytes =
        stored.bytes + stored.children.size() * TreePage::kChildBytes + stored.elements.size() * bytes_of_element(0);
    bytes += page_bytes;
    loaded_bytes_ += page_bytes;
    table.loading_work += work_of_loading(page_bytes, 0);
    pace.spend(page_bytes);
    if (pace.after_slice) pace.after_slice();  // Reading the next page suspends, which also ends the time slice.
    fields = find_fields();
    TreePage* page = fields != nullptr ? &fields->tree(order).page_for(bound.view()) : nullptr;
    if (page == nullptr || !page->is_gap() || page->link != gap->link) continue;
    page->load(cache_->heap(), fields->type(), order, stored);
    table.contents.keys.mark(key);
    ++cache_->counts.loaded_pages;
    cache_->reached(Probe::page_loaded);
  }
  return {};
}

Result<void> Demand::run(Job& job, Table& table, storage::Pace& pace) {
  if (const Miss* miss = std::get_if<Miss>(&job)) {
    TRY(load_key(*miss, table, pace));
    return miss->pages ? load_pages(*miss, table, pace) : Result<void>();
  }
  if (std::holds_alternative<Expiries>(job)) return load_expiries(table, pace);
  TRY(list(std::get<Listings>(job), pace));
  for (const ListCommand& command : std::get<Listings>(job))
    if (std::cmp_greater_equal(command.listing.excess_tombstones, table.tuning->passed_tombstones))
      table.passed_tombstones += static_cast<uint64_t>(command.listing.excess_tombstones);
  return {};
}

Result<void> Demand::list(Listings& commands, storage::Pace& pace) {
  uint64_t work = 0;
  for (ListCommand& command : commands) {
    if (work > command.listing.max_work / 16) break;  // the unit must first pay for these, and may not need the rest
    size_t earlier_bytes = 0;
    for (const auto& [position, earlier] : listed)
      earlier_bytes += position < command.position ? earlier.reply.size() : 0;
    // The unit has asked for the first command although it knew the earlier replies.
    if (earlier_bytes > cache_->tuning().reply_bytes && &command != &commands.front()) break;
    const std::vector<std::string_view> args(command.words.begin(), command.words.end());
    command.listing.pace = pace;
    std::string reply;
    command.function(args, command.listing, reply);
    if (command.listing.error) return std::unexpected(std::move(*command.listing.error));
    work += command.listing.work;
    listed[command.position] = {std::move(reply), command.listing.expiry_due, command.listing.work};
  }
  return {};
}

Result<void> warm_up(Table& table, storage::Pace& pace, const std::function<bool()>& is_wanted) {
  const Cache& cache = *table.cache();
  auto has_room = [&] { return cache.bytes() < cache.limit - cache.limit / 8; };
  for (std::optional<std::string> from = std::string(kHeadEntries); from && is_wanted() && has_room();) {
    // While these are the table's files, they have the current value of every key without a record. After a flush, such
    // a key may have been written and evicted.
    const std::shared_ptr<const storage::Version> files = table.files();
    const std::string start = *std::exchange(from, std::nullopt);
    // A scan holds a block of each run, which may be a value of 8 MiB.
    if (table.contents.keys.is_resident() || files->runs.size() > table.tuning->warmed_runs) break;
    size_t left = table.tuning->warmed_keys;
    TRY(visit_key_entries({.files = files}, Ownership(), kHeadEntries, start, pace, [&](const KeyEntry& entry) {
      if (!has_room()) return false;
      if (table.files() != files || left-- == 0) {
        from = HeadKey(entry.space, entry.key).view();
        return false;
      }
      cache.reached(Probe::cache_warmed);
      table.residency.offer(HashedKey(entry.key, entry.space, table.slot_rules), entry.value, entry.version,
                            Need::kValue);
      return true;
    }));
  }
  return {};
}

Demand& demand_in(std::shared_ptr<Demand>& demand, const Table& table) {
  if (!demand) demand = std::make_shared<Demand>(table.cache());
  return *demand;
}

}  // namespace mneme::kv
