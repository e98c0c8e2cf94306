#include "core/client/outcome.h"

#include <utility>

namespace mneme::client {

namespace {

// By error code, the first word of an error reply.
constexpr std::pair<std::string_view, Verdict> kVerdicts[] = {
    {"UNCERTAIN", Verdict::kUncertain},
    {"MOVED", Verdict::kMoved},
    {"ASK", Verdict::kAsk},
    {"TRYAGAIN", Verdict::kTryAgain},
    {"CLUSTERDOWN", Verdict::kNodeUnavailable},
    {"LOADING", Verdict::kNodeUnavailable},
    {"EXPIRED", Verdict::kExpired},
    {"OOM", Verdict::kRefused},
    {"NOPERM", Verdict::kRefused},
    {"CROSSSLOT", Verdict::kRefused},
};

struct Wording {
  std::string_view start;
  std::string_view part;  // anywhere
  Cause cause;
};
constexpr Wording kWordings[] = {
    {"ERR unknown command", "", Cause::kUnknownCommand},
    {"ERR max number of clients reached", "", Cause::kTooManyConnections},
    {"ERR session ", "holds too many replies", Cause::kSessionFull},
    {"REFUSED operation ", "", Cause::kOperationUnderWay},
    {"", "exceeds 'max-data'", Cause::kDataTooLarge},
    {"", "a collection must fit", Cause::kValueTooLarge},
    {"", "exceeds maximum allowed size", Cause::kValueTooLarge},
};

}  // namespace

Cause cause_of(std::string_view error) {
  for (const auto& [start, part, cause] : kWordings)
    if (error.starts_with(start) && error.contains(part)) return cause;
  return Cause::kOther;
}

Verdict judge(std::string_view reply) { return reply.starts_with('-') ? judge_error(reply.substr(1)) : Verdict::kDone; }

Verdict judge_error(std::string_view error) {
  const std::string_view code = error.substr(0, error.find_first_of(" \r"));
  for (auto& [known, verdict] : kVerdicts)
    if (code == known) return verdict;
  const Cause cause = cause_of(error);
  if (cause == Cause::kTooManyConnections) return Verdict::kTooManyConnections;
  if (cause == Cause::kSessionFull) return Verdict::kTryAgain;
  return Verdict::kDone;  // any other error, such as -WRONGTYPE, is the result of the command
}

bool is_transient(std::string_view error) {
  const Verdict verdict = judge_error(error);
  return verdict != Verdict::kDone && verdict != Verdict::kExpired && !error.starts_with("NOPERM");
}

}  // namespace mneme::client
