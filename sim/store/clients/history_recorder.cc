#include "sim/store/clients/history_recorder.h"

#include <fmt/format.h>

#include <algorithm>

#include "sim/world/machine.h"
#include "sim/world/network.h"
#include "sim/world/world.h"

namespace mneme::sim {

namespace {

std::string shown_command(const OpRecord& record) {
  std::string text;
  for (const std::string& arg : record.args) text += (text.empty() ? "" : " ") + shown_value(arg);
  return text;
}

env::TraceEvent event_of(env::TraceEvent::Kind kind, const OpRecord& record) {
  return record.planned ? env::TraceEvent{.kind = kind, .planned = record.nth} : env::TraceEvent{};
}

}  // namespace

std::vector<std::string> HistoryRecorder::arguments(const PlannedOp& op) const {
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
    case OpKind::kCas: return {"CAS", key, last_seen_.contains(key) && !op.guess ? last_seen_.at(key) : "c0.0", value};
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

// The client's fiber calls this, so its actor is the client's machine.
void HistoryRecorder::trace(const std::string& text, env::Level level, const env::TraceEvent& event) const {
  world_.trace().record_event(event, world_.scheduler().current().actor(), "client", text, level);
}

void HistoryRecorder::called(const OpRecord& record) const {
  constexpr size_t kLargeValue = 4096;
  if (!world_.trace().recording()) return;
  const size_t bytes = std::ranges::max_element(record.args, {}, std::ranges::size)->size();
  const std::string size = bytes < kLargeValue ? "" : fmt::format(" with {} KiB", bytes / 1024);
  trace("calls " + shown_command(record) + size, env::Level::kInfo, event_of(env::TraceEvent::kCall, record));
}

OpRecord& HistoryRecorder::call() {
  OpRecord& record = log_.records.emplace_back();
  record.client = client_;
  record.called = world_.now();
  record.call_order = ++log_.events;
  return record;
}

size_t HistoryRecorder::begin(const PlannedOp& op) {
  OpRecord& record = call();
  record.nth = op.nth;
  record.planned = true;
  record.kind = op.kind;
  record.args = arguments(op);
  if (op.kind == OpKind::kSetPx || op.kind == OpKind::kPexpire) record.ttl_ms = op.amount;
  called(record);
  return log_.records.size() - 1;
}

size_t HistoryRecorder::begin_read(const std::string& key) {
  OpRecord& record = call();
  record.args = {"GET", key};
  called(record);
  return log_.records.size() - 1;
}

size_t HistoryRecorder::begin_on_collection(uint32_t nth, uint8_t database, std::vector<std::string> command) {
  OpRecord& record = call();
  record.nth = nth;
  record.args = std::move(command);
  record.on_collection = true;
  record.database = database;
  return log_.records.size() - 1;
}

void HistoryRecorder::sent(size_t at, uint64_t stream, uint64_t nth, SessionNumber number) {
  OpRecord& record = log_.records[at];
  if (record.attempts.empty()) record.sent_order = ++log_.events;
  // The ids of a connection's two ends differ in the lowest bit. Nodes report their own end's id.
  record.attempts.emplace_back(stream ^ 1, nth);
  if (!world_.trace().recording()) return;
  const uint32_t server = world_.network().server_of(stream);
  record.server = server == 0 ? "a closed connection" : world_.machine(server).name();
  trace(fmt::format("sends {} to {}{}", shown_command(record), record.server,
                    number.session == 0 ? "" : fmt::format(", session {}, number {}", number.session, number.number)),
        env::Level::kDebug);
}

void HistoryRecorder::finish(size_t at, ClientOutcome outcome, std::string reply) {
  OpRecord& record = log_.records[at];
  record.outcome = outcome;
  record.returned = world_.now();
  record.return_order = ++log_.events;
  if (world_.trace().recording())
    trace(fmt::format("{} -> {}{}", shown_command(record),
                      outcome == ClientOutcome::kUnknown ? "outcome unknown"
                      : reply.empty()                    ? "not executed"
                                                         : shown_reply(reply),
                      record.server.empty()           ? ""
                      : outcome == ClientOutcome::kOk ? ", from " + record.server
                                                      : ", last sent to " + record.server),
          env::Level::kInfo, event_of(env::TraceEvent::kReturn, record));
  if (outcome == ClientOutcome::kOk && record.kind == OpKind::kGet && reply.starts_with('$') && reply[1] != '-') {
    const size_t line = reply.find("\r\n") + 2;
    last_seen_[record.args[1]] = reply.substr(line, reply.size() - line - 2);
  }
  record.reply = std::move(reply);
}

}  // namespace mneme::sim
