// Orders the calls and returns of a history that was read from JSON lines.
#pragma once

#include <fmt/format.h>

#include <algorithm>
#include <vector>

#include "core/base/error.h"

namespace mneme::check {

// The positions of an operation's events as written in the file.
struct Place {
  int64_t call;
  int64_t ret;  // -1 if the operation has no return.
};

// Replaces the positions of the file by 0, 1, 2, ... in the same order.
template <class AnyHistory>
Result<void> number_events(AnyHistory& history, const std::vector<Place>& places, const std::vector<size_t>& lines) {
  struct Event {
    int64_t at;
    size_t op;
    bool is_return;
  };
  std::vector<Event> events;
  for (size_t i = 0; i < places.size(); ++i) {
    events.push_back({places[i].call, i, false});
    if (places[i].ret >= 0) events.push_back({places[i].ret, i, true});
  }
  std::ranges::sort(events, {}, [](const Event& e) { return std::pair(e.at, e.op); });
  for (size_t i = 1; i < events.size(); ++i) {
    if (events[i].at != events[i - 1].at) continue;
    return fail(ErrorCode::kInvalid,
                fmt::format("line {}: event {} is in line {} as well; \"call\" and \"return\" must all differ",
                            lines[events[i].op], events[i].at, lines[events[i - 1].op]));
  }
  for (const Event& event : events) {
    auto& op = history.operations[event.op];
    (event.is_return ? op.ret : op.call) = history.positions++;
  }
  return {};
}

}  // namespace mneme::check
