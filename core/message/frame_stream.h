// A connection that carries frames. One fiber may receive at a time, and any number may send.
//
// A failed send closes the connection, because the other side may have a part of a frame.
#pragma once

#include <algorithm>
#include <memory>
#include <string>

#include "core/env/env.h"
#include "core/fiber/mutex.h"
#include "core/fiber/scope.h"
#include "core/message/frame.h"
#include "core/message/limits.h"

namespace mneme::message {

// fiber::with_deadline() for a timeout, which may be Duration::max().
template <class F>
auto within(Env& env, Duration timeout, const F& fn) {
  constexpr Duration kLongest = std::chrono::years(10);
  return fiber::with_deadline(env.scheduler, env.clock.timers(), env.clock.now() + std::min(timeout, kLongest), fn);
}

class FrameStream {
 public:
  FrameStream(Env& env, std::unique_ptr<env::Stream> stream, const Limits& limits);

  // Suspends until a frame arrives. A cancellation loses no bytes. Fails with kClosed or an error of take_frame(), and
  // then later calls fail, too.
  Result<Frame> receive();
  // Sets `*begun` before the first byte can leave. Suspends. Cancellable.
  Result<void> send(const Frame& frame, bool* begun = nullptr);
  void close();
  bool has_ended() const { return closed_ || stream_->has_ended(); }
  const env::Address& peer() const { return stream_->peer(); }

 private:
  Env& env_;
  const std::unique_ptr<env::Stream> stream_;
  const size_t max_body_bytes_;
  fiber::Mutex sending_;
  bool closed_ = false;
  std::string received_;
  std::string_view unparsed_;  // The suffix of `received_` that has not been parsed.
};

}  // namespace mneme::message
