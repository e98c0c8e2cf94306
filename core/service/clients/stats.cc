#include "core/service/clients/stats.h"

namespace mneme::node {

void RateMeter::add(Instant now, uint64_t events) {
  const uint64_t number = tick_at(now);
  Tick& tick = ticks_[number % kTicks];
  if (tick.number != number) tick = {.number = number};
  tick.events += events;
}

uint64_t RateMeter::per_second(Instant now) const {
  uint64_t events = 0;
  for (const Tick& tick : ticks_)
    if (tick_at(now) - tick.number < kTicks) events += tick.events;
  return events * static_cast<uint64_t>(1s / kTick) / kTicks;
}

}  // namespace mneme::node
