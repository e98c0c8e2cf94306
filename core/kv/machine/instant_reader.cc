#include "core/kv/machine/instant_reader.h"

#include "core/kv/table/demand.h"

namespace mneme::kv {

bool InstantReader::read(const CommandSpec& spec, Args args, uint8_t database, std::string& out) {
  Meter& meter = state_.table().meter;
  const Tuning& tuning = *state_.store().tuning;
  if (work_ > tuning.turn_work) return false;
  const Meter::Attempt attempt(meter, {{.bytes = tuning.least_unit_bytes}, tuning.turn_work});
  const uint64_t before = meter.total();
  const size_t begin = out.size();
  std::shared_ptr<Demand> demand;
  const ReadResult result = reader_.read({spec, args, database, 0, mix(++pick_), is_untouching_}, demand, out);
  work_ += meter.total() - before;
  return result == ReadResult::kDone && out[begin] != '-';
}

}  // namespace mneme::kv
