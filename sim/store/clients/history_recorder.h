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

#include "sim/store/model/history.h"
#include "sim/world/network.h"

namespace mneme::sim {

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
  size_t begin(const PlannedOp& op) {
    const int64_t ttl_ms = sets_expiry(op.kind) ? op.amount : 0;
    return begin_other({.nth = op.nth, .kind = op.kind, .args = arguments(op), .planned = true, .ttl_ms = ttl_ms});
  }

  // The same for any other command.
  size_t begin_other(OpRecord record) {
    constexpr size_t kLargeValue = 4096;
    record.client = client_;
    record.called = world_.now();
    record.call_order = ++log_.events;
    if (world_.trace().recording() && !record.on_collection) {
      const size_t bytes = std::ranges::max_element(record.args, {}, std::ranges::size)->size();
      const std::string size = bytes < kLargeValue ? "" : fmt::format(" with {} KiB", bytes / 1024);
      trace("calls " + shown_command(record.args) + size, record, env::TraceEvent::kCall);
    }
    log_.records.push_back(std::move(record));
    return log_.records.size() - 1;
  }

  // Records an attempt: the command is the nth that the client writes to `stream`, its own end of the connection.
  void sent(size_t at, uint64_t stream, uint64_t nth, SessionNumber number = {}) {
    OpRecord& record = log_.records[at];
    if (record.attempts.empty()) record.sent_order = ++log_.events;
    // The ids of a connection's two ends differ in the lowest bit. Nodes report their own end's id.
    record.attempts.emplace_back(stream ^ 1, nth);
    if (!world_.trace().recording()) return;
    const uint32_t server = world_.network().server_of(stream);
    record.server = server == 0 ? "a closed connection" : world_.machine(server).name();
    trace(fmt::format("sends {} to {}{}", shown_command(record.args), record.server,
                      number.session == 0 ? "" : fmt::format(", session {}, number {}", number.session, number.number)),
          record, env::TraceEvent::kNone);
  }

  // Records the return. `reply`: the reply or error that decided the outcome; may be empty.
  void finish(size_t at, ClientOutcome outcome, std::string reply) {
    OpRecord& record = log_.records[at];
    record.outcome = outcome;
    record.returned = world_.now();
    record.return_order = ++log_.events;
    if (world_.trace().recording())
      trace(fmt::format("{} -> {}{}", shown_command(record.args),
                        outcome == ClientOutcome::kUnknown ? "outcome unknown"
                        : reply.empty()                    ? "not executed"
                                                           : shown_reply(reply),
                        record.server.empty()           ? ""
                        : outcome == ClientOutcome::kOk ? ", from " + record.server
                                                        : ", last sent to " + record.server),
            record, env::TraceEvent::kReturn);
    if (outcome == ClientOutcome::kOk && record.kind == OpKind::kGet && reply.starts_with('$') && reply[1] != '-') {
      const size_t line = reply.find("\r\n") + 2;
      last_seen_[record.args[1]] = reply.substr(line, reply.size() - line - 2);
    }
    record.reply = std::move(reply);
  }

  OpRecord& record(size_t at) { return log_.records[at]; }

 private:
  // The client's fiber calls this, so its actor is the client's machine.
  void trace(const std::string& text, const OpRecord& record, env::TraceEvent::Kind kind) const {
    const bool is_step = kind != env::TraceEvent::kNone;
    const auto event =
        record.planned && is_step ? env::TraceEvent{.kind = kind, .planned = record.nth} : env::TraceEvent{};
    world_.trace().record_event(event, world_.scheduler().current().actor(), "client", text,
                                is_step ? env::Level::kInfo : env::Level::kDebug);
  }

  std::vector<std::string> arguments(const PlannedOp& op) const {
    const std::string key = fmt::format("k{}", op.key);
    const std::string tag = fmt::format("c{}.{}", client_, op.nth);
    std::string value = tag;
    if (value.size() < op.padding) value.append(op.padding - value.size(), '.');
    // The log must not take a sector of zeros in a value for one that was never written.
    constexpr size_t kZeros = 2 * limits::kSectorBytes;
    if (value.size() > 2 * kZeros && op.nth % 2 == 0) value.replace(kZeros, kZeros, kZeros, '\0');
    switch (op.kind) {
      case OpKind::kGet: return {"GET", key};
      case OpKind::kSet: return {"SET", key, value};
      case OpKind::kDel: return {"DEL", key};
      case OpKind::kCas:
        return {"CAS", key, last_seen_.contains(key) && !op.guess ? last_seen_.at(key) : "c0.0", value};
      case OpKind::kIncr: return {"INCRBY", key, std::to_string(op.amount)};
      case OpKind::kAppend: return {"APPEND", key, "+" + tag};
      case OpKind::kSetPx:
        if (op.by_wall)
          return {"SET", key, value, "PXAT", std::to_string(kEpochMs + world_.now() / kMillisecond + op.amount)};
        return {"SET", key, value, "PX", std::to_string(op.amount)};
      case OpKind::kPexpire: return {"PEXPIRE", key, std::to_string(op.amount)};
      case OpKind::kGetSet: return {"GETSET", key, value};
      case OpKind::kSetNx: return {"SETNX", key, value};
    }
    return {};
  }

  World& world_;
  ClientHistory& log_;
  uint32_t client_;
  std::map<std::string, std::string> last_seen_;  // by key: the value that GET returned last; CAS expects it
};

}  // namespace mneme::sim
