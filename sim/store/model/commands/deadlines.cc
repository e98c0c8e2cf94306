#include "sim/store/model/commands/deadlines.h"

#include <algorithm>

namespace mneme::sim::types {

namespace {

bool counts_ms(std::string_view name) { return name.starts_with('P') || name.starts_with("HP"); }

}  // namespace

Moment deadline_from(const Call& c, std::string_view unit, size_t at) {
  const int64_t ms = c.number(at) * (counts_ms(unit) ? 1 : 1000);
  const Clock& clock = c.state.clock;
  return unit.ends_with("AT") ? Moment{Range{ms, ms}.widened(clock.wall_error_ms)} : clock.now + ms;
}

Deadline deadline_option(const Call& c) {
  for (const std::string_view unit : {"EX", "PX", "EXAT", "PXAT"})
    if (c.has(unit)) return deadline_from(c, unit, c.after(unit));
  return {};
}

bool has_passed(const Call& c, const Moment& deadline) { return deadline.ms.least <= c.state.clock.now.ms.least; }

bool certainly_differ(const Deadline& a, const Deadline& b) {
  return a && b ? (*a - *b).least > 0 || (*a - *b).max_value < 0 : a || b;
}

Range change_deadline(Call& c, Deadline& deadline, const Moment& wanted) {
  if (c.has(deadline ? "NX" : "XX")) return {0, 0};
  if (c.has("GT") || c.has("LT")) {
    const Range later_by = !deadline || has_passed(c, wanted) ? Range{-1, -1} : wanted - *deadline;
    const Range gain = c.has("GT") ? later_by : Range{-later_by.max_value, -later_by.least};
    if (gain.max_value <= 0) return {0, 0};
    if (gain.least <= 0) {
      deadline = Moment{
          {std::min(deadline->ms.least, wanted.ms.least), std::max(deadline->ms.max_value, wanted.ms.max_value)}};
      c.state.effects.are_known = false;
      return {0, 1};
    }
  }
  deadline = wanted;
  return {1, 1};
}

Expected shown_deadline(const Call& c, const Deadline& deadline) {
  if (!deadline) return -1;
  const Clock& clock = c.state.clock;
  const Range ms = c.name_has("TTL") ? *deadline - clock.now : deadline->ms.widened(clock.wall_error_ms);
  const int64_t unit = counts_ms(c[0]) ? 1 : 1000;
  return Range{(std::max<int64_t>(ms.least, 0) + unit / 2) / unit, (ms.max_value + unit / 2) / unit};
}

Stored moved(const Call& c, Stored stored) {
  const auto convert = [&clock = c.state.clock](Moment& deadline) {
    if (!deadline.is_tied_to(clock.now)) deadline = {deadline.ms.widened(clock.move_error_ms)};
  };
  if (stored.deadline) convert(*stored.deadline);
  for (auto& [name, deadline] : stored.field_deadlines) convert(deadline);
  return stored;
}

}  // namespace mneme::sim::types
