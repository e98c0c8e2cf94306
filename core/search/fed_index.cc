#include "core/search/fed_index.h"

#include "core/base/check.h"
#include "core/store/probes.h"

namespace mneme::search {

namespace {

size_t bytes_of_empty(const kv::indexes::Schema& schema) {
  constexpr size_t kBytesOfStep = 2 * limits::kKiB;  // with its snapshot, and the list of steps
  constexpr size_t kBytesOfPrefix = 80;              // A prefix in the table's set of prefixes.
  size_t bytes = sizeof(FedIndex) + kBytesOfStep + Index::empty_bytes(schema);
  for (const std::string& prefix : schema.prefixes) bytes += kBytesOfPrefix + heap_bytes_of(prefix.size());
  return bytes;
}

}  // namespace

// Gives one fiber exclusive access to the index. A cancellation leaves the index half changed, but happens only when
// the node stops.
class FedIndex::Lock {
 public:
  explicit Lock(FedIndex& index) : index_(index) {
    index.unlocked_.wait_until([&] { return !index.is_locked_; });
    index.is_locked_ = true;
  }
  ~Lock() {
    index_.is_locked_ = false;
    index_.unlocked_.notify_all();
  }
  Lock(const Lock&) = delete;
  Lock& operator=(const Lock&) = delete;

