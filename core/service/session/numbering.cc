// The part of RespSession that numbers commands for a session, so that retries are safe (core/kv/session.h).
#include <fmt/format.h>

#include "core/base/tuning.h"
#include "core/kv/errors.h"
#include "core/kv/internal.h"
#include "core/kv/session_id.h"
#include "core/service/resp_session.h"

namespace mneme::node {

using kv::Args;
using protocol::put_ok;
using replica::Outcome;

namespace {

constexpr std::string_view kForeignSession = "NOPERM the session belongs to another user";

// A session keeps replies, which may have the values of any key.
bool may_use_session(const Client& client, SessionId session) {
  const acl::User& user = *client.login.user;
  return !user.is_restricted() || kv::owner_of(session) == kv::session_owner_for(user.created);
}

}  // namespace

void RespSession::open_or_close_session(const kv::CommandSpec& spec, Args args) {
  if (spec.is(kv::kNamesSession)) {
    const auto number = protocol::parse_integer(args[2]);
    if (number && !may_use_session(client_, SessionId(static_cast<uint64_t>(*number))))
      return answer_error(kForeignSession);
    return add_data_command(spec, args);
  }
  const uint64_t owner = kv::session_owner_for(client_.login.user->created);
  if (owner == 0) return add_data_command(spec, args);
  const replica::Request open(kv::open_command(owner));
  add_data_command(*open.spec, open.args());
  execute_batch();  // an entry has only one session id for each owner
}

void RespSession::session_resume(Args args) {
  is_session_command_ = true;
  auto number = protocol::parse_integer(args[2]);
  if (!number || *number <= 0) return answer_error(kv::kNotAnInteger);
  session_ = SessionId(static_cast<uint64_t>(*number));
  sequence_ = 0;
  ack_ = 0;
  check_session();
}

void RespSession::session_seq(Args args) {
  is_session_command_ = true;
  auto number = protocol::parse_integer(args[2]);
  if (!number || *number <= 0) return answer_error(kv::kNotAnInteger);
  if (!session_) return answer_error("ERR no session: use SESSION OPEN, then SESSION RESUME");
  uint64_t ack = ack_;
  if (args.size() == 5) {
    auto acknowledged = protocol::parse_integer(args[4]);
    if (!equals_ignoring_case(args[3], "ack")) return answer_error(kv::kSyntaxError);
    if (!acknowledged || *acknowledged < 0) return answer_error(kv::kNotAnInteger);
    ack = static_cast<uint64_t>(*acknowledged);
  } else if (args.size() != 3) {
    return answer_error(kv::kSyntaxError);
  }
  sequence_ = static_cast<uint64_t>(*number);
  ack_ = ack;
  if (!may_use_session(client_, session_)) session_failure_ = kForeignSession;  // the user may have changed
  if (session_failure_.empty() && server_.env.clock.now() < session_checked_at_ + server_.env.tuning.session_check)
    return answer(put_ok);
  if (session_failure_.starts_with("EXPIRED")) return answer_error(session_failure_);
  check_session();  // again: the meta group did not answer, or must hear that the session is in use
}

// Adds a command to the batch that asks the meta group whether it knows the session, and tells it that the session is
// in use. No later command is parsed before execute_batch() has the answer.
void RespSession::check_session() {
  session_checked_at_ = server_.env.clock.now();
  session_failure_ = kForeignSession;
  if (!may_use_session(client_, session_)) return answer_error(kForeignSession);
  session_failure_ = kStarting;
  if (!server_.ready) return answer_error(kStarting);
  checking_session_ = true;
  ClientRequest& request = add_request(ClientRequest(kv::touch_command(session_)));
  request.connection = stream_.id();
  request.number = client_.commands;
}

// If the meta group's answer is an error, later commands with a sequence number get the same error.
void RespSession::take_session_check(ClientRequest& check) {
  if (check.outcome == Outcome::kUnknown) ++server_.stats.unknown_outcomes;
  if (check.outcome != Outcome::kDone)
    session_failure_ = "CLUSTERDOWN the node cannot find out whether the session is known";
  else
    session_failure_ = check.text[0] == '-' ? check.text.substr(1, check.text.find('\r') - 1) : std::string();
  if (!session_failure_.empty()) check.settle(Outcome::kDone, fmt::format("-{}\r\n", session_failure_));
}

}  // namespace mneme::node
