#include "sim/store/clients/call_log.h"

#include <fmt/format.h>

#include <algorithm>

#include "sim/store/clients/resp_connection.h"
#include "sim/store/model/history.h"
#include "sim/world/world.h"

namespace mneme::sim {

std::string in_one_line(std::string text) {
  constexpr size_t kShownBytes = 160;
  std::erase(text, '\r');
  std::ranges::replace(text, '\n', ' ');
  return text.size() <= kShownBytes ? text : text.substr(0, kShownBytes) + "...";
}

void CallLog::write(env::TraceEvent::Kind kind, const std::string& text) const {
  // Calls outside the plan belong to audits, which are no steps of a story.
  if (planned_ == env::TraceEvent::kUnplanned) kind = env::TraceEvent::kNone;
  world_.trace().record_event({.kind = kind, .planned = planned_}, world_.scheduler().current().actor(), "client",
                              in_one_line(prefix_ + text), env::Level::kInfo);
}

void CallLog::calls(const std::vector<std::string>& command) const {
  if (!world_.trace().recording()) return;
  std::string text = "calls";
  for (const std::string& word : command) text += " " + shown_value(word);
  write(env::TraceEvent::kCall, text);
}

void CallLog::returns(std::string_view name, const Result<std::string>& reply) const {
  if (!world_.trace().recording()) return;
  const std::string shown = !reply                    ? reply.error().message
                            : reply->starts_with('*') ? reply->substr(0, reply->rfind('\r'))
                                                      : shown_reply(*reply);
  write(env::TraceEvent::kReturn, fmt::format("{} -> {}", name, shown));
}

client::Answer CallLog::call(client::Client& client, const std::vector<std::string>& command) const {
  calls(command);
  client::Answer answer = client.call(std::vector<std::string_view>(command.begin(), command.end()));
  if (answer.outcome == client::Outcome::kDone)
    returns(command[0], answer.raw);
  else
    returns(command[0], fail(ErrorCode::kUnavailable, answer.why));
  return answer;
}

Result<std::string> CallLog::call(RespConnection& connection, const std::vector<std::string>& command) const {
  calls(command);
  Result<std::string> reply = connection.ask(command);
  returns(command[0], reply);
  return reply;
}

}  // namespace mneme::sim
