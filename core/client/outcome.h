// Decides from a reply whether a command was executed, and whether the client may send the command again. Pure.
#pragma once

#include <cstdint>
#include <string_view>

namespace mneme::client {

// The outcome of a command, or of one attempt at it.
enum class Outcome : uint8_t {
  kDone,     // the node has processed the command; the reply is its result, or an error such as -WRONGTYPE
  kNotDone,  // the command was not executed and will not be
  kUnknown,  // the command may have been executed, or may still be
};

// The meaning of one reply.
enum class Verdict : uint8_t {
  kDone,       // any reply that is not listed below: the result of the command
  kUncertain,  // -UNCERTAIN: the node does not know whether the command was or will be executed
  // This attempt was not executed, and will not be:
  kMoved,            // -MOVED slot host:port: send this and later commands of the slot there
  kAsk,              // -ASK slot host:port: send only this command there
  kTryAgain,         // -TRYAGAIN, or the session has too many replies that are not acknowledged
  kNodeUnavailable,  // -CLUSTERDOWN, -LOADING: try another node
  // -OOM, -CROSSSLOT: the node may answer so before it checks whether an earlier attempt was executed. So the reply is
  // final only if no earlier attempt can have been executed.
  kRefused,
  kTooManyConnections,  // the node has too many connections and executes nothing on this one
  // -EXPIRED: the nodes have forgotten the session, or the reply to this number. An earlier attempt may have been
  // executed.
  kExpired,
};

// `reply` is one whole reply in RESP.
[[nodiscard]] Verdict judge(std::string_view reply);
// `error` is the text of an error reply, such as "LOADING ...".
[[nodiscard]] Verdict judge_error(std::string_view error);
// True if the same command may succeed later or at another node. The command may have been executed, as with UNCERTAIN.
[[nodiscard]] bool is_transient(std::string_view error);

// Why a server has refused a command, where the error code does not tell. Redis clients know only a few codes, so
// several causes share ERR or OOM, and the wording is a part of the protocol. Only cause_of() knows that wording.
enum class Cause : uint8_t {
  kOther,
  kUnknownCommand,
  kValueTooLarge,      // one key, value or command; others may succeed
  kDataTooLarge,       // the data of the cluster exceeds max-data
  kOperationUnderWay,  // a shard moves or splits, and that ends by itself
  kTooManyConnections,
  kSessionFull,  // the session has too many replies that are not acknowledged
};
[[nodiscard]] Cause cause_of(std::string_view error);

// Whether a second execution of a command is harmless.
enum class Repeatable : uint8_t {
  kRead,      // yes: the command changes nothing
  kNumbered,  // yes: the command has a session number, so nodes execute it once and then repeat the reply
  kNo,        // no: a second execution may change data again
};

// True if the client may send a command again after an attempt with this outcome.
[[nodiscard]] constexpr bool may_repeat(Outcome attempt, Repeatable command) {
  if (attempt == Outcome::kDone) return false;
  return attempt == Outcome::kNotDone || command != Repeatable::kNo;
}

}  // namespace mneme::client
