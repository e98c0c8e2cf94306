// A workload's connection to one node. Parses the replies, and tells the outcomes of a command apart by error codes:
//
//   kUnavailable  the command was certainly not executed
//   kNoSpace      the same, because memory, disks or max-data have no room for it
//   kTimeout      the command may have been executed, or may be yet
//   kCorrupt      a violation, such as an error reply that no fault explains
//
// A Caller never connects again, so SELECT and WATCH hold for all its commands. Do not use it after an error. All
// methods that return a Result suspend.
#pragma once

#include "core/store/rules.h"
#include "sim/store/clients/call_log.h"

namespace mneme::sim {

inline bool is_null(const protocol::Reply& reply) { return reply.kind == protocol::Reply::Kind::kNull; }
inline bool is_error(const protocol::Reply& reply) { return reply.kind == protocol::Reply::Kind::kError; }

class Caller {
 public:
  struct Expected {
    std::optional<std::string_view> error = {};  // an error reply that contains this text is a result
    Duration wait = {};                          // How long the command may block, in addition to the timeout.
  };

  // `env` and `world` must outlive the caller.
  static Result<Caller> open(Env& env, World& world, const env::Address& node, Duration timeout) {
    auto connection = RespConnection::open(env, node, timeout);
    if (!connection) return fail(ErrorCode::kUnavailable, connection.error().message);
    return Caller(world, std::move(*connection));
  }

  Result<protocol::Reply> call(const Words& command) { return call(command, {}); }

  Result<protocol::Reply> call(const Words& command, const Expected& expected) {
    TRY(send({command}));
    return receive(command[0], expected);
  }

  // Sends MULTI and the commands. They are not executed before the next call, of EXEC.
  Result<void> queue(const std::vector<Words>& commands) {
    TRY(call({"MULTI"}));
    TRY(send(commands));
    for (const Words& command : commands) TRY(receive(command[0], {}));
    return {};
  }

  // Like queue(), followed by EXEC. Returns one reply for each command, or null if a watched key has changed.
  Result<protocol::Reply> transact(const std::vector<Words>& commands) {
    TRY(queue(commands));
    protocol::Reply reply = TRY(call({"EXEC"}));
    if (is_null(reply) || reply.elements.size() == commands.size()) return reply;
    return corrupt("EXEC of {} commands -> {}", commands.size(), in_one_line(last_reply_));
  }

  // A pipeline: one send(), then one receive() for each command. `request` names the command in errors.
  Result<void> send(const std::vector<Words>& commands) {
    for (const Words& command : commands) log_.calls(command);
    last_reply_.clear();
    if (auto sent = connection_.send_commands(commands); !sent) return fail(ErrorCode::kTimeout, sent.error().message);
    return {};
  }

  Result<protocol::Reply> receive(std::string_view request, const Expected& expected) {
    const Result<std::string> bytes = connection_.receive(expected.wait);
    last_reply_ = bytes.value_or("");
    auto told = [&] { return in_one_line(fmt::format("{} -> {}", request, bytes ? *bytes : bytes.error().message)); };
    log_.returns(request, bytes);
    if (is_corrupt(bytes)) return fail(ErrorCode::kCorrupt, told());
    if (!bytes || bytes->starts_with("-UNCERTAIN") || (may_lose_session && bytes->starts_with("-EXPIRED")))
      return fail(ErrorCode::kTimeout, told());
    if (is_temporary_error(*bytes)) return fail(ErrorCode::kUnavailable, told());
    if (is_refusal_for_space(request, *bytes)) return fail(ErrorCode::kNoSpace, told());
    Result<protocol::Reply> parsed = protocol::parse_reply(*bytes);
    if (!parsed) return corrupt("{} -> {}", request, parsed.error().message);
    protocol::Reply reply = std::move(*parsed);
    const bool has_error = is_error(reply) || std::ranges::any_of(reply.elements, is_error);
    if (has_error && !(expected.error && bytes->contains(*expected.error)))
      return fail(ErrorCode::kCorrupt, "no fault explains " + told());
    return reply;
  }

