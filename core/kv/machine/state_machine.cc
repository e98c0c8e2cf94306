#include "core/kv/machine/state_machine.h"

#include "core/base/check.h"
#include "core/kv/machine/admission.h"
#include "core/kv/machine/unit_applier.h"
#include "core/store/probes.h"

namespace mneme::kv {

StateMachine::StateMachine(const Resources& resources, ShardState shard)
    : GroupState(resources.cache, std::move(shard)),
      resources_(resources),
      units_(std::make_unique<UnitApplier>(*this, waiting_)) {}

StateMachine::~StateMachine() = default;

const Expired& StateMachine::expired() const { return units_->expired; }

void StateMachine::note_unit_bytes() {
  resources_.cache->slow_unit_bytes = table().journal.unit_bytes() + units_->executor.reply_bytes();
}

void StateMachine::skip(LogIndex index) {
  CHECK(index == applied().next() && !progress_);
  drop_staged();
  set_applied(index);
}

void StateMachine::drop_staged() {
  if (staged_.is_empty()) return;
  reached(Probe::staged_request_dropped);
  staged_.take();
}

// `part`: empty for any other entry.
Result<void> StateMachine::stage(std::string_view part) {
  if (part.empty())
    drop_staged();
  else if (!staged_.add(part))
    return fail(ErrorCode::kCorrupt, "it is a part of a batch whose earlier parts are missing");
  if (staged_.is_complete()) reached(Probe::request_staged);
  return {};
}

void StateMachine::configure(LogIndex index, std::string_view configuration) {
  skip(index);
  set_configuration(configuration);
  if (!shard().begun()) return;
  ShardState raised = shard();
  raised.epoch = raised.epoch.next();
  set_shard(std::move(raised));
}

Result<void> StateMachine::apply(LogIndex index, std::string_view payload, ReplySink& sink, Lane* lane) {
  BatchReader reader = TRY(BatchReader::open(payload));
  CHECK(index == applied().next());
  if (!progress_) TRY(stage(reader.part()));
  if (staged_.is_complete()) {
    payload = staged_.bytes();
    reader = TRY(BatchReader::open(payload));
  }
  if (!progress_) begin_entry(index, reader);
  units_->executor.set_listeners(reader.header().audience, sink.wanted_effects());
  if (waits_for(Wait::kTurn) || waits_for(Wait::kSpill)) waiting_ = nullptr;
  wait_ = Wait::kJobs;
  if (!progress_->has_begun) {
    if (!sweep_keys(sink)) return {};
    progress_->has_begun = true;
    if (sessions().sweep(table().log_time_ms(), table().tuning->swept_sessions + 2 * reader.commands()) > 0)
      reached(Probe::session_expired);
    if (reader.header().wall_time_ms > 0) table().clock.note_wall(reader.header().wall_time_ms);
    if (is_stale(reader)) {
      end_entry();
      sink.stale(reader.header(), reader.commands());
      return {};
    }
    sink.begin(reader.header(), reader.commands());
  }
  apply_units(reader, Prefetcher::is_long(table(), reader, payload), sink, lane);
  return {};
}

void StateMachine::begin_entry(LogIndex index, const BatchReader& reader) {
  // The digest of a shard map takes long, and its group has no keys for which an entry could wait.
  progress_ = {.digest = map().cluster() ? 0 : digest(),
               .keys_to_sweep = table().tuning->swept_keys + 2 * reader.commands()};
  units_->begin_entry(reader.header());
  table().begin_entry(index, reader.header().log_time_ms);
  table().rules = &reader.header().rules();
  table().may_have_pages |= table().rules->paged_values;
  table().collection_limit = table().rules->paged_values ? 0 : reader.header().limits.collection_kib * limits::kKiB;
  if (!table().commits.locks.is_idle()) table().commits.locks.expire(table().log_time_ms());
}

void StateMachine::apply_units(BatchReader& reader, bool is_long, ReplySink& sink, Lane* lane) {
  UnitApplier& units = *units_;
  units.skip_applied(reader);
  const uint64_t turn_begun = table().meter.total();
  for (size_t prefetched = is_long ? 0 : SIZE_MAX; !reader.at_end();) {
    if (units.position() >= prefetched) prefetched = units.position() + prefetcher_.fetch_next(table(), reader);
    if (!waiting_ && pauses(turn_begun)) return;
    const UnitApplier::Step step = units.apply_next(reader, sink, lane);
    if (step == UnitApplier::Step::kNeedsJobs) return;
    if (step == UnitApplier::Step::kNeedsLane) return wait(Wait::kLane);
    if (lane != nullptr) return wait(Wait::kTurn);
  }
  end_entry();
}

void StateMachine::wait(Wait reason) {
  demand_in(waiting_, table());
  wait_ = reason;
}

bool StateMachine::pauses(uint64_t turn_begun) {
  const Cache& cache = *table().cache();
  if (units_->unspilled_bytes > cache.tuning().spill_bytes && cache.has_too_many_runs()) {
    units_->unspilled_bytes = 0;
    wait(Wait::kSpill);
  } else if (table().meter.total() - turn_begun > cache.tuning().turn_work) {
    reached(Probe::entry_yielded);
    wait(Wait::kTurn);
  }
  return waiting_ != nullptr;
}

void StateMachine::end_entry() {
  table().end_entry();
  units_->end_entry();
  progress_.reset();
  if (staged_.is_complete()) staged_.take();
  set_applied(applied().next());
}

bool StateMachine::has_cached(std::string_view payload, uint64_t memory) const {
  return units_->had_values_cached && EntryBudget::names_cached_values(payload, table(), memory);
}

bool StateMachine::is_stale(const BatchReader& batch) const {
  if (!shard().begun() || accepts(batch.header().epoch)) return false;
  BatchReader reader = batch;
  CommandMeta meta;
  for (std::vector<std::string_view> args; reader.next(meta, args);) {
    const CommandSpec* spec = find_spec(args);
    if (spec == nullptr || !spec->is(kInternal) || spec->is(kRead)) return true;
    if (seal() != 0 && !spec->is(kPassesSeal)) return true;
  }
  return false;
}

bool StateMachine::sweep_keys(ReplySink& sink) {
  while (progress_->keys_to_sweep > 0 && table().next_sweep_ms() <= table().log_time_ms()) {
    if (table().contents.expiries.is_used_up(table().log_time_ms())) {
      demand_in(waiting_, table()).want(Demand::Expiries());
      return false;
    }
    table().expired = {};
    const size_t removed = table().sweep(progress_->keys_to_sweep);
    progress_->keys_to_sweep -= removed;
    units_->expired += table().expired;
    if (Effects& effects = units_->executor.effects(); !effects.is_empty()) {
      sink.announce(effects, std::nullopt);
      effects.clear();
    }
    if (table().expired.keys > 0) reached(Probe::key_expired);
    if (take_misses(table(), waiting_)) return false;
    if (waiting_ && waiting_->has_pinned_enough()) waiting_ = nullptr;
  }
  waiting_ = nullptr;
  return true;
}

}  // namespace mneme::kv