 private:
  FedIndex& index_;
};

FedIndex::FedIndex(IndexHost& host, const std::shared_ptr<IndexRoom::Claim>& claim, uint64_t log_position)
    : blueprint(host.room->blueprint_of(*claim)),
      share(*host.room, claim, bytes_of_empty(blueprint->schema)),
      index(*blueprint),
      host_(host),
      log_position_(log_position) {}

bool FedIndex::needs_step(const kv::Table& table) const {
  return !share.is_discarded() && steps_.empty() &&
         (!share.is_ready() || !changes_.empty() || index.key_due_by(table.log_time_ms()));
}

std::shared_ptr<const FedIndex::Step> FedIndex::add_step(kv::Table& table, ChangeLog& log) {
  CHECK(!table.clock.in_entry());
  take_changes(log);
  auto step = std::make_shared<Step>(kv::Listing{.layers = table.snapshot(),
                                                 .ownership = table.key_ownership(),
                                                 .space = table.contents.keys.spaces[0],
                                                 .log_time_ms = table.clock.log_time_of_all_keys(),
                                                 .tuning = table.tuning},
                                     std::exchange(changes_, {}));
  return steps_.emplace_back(std::move(step));
}

void FedIndex::run_until(const Step& step, storage::Pace& pace, Instant deadline) {
  while (!step.has_run) {
    const auto may_go_on = [&] { return step.has_run || !is_locked_; };
    if (!may_go_on() && !unlocked_.wait_until(host_.env.clock.timers(), deadline, may_go_on)) return;
    if (step.has_run) return;
    const Lock lock(*this);
    run_first_step(pace);
  }
}

bool FedIndex::goes_on(const Reading& reading) {
  if (!share.is_discarded() && reading.step.snapshot.error) {
    error_ = reading.step.snapshot.error;
    share.discard();
  }
  return !share.is_discarded();
}

// Updates the index for one key. `value` is null if the caller has not read the key yet.
void FedIndex::read(Reading& reading, std::string_view key, const kv::Value* value) {
  IndexRoom& room = *host_.room;
  const size_t bytes_before = share.bytes();
  reading.source.longest_entry = host_.longest.entry;
  try {
    StoredKey stored = value != nullptr ? StoredKey(reading.source, key, *value) : StoredKey(reading.source, key);
    if (!stored.is(index.schema.is_on_documents ? kv::Type::kDocument : kv::Type::kHash))
      return index.erase(key, reading.footprint);
    const auto values = [&](size_t attribute, const ValueVisitor& visitor) {
      return !share.is_discarded() && visit_values(stored, index.schema.attributes[attribute], visitor);
    };
    const Id id = index.put(key, values, reading.footprint);
    index.set_due(id, stored.due_ms(), reading.footprint);
  } catch (const WorkingMemory::Lack&) {
    room.give_up(*share.claim);
    return room.blame(*share.claim, key);
  }
  constexpr size_t kShareOfLargeKey = 16;
  if (share.claim->is_given_up && share.bytes() > bytes_before + room.limit / kShareOfLargeKey)
    room.blame(*share.claim, key);
}

void FedIndex::read_changes(Reading& reading) {
  Step& step = reading.step;
  std::set<std::string_view> seen;  // a hot key is in many batches
  for (const std::shared_ptr<const ChangeLog::Batch>& batch : step.changes) {
    const auto end = batch->keys().end();
    for (auto key = batch->keys().begin(); (key = batch->find(key, index.schema.prefixes)) != end; ++key) {
      if (!goes_on(reading)) return;
      if (step.changes.size() > 1 && !seen.insert(*key).second) continue;
      read(reading, *key, nullptr);
      reading.footprint.pace.spend(step.snapshot.tuning->block_bytes);
    }
  }
  for (std::optional<std::string> due; goes_on(reading) && (due = index.key_due_by(step.snapshot.log_time_ms));) {
    read(reading, *due, nullptr);
    reading.footprint.pace.spend(step.snapshot.tuning->block_bytes);
  }
}

void FedIndex::run_first_step(storage::Pace& pace) {
  CHECK(is_locked_);
  CHECK(!steps_.empty());
  Step& step = *steps_.front();
  step.snapshot.pace = pace;
  Footprint own = share.footprint(pace);
  WorkingMemory::Holder memory(host_.step_memory);
  Reading reading{step, own, {step.snapshot, memory}};
  if (goes_on(reading)) index.purge_unseen(own);
  if (!share.is_ready()) own.grow(0);  // Checks the limit, because even an empty index may not fit.
  read_changes(reading);
  if (!share.is_ready() && goes_on(reading)) build(reading);
  if (goes_on(reading) && share.is_ready()) step.view = index.view();
  share.unused_bytes = index.unused_bytes();
  // A search keeps its step, but has a snapshot of its own.
  step.snapshot = {};
  step.changes.clear();
  step.has_run = true;
  steps_.pop_front();
}

// A key that changes later is read again, whether the build has passed it or not.
void FedIndex::build(Reading& reading) {
  kv::Listing& snapshot = reading.step.snapshot;
  reading.source.longest_entry = host_.longest.entry;
  const WorkingMemory::Block of_cursors(reading.source.memory, reading.source.bytes_of_reading() / 2);
  const std::vector<std::string>& prefixes = index.schema.prefixes;
  for (size_t left = snapshot.tuning->built_keys; next_prefix_ < prefixes.size(); ++next_prefix_) {
    const std::string& prefix = prefixes[next_prefix_];
    bool is_interrupted = false;
    snapshot.visit(std::max(next_key_, prefix), [&](const kv::KeyEntry& entry) {
      if (!entry.key.starts_with(prefix)) return false;
      is_interrupted = left-- == 0 || !goes_on(reading);
      if (is_interrupted) {
        next_key_ = entry.key;
        return false;
      }
      read(reading, entry.key, &entry.value);
      ++built_keys_;
      return true;
    });
    if (is_interrupted || !goes_on(reading)) return;
    reading.footprint.pace.spend(snapshot.tuning->block_bytes);
  }
  share.set_ready();
  if (built_keys_ > 0) host_.env.trace.reached(Probe::index_built);
  host_.wake();
}

bool FedIndex::work_a_little(storage::Pace& pace) {
  const Lock lock(*this);
  // Under constant writes there is always a step to run, so each call also works on the graphs.
  bool has_worked = !steps_.empty();
  if (has_worked) run_first_step(pace);
  if (!share.is_ready() || share.is_discarded()) return has_worked;
  Footprint own = share.footprint(pace);
  index.purge_unseen(own);
  for (size_t attribute = 0; attribute < index.schema.attributes.size() && !share.is_discarded(); ++attribute) {
    Vectors* const vectors = index.vectors(attribute);
    if (vectors == nullptr || !vectors->has_work()) continue;
    vectors->link_some(host_.env.workers, own);
    has_worked = true;
  }
  return has_worked;
}

Ids FedIndex::candidates(size_t attribute, const Vector& query, size_t count, size_t breadth, const Ids& within) {
  const Lock lock(*this);
  Vectors* const vectors = index.vectors(attribute);
  return vectors != nullptr ? vectors->candidates(query, count, breadth, within) : Ids();
}

size_t FedIndex::bytes_of_dividing(size_t indexes, storage::Pace& pace) const {
  return (indexes - 1) * bytes_of_empty(index.schema) + index.bytes_of_dividing(indexes, pace);
}

void FedIndex::free_memory(storage::Pace& pace) {
  CHECK(share.is_discarded());
  steps_.clear();
  changes_.clear();
  Footprint own = share.footprint(pace);
  index.purge_all(own);
}

uint64_t FedIndex::unlinked_vectors() {
  uint64_t count = 0;
  for (size_t attribute = 0; attribute < index.schema.attributes.size(); ++attribute)
    if (const Vectors* vectors = index.vectors(attribute)) count += vectors->unlinked();
  return count;
}

}  // namespace mneme::search