  // The next message of a subscription.
  Result<protocol::Reply> listen(Duration wait) { return receive("subscription", {.wait = wait}); }

  // The commands from now on belong to this operation of the plan; only for the trace.
  void begin(uint32_t planned) { log_.begin(planned); }
  uint64_t id() const { return connection_.id(); }
  uint64_t sent() const { return connection_.sent(); }           // commands so far
  const std::string& last_reply() const { return last_reply_; }  // in RESP2; empty if the last call got none

  bool may_lack_memory = false;   // If set, OOM is no violation.
  bool may_lose_session = false;  // If set, EXPIRED is no violation, but leaves the outcome unknown.

 private:
  bool is_refusal_for_space(std::string_view request, std::string_view reply) const {
    // During an upgrade, this refuses an index for which a node of the last release would lack the memory.
    if (request == "FT.CREATE" && reply.starts_with("-ERR this command needs cluster version")) return may_lack_memory;
    return (reply.starts_with("-OOM") || reply.starts_with("-EXECABORT")) &&
           reply.contains(may_lack_memory ? "OOM " : "OOM disk full");
  }

  Caller(World& world, RespConnection connection)
      : log_(world, fmt::format("#{} ", connection.id())), connection_(std::move(connection)) {}

  CallLog log_;
  RespConnection connection_;
  std::string last_reply_;
};

bool is_refused(const auto& result) {
  return fails_with(result, ErrorCode::kUnavailable) || fails_with(result, ErrorCode::kNoSpace);
}

inline ClientOutcome outcome_of(const Result<protocol::Reply>& reply) {
  return reply ? ClientOutcome::kOk : is_refused(reply) ? ClientOutcome::kFailed : ClientOutcome::kUnknown;
}

// What to expect of a blocking command with this timeout; 0 means that it has none.
inline Caller::Expected blocking_for(uint64_t timeout_ms) {
  constexpr Duration kLongerThanAnyRun = std::chrono::hours(100);
  return {.wait = timeout_ms == 0 ? kLongerThanAnyRun : std::chrono::milliseconds(timeout_ms)};
}

// The strings of a reply, in order and without their nesting.
inline std::vector<std::string> texts_of(const protocol::Reply& reply) {
  if (reply.kind == protocol::Reply::Kind::kBulk) return {reply.text};
  std::vector<std::string> texts;
  for (const protocol::Reply& element : reply.elements) std::ranges::move(texts_of(element), std::back_inserter(texts));
  return texts;
}

// All messages that the node has for a subscriber. It sends them behind the replies that are due, so they precede the
// second PONG.
inline Result<std::vector<protocol::Reply>> take_messages(Caller& subscriber) {
  std::vector<protocol::Reply> messages;
  for (int pings = 0; pings < 2; ++pings)
    for (auto got = TRY(subscriber.call({"PING"})); got.elements.at(0).text != "pong"; got = TRY(subscriber.listen({})))
      messages.push_back(std::move(got));
  return messages;
}

// Returns the rules of the cluster version that the caller's node knows.
inline Result<Rules> rules_at(Caller& caller) {
  TRY(caller.call({"INFO", "consensus"}));
  std::string_view info = caller.last_reply();
  take_until(info, "\ncluster_version:");
  return rules_of(std::max(static_cast<uint32_t>(leading_number(info)), kLeastPeerClusterVersion));
}

// Returns the node's uptime by its own clock.
inline Result<int64_t> uptime_s(Caller& caller) {
  constexpr std::string_view kField = "uptime_in_seconds:";
  const std::string info = TRY(caller.call({"INFO", "server"})).text;
  return std::stoll(info.substr(info.find(kField) + kField.size()));
}

}  // namespace mneme::sim
