// Records the commands of one client and their replies in the history of a kv run, and in the trace as lines of the
// client's machine:
//
//     client   calls SET k7 c3.17
//     client   sends SET k7 c3.17 to n2, session 4, number 12           at level kDebug
//     client   SET k7 c3.17 -> OK from n2
//
// All clients that the linearizability checker judges use it (client.h, library_client.cc):
//
//   const size_t at = recorder.begin(op);         // the call; record(at).args is the command to send
//   recorder.sent(at, stream, nth, number);       // once for each attempt
//   recorder.finish(at, outcome, reply);          // the return
#pragma once

#include <map>
#include <string>
#include <vector>

#include "core/env/trace.h"
#include "sim/store/model/history.h"
#include "sim/store/plan/plan.h"

namespace mneme::sim {

class World;

// The operations of all clients of a run. Outlives the client processes.
struct ClientHistory {
  std::vector<OpRecord> records;
  uint64_t events = 0;  // calls, first attempts and returns so far: their order
};

// The number of a command in a session. Session 0: the command has none.
struct SessionNumber {
  uint64_t session = 0;
  uint64_t number = 0;
};

class HistoryRecorder {
 public:
  // World and log outlive the recorder. `client` is numbered from 1.
  HistoryRecorder(World& world, ClientHistory& log, uint32_t client) : world_(world), log_(log), client_(client) {}

  // Records the call of a planned operation. Returns the record's index in the log. Indices stay valid; references to
  // records do not.
  size_t begin(const PlannedOp& op);
  // Records the call of a GET that is not in the plan.
  size_t begin_read(const std::string& key);
  // Records the call of a command on the shared keys of model/log_model.h.
  size_t begin_on_collection(uint32_t nth, uint8_t database, std::vector<std::string> command);
  // Records an attempt: the command is the nth that the client writes to `stream`, its own end of the connection.
  void sent(size_t record, uint64_t stream, uint64_t nth, SessionNumber number = {});
  // Records the return. `reply`: the reply or error that decided the outcome; may be empty.
  void finish(size_t record, ClientOutcome outcome, std::string reply);

  OpRecord& record(size_t at) { return log_.records[at]; }

 private:
  OpRecord& call();
  void called(const OpRecord& record) const;
  void trace(const std::string& text, env::Level level = env::Level::kInfo, const env::TraceEvent& event = {}) const;
  std::vector<std::string> arguments(const PlannedOp& op) const;

  World& world_;
  ClientHistory& log_;
  uint32_t client_;
  std::map<std::string, std::string> last_seen_;  // by key: the value that GET returned last; CAS expects it
};

}  // namespace mneme::sim
