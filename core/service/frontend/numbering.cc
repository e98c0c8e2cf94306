#include "core/service/frontend/numbering.h"

#include <fmt/format.h>

#include "core/kv/entries/internal.h"
#include "core/kv/replies/errors.h"
#include "core/kv/state/session_id.h"
#include "core/store/tuning.h"

namespace mneme::node {

using kv::Args;
using protocol::put_ok;
using replica::Outcome;

bool may_use_session(const Client& client, SessionId session) {
  const acl::User& user = *client.login.user;
  return !user.is_restricted() || kv::owner_of(session) == kv::session_owner_for(user.created);
}

void SessionNumbering::resume(Args args) {
  is_session_command_ = true;
  auto number = parse_integer(args[2]);
  if (!number || *number <= 0) return batch_.answer_error(kv::kNotAnInteger);
  session_ = SessionId(static_cast<uint64_t>(*number));
  sequence_ = 0;
  ack_ = 0;
  check_session();
}

void SessionNumbering::set_next(Args args) {
  is_session_command_ = true;
  auto number = parse_integer(args[2]);
  if (!number || *number <= 0) return batch_.answer_error(kv::kNotAnInteger);
  if (!session_) return batch_.answer_error("ERR no session: use SESSION OPEN, then SESSION RESUME");
  uint64_t ack = ack_;
  if (args.size() == 5) {
    auto acknowledged = parse_integer(args[4]);
    if (!equals_ignoring_case(args[3], "ack")) return batch_.answer_error(kv::kSyntaxError);
    if (!acknowledged || *acknowledged < 0) return batch_.answer_error(kv::kNotAnInteger);
    ack = static_cast<uint64_t>(*acknowledged);
  } else if (args.size() != 3) {
    return batch_.answer_error(kv::kSyntaxError);
  }
  sequence_ = static_cast<uint64_t>(*number);
  ack_ = ack;
  if (!may_use_session(client_, session_)) failure_ = kForeignSession;  // the user may have changed
  if (failure_.empty() && clients_.local.env.clock.now() < checked_at_ + clients_.local.env.tuning.session_check)
    return batch_.answer(put_ok);
  if (is_expired_ && failure_ != kForeignSession) return batch_.answer_error(failure_);
  check_session();  // Ask again: the meta group did not answer, or must hear that the session is in use.
}

kv::CommandMeta SessionNumbering::take() {
  kv::CommandMeta meta;
  if (sequence_ != 0) {
    meta.session = session_;
    meta.sequence = std::exchange(sequence_, 0);
    meta.ack = ack_;
  }
  return meta;
}

void SessionNumbering::unbind() {
  session_ = SessionId();
  failure_.clear();
  sequence_ = 0;
}

// Adds a command to the batch that asks the meta group whether it knows the session, and tells it that the session is
// in use. No later command is parsed before the batch has the answer.
void SessionNumbering::check_session() {
  checked_at_ = clients_.local.env.clock.now();
  is_expired_ = false;
  failure_ = kForeignSession;
  if (!may_use_session(client_, session_)) return batch_.answer_error(kForeignSession);
  failure_ = kStarting;
  if (!clients_.local.ready) return batch_.answer_error(kStarting);
  batch_.add_last(ClientRequest(kv::touch_command(session_)),
                  [this](ClientRequest& check) { take_session_check(check); });
}

// If the meta group's answer is an error, later commands with a sequence number get the same error.
void SessionNumbering::take_session_check(ClientRequest& check) {
  is_expired_ = check.refusal.is(kv::Refusal::kUnknownSession);
  if (check.outcome == Outcome::kUnknown) ++clients_.stats.unknown_outcomes;
  if (check.outcome != Outcome::kDone)
    failure_ = "CLUSTERDOWN the node cannot find out whether the session is known";
  else
    failure_ = check.text[0] == '-' ? check.text.substr(1, check.text.find('\r') - 1) : std::string();
  if (!failure_.empty()) check.settle(Outcome::kDone, fmt::format("-{}\r\n", failure_));
}

}  // namespace mneme::node
