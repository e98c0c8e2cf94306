#include "core/kv/machine/script_reader.h"

#include "core/kv/executor/running_unit.h"

namespace mneme::kv {

ScriptReader::ScriptReader(const Resources& resources) : resources_(resources) {}
ScriptReader::~ScriptReader() = default;

uint64_t ScriptReader::work() const { return empty_table_ ? empty_table_->meter.total() : 0; }

std::optional<Effects> ScriptReader::run(const Call& call, ScriptTable& scripts, KeyReader& keys, std::string& out) {
  const Tuning& tuning = resources_.cache->tuning();
  if (!empty_table_) {
    empty_table_ = std::make_unique<Table>(std::make_shared<Cache>(tuning));
    empty_table_->meter.report_to(resources_.cache->largest_charges);
    empty_table_->is_private = true;
    empty_table_->rules = &kNewestRules;
  }
  std::shared_ptr<Demand> no_demand;
  RunningUnit unit(*empty_table_, scripts, *resources_.lua, no_demand, /*copies=*/nullptr);
  unit.begin_command(call.meta.database, 0, call.pick);
  unit.table.databases = call.meta.databases();
  unit.reader = &keys;
  unit.permissions = call.meta.permissions;
  unit.reports_reads = (call.meta.flags & kReportsReads) != 0;
  unit.shows_script_calls = call.wanted.script_words;
  // No log entry has a smaller budget, so a script that passes here would also pass in the log.
  const Meter::Attempt attempt(empty_table_->meter, {{.bytes = tuning.least_unit_bytes}, tuning.turn_work});
  out.clear();
  try {
    unit.execute(call.spec, call.args, out);
  } catch (const Meter::Stop&) {
    return std::nullopt;
  }
  if (unit.blocker || out.starts_with('-')) return std::nullopt;
  return std::move(unit.effects);
}

}  // namespace mneme::kv
