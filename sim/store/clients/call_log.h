// Writes to the trace which commands a client sends for an item of its plan, so that `explain` can show them.
//
//   log.begin(op.nth);
//   log.calls({"HGET", "h", "f"});             // "calls HGET h f"
//   log.returns("HGET", "$1\r\n5\r\n");        // "HGET -> 5"
//
// For clients without a HistoryRecorder. Call from a fiber of the client. Only observes.
#pragma once

#include "core/client/client.h"
#include "sim/store/clients/resp_connection.h"

namespace mneme::sim {

// Returns the beginning of a command or a reply in RESP, without line breaks.
inline std::string in_one_line(std::string text) {
  constexpr size_t kShownBytes = 160;
  std::erase(text, '\r');
  std::ranges::replace(text, '\n', ' ');
  return abridged(text, kShownBytes);
}

class CallLog {
 public:
  // `prefix` begins each line.
  explicit CallLog(World& world, std::string prefix = {}) : world_(world), prefix_(std::move(prefix)) {}

  // The calls from now on belong to this PlannedOp::nth, or to none with TraceEvent::kUnplanned.
  void begin(int64_t planned) { planned_ = planned; }

  void calls(const Words& command) const {
    if (world_.trace().recording()) write(env::TraceEvent::kCall, "calls " + shown_command(command));
  }

  // `reply` is in RESP.
  void returns(std::string_view name, const Result<std::string>& reply) const {
    if (!world_.trace().recording()) return;
    const std::string shown = !reply                    ? reply.error().message
                              : reply->starts_with('*') ? reply->substr(0, reply->rfind('\r'))
                                                        : shown_reply(*reply);
    write(env::TraceEvent::kReturn, fmt::format("{} -> {}", name, shown));
  }

  // Makes the call, and logs it with its return. Suspends.
  client::Answer call(client::Client& client, const Words& command) const {
    calls(command);
    client::Answer answer = client.call(std::vector<std::string_view>(command.begin(), command.end()));
    const bool is_done = answer.outcome == client::Outcome::kDone;
    returns(command[0], is_done ? Result<std::string>(answer.raw) : fail(ErrorCode::kUnavailable, answer.why));
    return answer;
  }

 private:
  void write(env::TraceEvent::Kind kind, const std::string& text) const {
    // Calls outside the plan belong to audits, which are no steps of a story.
    if (planned_ == env::TraceEvent::kUnplanned) kind = env::TraceEvent::kNone;
    world_.trace().record_event({.kind = kind, .planned = planned_}, world_.scheduler().current().actor(), "client",
                                in_one_line(prefix_ + text), env::Level::kInfo);
  }

  World& world_;
  std::string prefix_;
  int64_t planned_ = env::TraceEvent::kUnplanned;
};

}  // namespace mneme::sim
