#include "core/kv/running_unit.h"

#include "core/kv/execute.h"
#include "core/kv/work.h"

namespace mneme::kv {

void RunningUnit::begin_command(uint8_t database, size_t position, uint64_t pick) {
  table.database = database;
  table.pick = pick;
  next_listing_ = position * limits::kMaxScriptListings;
}

void RunningUnit::execute(const CommandSpec& spec, Args args, std::string& out) {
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
  if (const auto listed = demand_->listed.find(position); listed != demand_->listed.end())
    out += listed->second.reply;
  else if (!table.has_missed() && !lacks_writes && demand_->wanted() < table.tuning->listings_at_once)
    demand_->want(Demand::ListCommand::of(table, spec, args, position, table.log_time_ms(), table.pick));
}

void RunningUnit::publish(Publication publication) {
  table.work += work_of_keeping(publication.channel.size() + publication.message.size());
  publications_.push_back(std::move(publication));
}

void RunningUnit::commit(ReplySink& sink) {
  if (sink.wants_changes() && table.for_each_written([&](uint64_t hash) { sink.changed(hash); })) sink.changed_all();
  table.commit();
  scripts.commit();
  for (const Publication& publication : std::exchange(publications_, {})) sink.published(publication);
  committed_overruns_ = overruns;
  is_aborted = false;
}

void RunningUnit::undo_to(Savepoint savepoint) {
  table.undo(savepoint.steps);
  publications_.resize(savepoint.publications);
  if (table.events != nullptr) table.events->undo(savepoint.events);
}

void RunningUnit::undo() {
  undo_to({});
  scripts.undo();
  overruns = committed_overruns_;
  is_aborted = lacks_writes = false;
}

}  // namespace mneme::kv
