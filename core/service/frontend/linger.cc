#include "core/service/frontend/linger.h"

#include <algorithm>
#include <string>

#include "core/fiber/scope.h"
#include "core/store/limits.h"

namespace mneme::node {

void linger(Env& env, env::Stream& stream) {
  const Instant end = env.clock.now() + kMaxLinger;
  std::string dropped;
  for (Instant now = env.clock.now(); now < end; now = env.clock.now()) {
    const auto got = fiber::with_deadline(env.scheduler, env.clock.timers(), std::min(end, now + kLingerSilence),
                                          [&] { return env::read_more(stream, dropped, limits::kReadChunkBytes); });
    if (!got || *got == 0) return;
    dropped.clear();
  }
}

}  // namespace mneme::node
