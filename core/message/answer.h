// What became of a request: done, with a reply; certainly not done; or unknown.
#pragma once

#include <cstdint>
#include <string>
#include <type_traits>
#include <utility>
#include <variant>

#include "core/base/check.h"
#include "core/base/error.h"

namespace mneme::message {

enum class Outcome : uint8_t {
  kDone,     // the handler has run once, and this is its reply
  kNotDone,  // the handler has not run and never will, or has refused; the request can be sent again
  kUnknown,  // the handler may have run, or may still run, at most once
};

struct NoReply {
  Outcome outcome;  // Never kDone.
  std::string why;  // The reason, as a message for people.
};

// For a handler that refuses a request. The request must have had no effect.
inline NoReply not_done(std::string why) { return {Outcome::kNotDone, std::move(why)}; }
// For a handler that has begun the work and cannot tell whether it succeeded.
inline NoReply unknown(std::string why) { return {Outcome::kUnknown, std::move(why)}; }

// A reply, or the reason why there is none. Used like a Result, also with MNEME_TRY.
template <class Reply>
class [[nodiscard]] Answer {
 public:
  Answer(Reply reply) : state_(std::in_place_index<0>, std::move(reply)) {}
  Answer(NoReply none) : state_(std::in_place_index<1>, std::move(none)) {}

  explicit operator bool() const { return state_.index() == 0; }  // the request is done
  Outcome outcome() const { return *this ? Outcome::kDone : no_reply().outcome; }

  // These accessors require that the request is done.
  const Reply& value() const {
    MNEME_CHECK(outcome() == Outcome::kDone);
    return *std::get_if<0>(&state_);
  }
  const Reply& operator*() const { return value(); }
  const Reply* operator->() const { return &value(); }

  // These accessors require that there is no reply. The error code is kRefused for "not done", and kTimeout for
  // "unknown".
  const NoReply& no_reply() const {
    MNEME_CHECK(!*this);
    return *std::get_if<1>(&state_);
  }
  Error error() const {
    if (outcome() == Outcome::kNotDone) return {ErrorCode::kRefused, "not done: " + no_reply().why};
    return {ErrorCode::kTimeout, "outcome unknown: " + no_reply().why};
  }

 private:
  std::variant<Reply, NoReply> state_;
};

// The reply to a request whose struct has no member type `Reply`.
struct Done {};

namespace detail {
template <class Request>
auto reply_type() {
  if constexpr (requires { typename Request::Reply; })
    return std::type_identity<typename Request::Reply>();
  else
    return std::type_identity<Done>();
}
}  // namespace detail

template <class Request>
using ReplyTo = typename decltype(detail::reply_type<Request>())::type;

}  // namespace mneme::message
