// Answers the requests of clients (client.h), with one handler for each type of request.
//
//   return message::serve(env, address, {[&](const Get& get) { return values[get.key]; },
//                                        [&](const Add& add) -> message::Handled<int64_t> {
//                                          if (!leads) return message::not_done("this server is not the leader");
//                                          ...
//                                        }});
//
// Each request gets a fiber, so a handler may suspend, and others run meanwhile. A handler runs to its end even if its
// caller has gone. It returns one of:
//
//   Reply, or void    the request is done
//   Answer<Reply>     also not_done() or unknown()
//   Result of these   an error ends the server, as a failed sync must; the caller's outcome is unknown
#pragma once

#include <functional>
#include <vector>

#include "core/env/env.h"
#include "core/message/answer.h"
#include "core/message/codec.h"
#include "core/message/frame.h"
#include "core/message/limits.h"

namespace mneme::message {

template <class Reply = Done>
using Handled = Result<Answer<Reply>>;

// A function with one parameter, whose type is the request that it handles.
class Handler {
 public:
  template <class F>
  Handler(F fn) {
    wrap(std::function(std::move(fn)));
  }

  std::string_view name() const { return name_; }
  // Returns the reply as a frame, with a description if `described`.
  Handled<Frame> handle(std::string_view body, bool described) const { return handle_(body, described); }

 private:
  template <class Returned, class Parameter>
  void wrap(std::function<Returned(Parameter)> fn) {
    using Request = std::remove_cvref_t<Parameter>;
    name_ = request_name<Request>();
    handle_ = [fn = std::move(fn)](std::string_view body, bool described) -> Handled<Frame> {
      Result<Request> request = decode<Request>(body);
      if (!request) return not_done(request.error().message);
      const auto answer = MNEME_TRY(answer_of<ReplyTo<Request>>([&] { return fn(std::move(*request)); }));
      if (!answer) return answer.no_reply();
      return Frame{.kind = Frame::kDone,
                   .body = message::encode(*answer),
                   .description = described ? message::describe(*answer) : ""};
    };
  }

  template <class Reply, class F>
  static Handled<Reply> answer_of(const F& fn) {
    using Returned = std::invoke_result_t<F>;
    if constexpr (std::is_void_v<Returned> || std::is_same_v<Returned, Result<void>>) {
      static_assert(std::is_same_v<Reply, Done>, "this handler must return the Reply of its request");
      if constexpr (std::is_void_v<Returned>)
        fn();
      else
        MNEME_TRY(fn());
      return Done{};
    } else {
      static_assert(std::is_convertible_v<Returned, Handled<Reply>>,
                    "a handler returns the type that its request names with `using Reply = ...;`");
      return fn();
    }
  }

  std::string_view name_;
  std::function<Handled<Frame>(std::string_view, bool)> handle_;
};

// Listens on `address` and serves until it is cancelled. Returns only errors: those of Network::listen(), a handler's,
// or kInvalid if two requests have the same name. A request that has no handler or cannot be decoded is not done.
Result<void> serve(Env& env, const env::Address& address, const std::vector<Handler>& handlers,
                   const Limits& limits = {});

}  // namespace mneme::message
