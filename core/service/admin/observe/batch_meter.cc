#include "core/service/admin/observe/batch_meter.h"

namespace mneme::node {

namespace {

int cost_of_kind(const kv::CommandSpec& spec) {
  if (spec.is(kv::kScript) || spec.is(kv::kAllKeys)) return 4;
  return (spec.is(kv::kLocal) ? 0 : 2) + (spec.is(kv::kFast) ? 0 : 1);
}

}  // namespace

void BatchMeter::consider(const kv::CommandSpec& spec, const replica::Request& request) {
  if (latency_.settings.slower_than_us == 0) latency_.log_slow(client_, spec, request.args(), taken_);
  const std::pair cost(cost_of_kind(spec), request.words.size() + request.words.back().size() + request.text.size());
  if (cost > costliest_.cost) costliest_ = {&spec, request.args(), cost};
}

void BatchMeter::count_repeated() {
  if (repeats_ > 0) stats_.of(*repeated_).durations.add(taken_, std::exchange(repeats_, 0));
}

void BatchMeter::finish() {
  count_repeated();
  if (costliest_.spec == nullptr) return;
  latency_.note(costliest_.spec->is(kv::kFast) ? kFastCommandEvent : kCommandEvent, taken_);
  if (latency_.settings.slower_than_us != 0 && latency_.is_slow(taken_))
    latency_.log_slow(client_, *costliest_.spec, costliest_.args, taken_);
}

}  // namespace mneme::node
