// Writes to the trace which commands a client sends for an item of its plan, so that `explain` can show them.
//
//   log.begin(op.nth);
//   log.calls({"HGET", "h", "f"});             // "calls HGET h f"
//   log.returns("HGET", "$1\r\n5\r\n");        // "HGET -> 5"
//
// For clients without a HistoryRecorder. Call from a fiber of the client. Only observes.
#pragma once

#include <string>
#include <string_view>
#include <vector>

#include "core/client/client.h"
#include "core/env/trace.h"

namespace mneme::sim {

class RespConnection;
class World;

class CallLog {
 public:
  // `prefix` begins each line.
  explicit CallLog(World& world, std::string prefix = {}) : world_(world), prefix_(std::move(prefix)) {}

  // The calls from now on belong to this PlannedOp::nth, or to none with TraceEvent::kUnplanned.
  void begin(int64_t planned) { planned_ = planned; }
  void calls(const std::vector<std::string>& command) const;
  // `reply` is in RESP.
  void returns(std::string_view name, const Result<std::string>& reply) const;
  // These make the call, and log it with its return. They suspend.
  client::Answer call(client::Client& client, const std::vector<std::string>& command) const;
  Result<std::string> call(RespConnection& connection, const std::vector<std::string>& command) const;

 private:
  void write(env::TraceEvent::Kind kind, const std::string& text) const;

  World& world_;
  std::string prefix_;
  int64_t planned_ = env::TraceEvent::kUnplanned;
};

// Returns the beginning of a command or a reply in RESP, without line breaks.
std::string in_one_line(std::string text);

}  // namespace mneme::sim
