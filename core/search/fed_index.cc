#include "core/search/fed_index.h"

#include "core/base/check.h"
#include "core/store/probes.h"

namespace mneme::search {

namespace {

size_t bytes_of_note(std::string_view key) { return 64 + heap_bytes_of(key.size()); }

}  // namespace

// A cancellation leaves the index half changed. That happens only when the node stops.
class FedIndex::Turn {
 public:
  explicit Turn(FedIndex& index) : turn_(index.turn_) { turn_.acquire(); }
  ~Turn() { turn_.release(); }
  Turn(const Turn&) = delete;
  Turn& operator=(const Turn&) = delete;

 private:
  fiber::Semaphore& turn_;
};

FedIndex::FedIndex(IndexHost& host, const kv::indexes::Definition& stored, kv::indexes::Schema schema)
    : name(stored.name), definition(stored.encoded), index(std::move(schema), host.env.tuning), host_(host) {}

void FedIndex::note_change(std::string_view key) {
  if (has_failed() || !changed_.emplace(key).second) return;
  bytes_ += bytes_of_note(key);
  host_.bytes += bytes_of_note(key);
  if (changed_.size() == 1) host_.wake();
}

bool FedIndex::needs_step(const kv::Table& table) const {
  return !has_failed() && steps_.empty() &&
         (state_ == State::kBuilding || !changed_.empty() || index.key_due_by(table.log_time_ms()));
}

std::shared_ptr<const FedIndex::Step> FedIndex::add_step(kv::Table& table) {
  CHECK(!table.clock.in_entry());
  auto step = std::make_shared<Step>(kv::Listing{.layers = table.snapshot(),
                                                 .ownership = table.key_ownership(),
                                                 .space = table.contents.keys.spaces[0],
                                                 .log_time_ms = table.clock.log_time_of_all_keys(),
                                                 .tuning = table.tuning},
                                     std::exchange(changed_, {}));
  return steps_.emplace_back(std::move(step));
}

void FedIndex::run_until(const Step& step, storage::Pace& pace) {
  while (!step.has_run) {
    const Turn turn(*this);
    if (!step.has_run) run_first_step(pace);
  }
}

bool FedIndex::goes_on(const Step& step, const Footprint& footprint) {
  if (!has_failed() && step.snapshot.error) {
    state_ = State::kUnreadable;
    error_ = step.snapshot.error;
  }
  if (!has_failed() && footprint.is_exceeded()) state_ = State::kTooLarge;
  if (has_failed()) host_.wake();
  return !has_failed();
}

void FedIndex::read_again(Step& step, std::string_view key, Footprint& footprint) {
  StoredKey stored(step.snapshot, key);
  std::optional<Extraction> found = extract(stored, index.schema);
  index.put(key, std::move(found), stored.due_ms(), footprint);
  footprint.pace.spend(step.snapshot.tuning->block_bytes);
}

void FedIndex::run_first_step(storage::Pace& pace) {
  Step& step = *steps_.front();
  step.snapshot.pace = pace;
  Footprint own = footprint(pace);
  index.purge_unseen(own);
  for (; !step.changed.empty(); step.changed.erase(step.changed.begin())) {
    const std::string& key = *step.changed.begin();
    own.shrink(bytes_of_note(key));
    if (goes_on(step, own)) read_again(step, key, own);
  }
  for (std::optional<std::string> due; goes_on(step, own) && (due = index.key_due_by(step.snapshot.log_time_ms));)
    read_again(step, *due, own);
  if (state_ == State::kBuilding) build(step, own);
  if (goes_on(step, own) && state_ == State::kReady) step.view = index.view();
  step.has_run = true;
  steps_.pop_front();
}

// A key that changes later is read again, whether the build has passed it or not.
void FedIndex::build(Step& step, Footprint& footprint) {
  const std::vector<std::string>& prefixes = index.schema.prefixes;
  for (size_t left = step.snapshot.tuning->built_keys; next_prefix_ < prefixes.size(); ++next_prefix_) {
    const std::string& prefix = prefixes[next_prefix_];
    bool is_interrupted = false;
    step.snapshot.visit(std::max(next_key_, prefix), [&](const kv::KeyEntry& entry) {
      if (!entry.key.starts_with(prefix)) return false;
      is_interrupted = left-- == 0 || !goes_on(step, footprint);
      if (is_interrupted) {
        next_key_ = entry.key;
        return false;
      }
      StoredKey stored(step.snapshot, entry.key, entry.value);
      std::optional<Extraction> found = extract(stored, index.schema);
      index.put(entry.key, std::move(found), stored.due_ms(), footprint);
      ++built_keys_;
      return true;
    });
    if (is_interrupted || !goes_on(step, footprint)) return;
  }
  state_ = State::kReady;
  if (built_keys_ > 0) host_.env.trace.reached(Probe::index_built);
  host_.wake();
}

bool FedIndex::work_a_little(storage::Pace& pace) {
  const Turn turn(*this);
  // There may always be a step, as under constant writes, so the graphs get their share, too.
  bool has_worked = !steps_.empty();
  if (has_worked) run_first_step(pace);
  if (state_ != State::kReady) return has_worked;
  Footprint own = footprint(pace);
  index.purge_unseen(own);
  for (size_t attribute = 0; attribute < index.schema.attributes.size(); ++attribute) {
    Vectors* const vectors = index.vectors(attribute);
    if (vectors == nullptr || !vectors->has_work()) continue;
    vectors->link_some(host_.env.workers, own);
    has_worked = true;
  }
  if (has_worked && own.is_exceeded()) state_ = State::kTooLarge;
  return has_worked;
}

Ids FedIndex::candidates(size_t attribute, const Vector& query, size_t count, size_t breadth, const Ids& within) {
  const Turn turn(*this);
  return index.vectors(attribute)->candidates(query, count, breadth, within);
}

void FedIndex::free_memory(storage::Pace& pace) {
  Footprint own = footprint(pace);
  index.purge_all(own);
}

uint64_t FedIndex::unlinked_vectors() {
  uint64_t count = 0;
  for (size_t attribute = 0; attribute < index.schema.attributes.size(); ++attribute)
    if (const Vectors* vectors = index.vectors(attribute)) count += vectors->unlinked();
  return count;
}

}  // namespace mneme::search
