#include "core/message/server.h"

#include <algorithm>

#include "core/fiber/scope.h"
#include "core/message/frame_stream.h"

namespace mneme::message {

namespace {

Frame frame_of(const NoReply& none) {
  const bool refused = none.outcome == Outcome::kNotDone;
  return {.kind = refused ? Frame::kNotDone : Frame::kUnknown,
          .body = none.why,
          .description =
              fmt::format("{} ({})", refused ? "not done" : "unknown", printable(none.why, kMaxDescriptionBytes))};
}

// The semaphores need no guard objects: only an error or a cancellation skips a release, and both end the whole server.
class Server {
 public:
  Server(Env& env, const std::vector<Handler>& handlers, const Limits& limits)
      : env_(env), handlers_(handlers), limits_(limits) {}

  Result<void> run(env::Listener& listener) {
    fiber::Semaphore places(env_.scheduler, limits_.connections);
    return fiber::with_scope(env_.scheduler, [&](fiber::Scope& scope) -> Result<void> {
      scope_ = &scope;
      for (;;) {
        places.acquire();
        auto accepted = TRY(listener.accept());
        scope.spawn("connection", [&, stream = std::move(accepted)]() mutable {
          FrameStream frames(env_, std::move(stream), limits_);
          serve_connection(frames);
          places.release();
        });
      }
    });
  }

 private:
  void serve_connection(FrameStream& frames) {
    fiber::Semaphore places(env_.scheduler, limits_.requests_per_connection);
    (void)fiber::with_scope(env_.scheduler, [&](fiber::Scope& scope) {
      while (std::optional<Frame> next = next_request(frames)) {
        places.acquire();
        if (running_ >= limits_.requests) {
          reply(frames, *next, not_done(fmt::format("the server is busy with {} requests", running_)));
          places.release();
          continue;
        }
        ++running_;
        scope.spawn("request", [&, request = std::move(*next)] {
          const Handled<Frame> handled = handle(request);
          if (!handled) return scope_->fail(handled.error());
          reply(frames, request, *handled);
          --running_;
          places.release();
        });
      }
    });
  }

  std::optional<Frame> next_request(FrameStream& frames) {
    auto frame = within(env_, limits_.idle, [&] { return frames.receive(); });
    if (frame && frame->kind == Frame::kRequest) return std::move(*frame);
    if (frame) frame = fail(ErrorCode::kInvalid, "the other side sent an answer instead of a request");
    if (frame.error().code == ErrorCode::kInvalid || frame.error().code == ErrorCode::kTooLarge)
      env::log(env_.trace, env::Level::kWarn, "message", "closes the connection from {}: {}", to_string(frames.peer()),
               frame.error().message);
    return std::nullopt;
  }

  Handled<Frame> handle(const Frame& request) {
    const auto handler = std::ranges::find(handlers_, request.name, &Handler::name);
    if (handler == handlers_.end()) return not_done("the server has no handler for this request");
    Answer<Frame> answer = TRY(handler->handle(request.body, env_.trace.wants(env::Level::kDebug)));
    if (!answer) return answer;
    if (auto fits = check_size(answer->body.size(), limits_.message_bytes); !fits)
      return unknown("cannot reply: " + fits.error().message);
    return answer;
  }

  void reply(FrameStream& frames, const Frame& request, const Answer<Frame>& answer) {
    Frame frame = answer ? *answer : frame_of(answer.no_reply());
    frame.id = request.id;
    if (!frame.description.empty())
      frame.description = fmt::format("{}: {}", printable(request.name), frame.description);
    if (!within(env_, limits_.silence, [&] { return frames.send(frame); })) frames.close();
  }

  Env& env_;
  const std::vector<Handler>& handlers_;
  const Limits& limits_;
  fiber::Scope* scope_ = nullptr;  // Owns the fibers of all connections.
  size_t running_ = 0;             // requests that have a fiber
};

}  // namespace

Result<void> serve(Env& env, const env::Address& address, const std::vector<Handler>& handlers, const Limits& limits) {
  for (const Handler& handler : handlers)
    if (std::ranges::count(handlers, handler.name(), &Handler::name) > 1)
      return fail(ErrorCode::kInvalid,
                  fmt::format("two handlers take a request named {}; remove one, or give its struct a member kName",
                              handler.name()));
  const auto listener = TRY(env.network.listen(address));
  env::log(env.trace, env::Level::kInfo, "message", "listens on {}", to_string(listener->address()));
  return Server(env, handlers, limits).run(*listener);
}

}  // namespace mneme::message
