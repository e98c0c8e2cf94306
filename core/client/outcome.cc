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

}  // namespace

Verdict judge(std::string_view reply) { return reply.starts_with('-') ? judge_error(reply.substr(1)) : Verdict::kDone; }

Verdict judge_error(std::string_view error) {
  const std::string_view code = error.substr(0, error.find_first_of(" \r"));
  for (auto& [known, verdict] : kVerdicts)
    if (code == known) return verdict;
  // Two errors have the general code ERR, so only their text tells them from others. Redis sends the first one, too.
  if (error.starts_with("ERR max number of clients reached")) return Verdict::kTooManyConnections;
  if (error.starts_with("ERR session ") && error.find("holds too many replies") != std::string_view::npos)
    return Verdict::kTryAgain;
  return Verdict::kDone;  // any other error, such as -WRONGTYPE, is the result of the command
}

bool is_transient(std::string_view error) {
  const Verdict verdict = judge_error(error);
  return verdict != Verdict::kDone && verdict != Verdict::kExpired && !error.starts_with("NOPERM");
}

}  // namespace mneme::client
