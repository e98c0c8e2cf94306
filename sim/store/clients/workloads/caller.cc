#include "sim/store/clients/workloads/caller.h"

#include <fmt/format.h>

#include <algorithm>

#include "core/protocol/request.h"

namespace mneme::sim {

namespace {

bool is_error_reply(const protocol::Reply& reply) { return reply.kind == protocol::Reply::Kind::kError; }

bool is_refusal_for_disk(std::string_view reply) {
  return (reply.starts_with("-OOM") || reply.starts_with("-EXECABORT")) && reply.contains("OOM disk full");
}

}  // namespace

Result<Caller> Caller::open(Env& env, World& world, const env::Address& node, Duration timeout) {
  auto connection = RespConnection::open(env, node, timeout);
  if (!connection) return fail(ErrorCode::kUnavailable, connection.error().message);
  return Caller(world, std::move(*connection));
}

Result<void> Caller::send(const std::vector<Words>& commands) {
  std::string bytes;
  for (const Words& command : commands) {
    protocol::put_command(bytes, std::vector<std::string_view>(command.begin(), command.end()));
    log_.calls(command);
  }
  sent_ += commands.size();
  last_reply_.clear();
  if (auto sent = connection_.send(bytes); !sent) return fail(ErrorCode::kTimeout, sent.error().message);
  return {};
}

Result<protocol::Reply> Caller::receive(std::string_view request, const Expected& expected) {
  const Result<std::string> bytes = connection_.receive(expected.wait);
  last_reply_ = bytes.value_or("");
  auto told = [&] { return in_one_line(fmt::format("{} -> {}", request, bytes ? *bytes : bytes.error().message)); };
  log_.returns(request, bytes);
  if (!bytes && bytes.error().code == ErrorCode::kCorrupt) return fail(ErrorCode::kCorrupt, told());
  if (!bytes || bytes->starts_with("-UNCERTAIN")) return fail(ErrorCode::kTimeout, told());
  if (is_temporary_error(*bytes) || is_refusal_for_disk(*bytes)) return fail(ErrorCode::kUnavailable, told());
  Result<protocol::Reply> parsed = protocol::parse_reply(*bytes);
  if (!parsed) return fail(ErrorCode::kCorrupt, fmt::format("{} -> {}", request, parsed.error().message));
  protocol::Reply reply = std::move(*parsed);
  const bool has_error = is_error_reply(reply) || std::ranges::any_of(reply.elements, is_error_reply);
  if (has_error && !(expected.error && bytes->contains(*expected.error)))
    return fail(ErrorCode::kCorrupt, "no fault explains " + told());
  return reply;
}

Result<protocol::Reply> Caller::call(const Words& command, const Expected& expected) {
  TRY(send({command}));
  return receive(command[0], expected);
}

Result<void> Caller::queue(const std::vector<Words>& commands) {
  TRY(call({"MULTI"}));
  TRY(send(commands));
  for (const Words& command : commands) TRY(receive(command[0], {}));
  return {};
}

Result<protocol::Reply> Caller::transact(const std::vector<Words>& commands) {
  TRY(queue(commands));
  protocol::Reply reply = TRY(call({"EXEC"}));
  if (is_null(reply) || reply.elements.size() == commands.size()) return reply;
  return fail(ErrorCode::kCorrupt, fmt::format("EXEC of {} commands -> {}", commands.size(), in_one_line(last_reply_)));
}

ClientOutcome outcome_of(const Result<protocol::Reply>& reply) {
  if (reply) return ClientOutcome::kOk;
  return reply.error().code == ErrorCode::kUnavailable ? ClientOutcome::kFailed : ClientOutcome::kUnknown;
}

Result<void> error_of(const Result<protocol::Reply>& reply) {
  if (!reply) return std::unexpected(reply.error());
  return {};
}

Caller::Expected blocking_for(uint64_t timeout_ms) {
  constexpr Duration kLongerThanAnyRun = std::chrono::hours(100);
  return {.wait = timeout_ms == 0 ? kLongerThanAnyRun : std::chrono::milliseconds(timeout_ms)};
}

std::vector<std::string> texts_of(const protocol::Reply& reply) {
  if (reply.kind == protocol::Reply::Kind::kBulk) return {reply.text};
  std::vector<std::string> texts;
  for (const protocol::Reply& element : reply.elements) std::ranges::move(texts_of(element), std::back_inserter(texts));
  return texts;
}

}  // namespace mneme::sim
