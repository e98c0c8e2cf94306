#include "core/kv/executor/running_unit.h"

#include <algorithm>

#include "core/kv/costs/work.h"
#include "core/kv/entries/internal.h"
#include "core/kv/executor/blocker.h"
#include "core/kv/table/reading.h"
#include "core/kv/table/reply_charges.h"

namespace mneme::kv {

void RunningUnit::begin_command(uint8_t database, size_t position, uint64_t pick) {
  table.database = database;
  table.pick = pick;
  next_listing_ = position << 32;  // The work budget ends a script long before 2^32 listings.
  has_script_time_ = false;
}

void RunningUnit::execute(const CommandSpec& spec, Args args, std::string& out) {
  const size_t begin = out.size();
  table.meter.check();
  const ReplyReport report(table.meter, out, table.max_reply_bytes());
  run(spec, args, out);
  table.meter.spend_unpriced(work_of_command(args.size()) + work_of_reading(out.size() - begin));
  table.journal.end_command();
}

void RunningUnit::run(const CommandSpec& spec, Args args, std::string& out) {
  if (copies != nullptr && concerns_all_keys(spec) && copies->answer_for_all_shards(spec, args, out)) return;
  const UseRecorder::Command using_keys(table.uses, spec, key_user);
  if (const auto* write = std::get_if<WriteFunction>(&spec.execute)) return (*write)(args, table, out);
  if (const auto* function = std::get_if<UnitFunction>(&spec.execute)) return (*function)(args, *this, out);
  if (spec.lists()) return list(spec, args, out);
  Reading reading{.store = table, .now_ms = table.log_time_ms(), .pick = table.pick};
  std::get<ReadFunction>(spec.execute)(args, reading, out);
}

// Each attempt of the unit makes the same writes before this command, so the reply of an earlier attempt is right.
void RunningUnit::list(const CommandSpec& spec, Args args, std::string& out) {
  const size_t position = next_listing_++;
  if (!demand_) demand_ = std::make_shared<Demand>(table.cache());
  Meter& meter = table.meter;
  meter.spend_unpriced(kWorkOfListing + meter.written());  // The listing's snapshot copies the unit's changes.
  meter.borrow(meter.written());
  // The snapshot would also copy the unsaved pages of earlier units. A lane saves those when it begins, so the extra
  // work here makes the unit move to a lane.
  if (spec.is(kReturnsAnyValue) && meter.lane() == nullptr && table.contents.runs.changes.has_pages())
    meter.spend_aside(table.tuning->slow_work);
  meter.check();
  while (!demand_->listed.contains(position)) {
    if (table.residency.has_missed() || lacks_writes || demand_->wanted() >= table.tuning->listings_at_once) return;
    auto command = Demand::ListCommand::of(table, spec, args, position, table.log_time_ms(), table.pick);
    command.listing.max_work = meter.allowed().work;
    demand_->want(std::move(command));
    if (meter.lane() == nullptr) return;
    meter.lane()->wait_for(demand_);
  }
  const Demand::Listed& listed = demand_->listed.at(position);
  meter.spend_unpriced(listed.work);
  meter.check();
  out += listed.reply;
  if (meter.lane() != nullptr) demand_->listed.erase(position);  // A unit in a lane has no further attempt.
}

void RunningUnit::publish(Publication publication) {
  const size_t bytes = publication.channel.size() + publication.message.size();
  table.meter.spend(work_of_keeping(bytes));
  table.meter.hold(bytes_of_writing(bytes));
  effects.messages.push_back(std::move(publication));
}

// With up to 16 shards, each keeps Tuning::eval_script_bytes of scripts. With more shards each keeps less, because the
// scripts of all are in a node's memory.
void RunningUnit::remember_script(const std::string& sha, std::string_view source) {
  const size_t max_bytes = table.tuning->eval_script_bytes;
  const bool is_shared = rules().scripts_use_unit_budget && !table.is_private;
  if (scripts.all().contains(sha)) return;
  scripts.remember(sha, source,
                   is_shared ? std::clamp(16 * max_bytes * table.shard->slots.size() / kSlots, max_bytes / 8, max_bytes)
                             : max_bytes);
}

bool RunningUnit::may_cross_shards() const {
  return rules().cross_shard_transactions && !table.is_private && table.shard->slots.size() < kSlots;
}

int64_t RunningUnit::script_time_us() {
  const int64_t now_us = table.log_time_ms() * 1000;
  if (!rules().distinct_script_times) return now_us;
  if (!has_script_time_) {
    has_script_time_ = true;
    script_time_us_ = std::max({now_us, scripts.last_time_us + 1, script_time_us_ + 1});
  }
  return script_time_us_;
}

void RunningUnit::pass_script_time(int64_t wall_us) {
  const int64_t log_us = std::clamp<int64_t>(wall_us, 0, limits::kMaxTimeMs * 1000) - table.wall_minus_log_ms() * 1000;
  if (log_us <= (table.log_time_ms() + kMaxScriptTimeLeadMs) * 1000)
    script_time_us_ = std::max(script_time_us_, log_us);
}

void RunningUnit::commit() {
  table.journal.commit();
  scripts.commit();
  scripts.last_time_us = std::max(scripts.last_time_us, std::exchange(script_time_us_, 0));
  // The caller may have replaced its state machine during a pause.
  if (Lane* lane = table.meter.lane()) lane->throw_if_cancelled();
  committed_overruns_ = overruns;
  compiled.clear();
  is_aborted = false;
}

void RunningUnit::undo_to(Savepoint savepoint) {
  table.journal.undo(savepoint.steps);
  effects.messages.resize(savepoint.publications);
  effects.events.undo(savepoint.events);
  scripts.undo(savepoint.definitions);
}

void RunningUnit::undo() {
  undo_to({});
  effects.script_calls.clear();
  effects.exceeded_limit.clear();
  script_time_us_ = 0;
  overruns = committed_overruns_;
  compiled.clear();
  is_aborted = lacks_writes = false;
  blocker = {};
}

}  // namespace mneme::kv
