#include "sim/run/variation.h"

#include <algorithm>
#include <map>

#include "sim/faults/faults.h"
#include "sim/faults/words.h"

namespace mneme::sim {

namespace {

constexpr WorldTime kOneSecond = 1000 * kMillisecond;
constexpr WorldTime kStarted = 1500 * kMillisecond;  // by then most systems have started and elected their leaders
constexpr size_t kSmallPlan = 12;                    // items
constexpr size_t kLargePlan = 200;

// Moves faults from the servers above `servers` to the remaining ones.
void keep_servers(Draft& draft, uint32_t servers) {
  using Type = FaultParameter::Type;
  for (size_t i = 0; i < draft.faults.size(); ++i)
    for (const FaultParameter& parameter : parameters_of(*draft.faults[i])) {
      int64_t value = parameter.value;
      for (uint32_t gone = servers + 1; gone <= draft.targets.servers; ++gone) {
        const int64_t other = (gone - 1) % servers + 1;
        const int64_t bit = int64_t{1} << gone;
        if ((parameter.type == Type::kServer || parameter.type == Type::kMachine) && value == gone) value = other;
        if (parameter.type == Type::kMachines) value = value == bit ? int64_t{1} << other : value & ~bit;
      }
      if (value != parameter.value) draft.set(i, parameter.name, value);
    }
}

}  // namespace

std::vector<size_t> lowerable_options(const Options& options) {
  std::vector<size_t> places;
  for (size_t i = 0; i < options.table().size(); ++i) {
    const OptionSpec& spec = options.table()[i];
    // The lower values of these lose more, so the failure could become another one.
    if (spec.name == "file_system" || spec.name == "first_start") continue;
    const bool depends = spec.benign() != 0 && (spec.unit == "ms" || spec.unit == "us" || spec.unit == "ppm");
    const bool is_deadline = spec.section == "properties" && spec.unit == "ms";
    if (spec.spread == Spread::kSeldom ? options.at(i) != spec.benign()
                                       : options.at(i) > spec.benign() && !depends && !is_deadline)
      places.push_back(i);
  }
  return places;
}

void make_benign(Draft& draft, size_t option) {
  const OptionSpec& spec = draft.base.options.table()[option];
  draft.base.options.fix(spec.name, spec.benign());
  if (const uint32_t servers = draft.base.system->servers(draft.base.options); servers < draft.targets.servers)
    keep_servers(draft, servers);
}

void combine_operations(Draft& draft, WorldTime from, WorldTime to) {
  if (!draft.base.system->combine) return;
  std::map<std::string, std::vector<ClientOperation>> by_key;
  std::vector<ClientOperation> kept;
  for (ClientOperation& op : draft.operations) (op.at >= from && op.at < to ? by_key[op.key] : kept).push_back(op);
  for (const auto& [key, operations] : by_key)
    kept.push_back(operations.size() == 1 ? operations[0] : draft.base.system->combine(operations));
  std::ranges::stable_sort(kept, {}, &ClientOperation::at);
  draft.operations = std::move(kept);
}

WorldTime Variation::time_up_to(WorldTime most) {
  const auto high = static_cast<uint64_t>(most >> below(10));
  return static_cast<WorldTime>(high - below(high / 2));
}

// The last seconds before a violation matter most, so what comes earlier is likelier to go.
void Variation::thin_out(Draft& draft) {
  const WorldTime last = draft.times().back();
  auto earlier = [&] { return last - static_cast<WorldTime>(below(static_cast<uint64_t>(last >> below(4)) + 1)); };
  if (percent(draft.size().items() > kLargePlan ? 90 : 50)) {
    // Some operations before the first remaining fault give it something to destroy.
    const size_t faults = draft.faults.size();
    const WorldTime begin =
        faults == 0 ? earlier() : draft.faults[faults - 1 - below(1 + below(1 + below(faults)))]->at;
    draft.drop(0, begin - time_up_to(4 * kOneSecond));
  }
  if (percent(50)) {
    const uint64_t share = 10 + below(60);
    std::erase_if(draft.faults, [&](const FaultPtr&) { return percent(share); });
  }
  if (draft.operations.empty()) return;
  const ClientOperation one = draft.operations[below(draft.operations.size())];
  if (percent(25)) std::erase_if(draft.operations, [&](const ClientOperation& op) { return op.key != one.key; });
  if (percent(15)) std::erase_if(draft.operations, [&](const ClientOperation& op) { return op.client != one.client; });
  if (percent(40)) {
    const uint64_t share = 20 + below(78);
    std::erase_if(draft.operations, [&](const ClientOperation&) { return percent(share); });
  }
  if (percent(50)) {
    const WorldTime until = percent(50) ? last + 1 : earlier();
    const WorldTime window = until / static_cast<WorldTime>(1 + below(8)) + 1;
    for (WorldTime from = 0; from < until; from += window)
      combine_operations(draft, from, std::min(from + window, until));
  }
}

void Variation::leave_out(Draft& draft) {
  const size_t items = draft.size().items();
  if (items > kSmallPlan || (items > 4 && percent(30))) thin_out(draft);
  if (draft.size().items() == items) leave_out_one(draft);
  if (draft.operations.empty() || !draft.base.system->combine || percent(75)) return;
  // One larger write may make up for those that are gone.
  ClientOperation& op = draft.operations[below(draft.operations.size())];
  for (uint64_t doublings = 1 + below(9); doublings > 0; --doublings)
    op = draft.base.system->combine(std::vector{op, op});
}

void Variation::leave_out_one(Draft& draft) { draft.drop_item(below(draft.size().items())); }

void Variation::crowd_operations(Draft& draft) {
  std::vector<ClientOperation>& operations = draft.operations;
  const WorldTime last = operations.back().at;
  const auto window = static_cast<uint64_t>(last - operations[below(operations.size() - 1)].at);
  for (uint64_t count = 1 + below(operations.size() / 2); count > 0; --count)
    draft.drop_item(draft.faults.size() + below(operations.size()));
  std::vector<WorldTime> times(1 + below(operations.size()));
  for (WorldTime& at : times) at = last - static_cast<WorldTime>(below(window + 1));
  std::ranges::sort(times);
  for (size_t i = 0; ClientOperation& op : std::span(operations).last(times.size())) op.at = times[i++];
}

// Begins soon after the start of the system, and may shorten the pauses between items. Short runs are cheap.
void Variation::close_gaps(Draft& draft) {
  const WorldTime longest = percent(50) ? INT64_MAX : kOneSecond / 5 + static_cast<WorldTime>(below(4 * kOneSecond));
  const WorldTime begin = kStarted + static_cast<WorldTime>(below(kOneSecond));
  std::map<WorldTime, WorldTime> saved{{-1, 0}};  // by the time of an item: how much earlier the item comes
  for (const WorldTime at : draft.times()) {
    const auto [before, so_far] = *saved.rbegin();
    saved[at] = so_far + std::max<WorldTime>(at - before - (before < 0 ? begin : longest), 0);
  }
  draft.move([&](WorldTime at) { return at - std::prev(saved.upper_bound(at))->second; });
}

void Variation::lay_ambushes(Draft& draft, std::span<const FaultPtr> ambushes) {
  for (size_t i = 0; i < draft.faults.size(); ++i) {
    const FaultPtr struck = draft.faults[i];
    const auto ambush = std::ranges::find(ambushes, struck->item, &Fault::item);
    if (ambush == ambushes.end() || static_cast<const Ambush&>(**ambush).attack.kind != struck->kind) continue;
    draft.faults[i] = *ambush;
    auto& laid = static_cast<Ambush&>(draft.edit(i));
    laid.at = std::max<WorldTime>(struck->at - laid.delay - time_up_to(4 * kOneSecond), 0);
    if (dynamic_cast<const StartAmbush*>(&laid))
      laid.server = struck->server;
    else
      laid.nth = 1;
  }
}

void Variation::retime(Draft& draft, std::span<const FaultPtr> ambushes) {
  if (percent(50)) lay_ambushes(draft, ambushes);
  if (percent(70)) close_gaps(draft);
  if (const std::vector<WorldTime> times = draft.times(); !times.empty()) {
    const WorldTime from = percent(50) ? 0 : times[below(times.size())];
    const WorldTime distance = time_up_to(kOneSecond);
    const WorldTime shift = percent(50) ? distance : -distance;
    draft.move([&](WorldTime at) { return at < from ? at : at + shift; });
  }
  if (percent(50)) draft.base.timing = 1 + below(9999);
  if (percent(60)) return;
  const uint64_t share = percent(30) ? 100 : 40;
  for (const size_t option : lowerable_options(draft.base.options))
    if (draft.base.options.table()[option].name != "clients" && percent(share)) make_benign(draft, option);
}

}  // namespace mneme::sim
