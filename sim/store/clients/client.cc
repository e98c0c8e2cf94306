#include "sim/store/clients/client.h"

#include <fmt/format.h>

#include <algorithm>
#include <charconv>

#include "core/fiber/scope.h"
#include "core/protocol/reply_reader.h"
#include "core/protocol/request.h"
#include "sim/world/machine.h"
#include "sim/world/world.h"

namespace mneme::sim {

using protocol::Progress;

namespace {
constexpr int kRetries = 3;
constexpr Duration kPauseAfterFailure = 30ms;

void put(std::string& out, const std::vector<std::string>& command) {
  std::vector<std::string_view> args(command.begin(), command.end());
  protocol::put_command(out, args);
}
}  // namespace

Result<void> KvClient::run(Env& env) {
  stream_.reset();  // from the previous process
  for_each_group(env, [&](Group group) {
    if (own_.plan.style == ClientStyle::kSession) return perform_in_session(env, group);
    if (own_.plan.transactions) return perform_transaction(env, group);
    if (own_.plan.pipelines) return perform_together(env, group);
    for (const PlannedOp& op : group) perform(env, op);
  });
  drop();
  return {};
}

Result<void> KvClient::read_all(Env& env, const std::set<uint32_t>& keys, WorldTime deadline, WorldTime each) {
  stream_.reset();
  all_in_turn_ = true;
  for (const uint32_t key : keys) {
    TRY(read_surely(env, fmt::format("k{}", key), deadline));
    deadline = std::max(deadline, own_.world.now() + each);
  }
  drop();
  return {};
}

Result<OpRecord> KvClient::perform_at(Env& env, uint32_t node, const PlannedOp& op) {
  if (!stream_ || node_ != node) TRY(connect(env, node));
  const size_t record = recorder_.begin(op);
  std::string reply;
  if (attempt(env, record, recorder_.record(record).args, reply) != Attempt::kAnswered) drop();
  recorder_.finish(record, stream_ ? judge(reply) : ClientOutcome::kUnknown, reply);
  return recorder_.record(record);
}

// --- Operations

ClientOutcome KvClient::judge(std::string_view reply) const {
  if (reply.starts_with("-UNCERTAIN")) return ClientOutcome::kUnknown;
  for (std::string_view prefix : {"-CLUSTERDOWN", "-LOADING", "-MOVED", "-TRYAGAIN", "-EXPIRED", "-OOM", "-CROSSSLOT",
                                  "-EXECABORT", "-ERR max number of clients"})
    if (reply.starts_with(prefix)) return ClientOutcome::kFailed;
  return ClientOutcome::kOk;
}

void KvClient::perform(Env& env, const PlannedOp& op) {
  for (int attempts = 0;; ++attempts) {
    if (!stream_ && !connect(env)) {
      // Nothing was sent, so there is no operation to record.
      env.clock.sleep_for(env.scheduler, kPauseAfterFailure);
      if (attempts >= kRetries) return;
      continue;
    }
    const size_t record = recorder_.begin(op);
    std::string reply;
    const Attempt how = attempt(env, record, recorder_.record(record).args, reply);
    ClientOutcome outcome = how == Attempt::kAnswered  ? judge(reply)
                            : how == Attempt::kNotSent ? ClientOutcome::kFailed
                                                       : ClientOutcome::kUnknown;
    // redis-py does not know -UNCERTAIN, so it does not retry after that reply.
    const bool again = own_.plan.style == ClientStyle::kRetrying && attempts < kRetries &&
                       (how != Attempt::kAnswered || reply.starts_with("-CLUSTERDOWN"));
    recorder_.finish(record, outcome, std::move(reply));
    if (how != Attempt::kAnswered) drop();
    if (outcome == ClientOutcome::kFailed) env.clock.sleep_for(env.scheduler, kPauseAfterFailure);
    if (!again) return;
  }
}

void KvClient::perform_together(Env& env, Group group) {
  if (!stream_ && !connect(env)) return env.clock.sleep_for(env.scheduler, kPauseAfterFailure);  // nothing was sent
  std::vector<size_t> records;
  std::string out;
  for (const PlannedOp& op : group) {
    records.push_back(recorder_.begin(op));
    put(out, recorder_.record(records.back()).args);
    recorder_.sent(records.back(), stream_->id(), ++sent_on_stream_);
  }
  const Instant deadline = env.clock.now() + own_.timeout;
  auto sent =
      fiber::with_deadline(env.scheduler, env.clock.timers(), deadline, [&] { return stream_->write(as_bytes(out)); });
  size_t answered = 0;
  for (; sent && answered < group.size(); ++answered) {
    auto reply = read_reply(env, deadline);
    if (!reply) break;
    const ClientOutcome outcome = judge(*reply);
    recorder_.finish(records[answered], outcome, std::move(*reply));
  }
  if (answered == group.size()) return;
  drop();
  for (; answered < group.size(); ++answered) recorder_.finish(records[answered], ClientOutcome::kUnknown, "");
}

void KvClient::perform_transaction(Env& env, Group group) {
  if (!stream_ && !connect(env)) return env.clock.sleep_for(env.scheduler, kPauseAfterFailure);  // nothing was sent
  std::vector<size_t> records;
  for (const PlannedOp& op : group) records.push_back(recorder_.begin(op));
  std::string out;
  put_commands(out, records);
  const Instant deadline = env.clock.now() + own_.timeout;
  auto reply = fiber::with_deadline(env.scheduler, env.clock.timers(), deadline, [&]() -> Result<std::string> {
    TRY(stream_->write(as_bytes(out)));
    return read_answer(env, records, deadline);
  });
  if (!reply) drop();
  const ClientOutcome outcome = reply ? judge(*reply) : ClientOutcome::kUnknown;
  finish(records, outcome, reply ? std::move(*reply) : std::string());
}

// Appends the records' commands to `out`, between MULTI and EXEC if the client uses transactions.
void KvClient::put_commands(std::string& out, const std::vector<size_t>& records, SessionNumber number) {
  auto say = [&](const std::vector<std::string>& command) {
    put(out, command);
    ++sent_on_stream_;
  };
  if (own_.plan.transactions) say({"MULTI"});
  for (size_t record : records) {
    say(recorder_.record(record).args);
    recorder_.sent(record, stream_->id(), sent_on_stream_, number);
  }
  if (own_.plan.transactions) say({"EXEC"});
}

// Reads the reply to one command, or the reply to EXEC after those to MULTI and the queued commands.
Result<std::string> KvClient::read_answer(Env& env, const std::vector<size_t>& records, Instant deadline) {
  if (own_.plan.transactions)
    for (size_t queued = 0; queued < records.size() + 1; ++queued) TRY(read_reply(env, deadline));
  return read_reply(env, deadline);
}

// Ends the records. `reply` is an error that holds for all of them, the reply to a single command, or EXEC's array of
// replies.
void KvClient::finish(const std::vector<size_t>& records, ClientOutcome outcome, std::string reply) {
  std::string_view rest = reply;
  const bool each = own_.plan.transactions && outcome == ClientOutcome::kOk;
  if (each) rest.remove_prefix(rest.find('\n') + 1);
  for (size_t record : records) {
    protocol::ReplyParser parser;
    const std::string_view own = each ? rest.substr(0, parser.next(rest).length) : rest;
    if (each) rest.remove_prefix(own.size());
    recorder_.finish(record, outcome, std::string(own));
  }
}

bool KvClient::open_session(Env& env) {
  for (int attempts = 0; attempts < 2 * kRetries; ++attempts) {
    std::string reply;
    if (stream_ || connect(env)) {
      // If the reply is lost, a second session is opened. The first one is harmless: no operation depends on it.
      if (attempt(env, SIZE_MAX, {"SESSION", "OPEN"}, reply) == Attempt::kAnswered && reply[0] == ':') {
        std::from_chars(reply.data() + 1, reply.data() + reply.size(), session_);
        sequence_ = 0;
        session_bound_ = false;
        return true;
      }
      if (reply.empty()) drop();
    }
    env.clock.sleep_for(env.scheduler, kPauseAfterFailure);
  }
  return false;
}

void KvClient::perform_in_session(Env& env, Group group) {
  if (session_ == 0 && !open_session(env)) return;
  std::vector<Numbered> open;
  for (const PlannedOp& op : group) {
    if (open.empty() || !own_.plan.transactions) open.push_back({{}, ++sequence_});
    open.back().records.push_back(recorder_.begin(op));
  }
  for (int attempts = 0; attempts < 12 && session_ != 0; ++attempts) {
    if ((stream_ || connect(env)) && !ask_in_session(env, open)) drop();
    if (open.empty()) return;
    env.clock.sleep_for(env.scheduler, kPauseAfterFailure);
  }
  // The client gives up. Commands in flight may still be executed, so the client does not use the session again. The
  // connection is dropped too, because the last SESSION SEQ there would number the next command.
  session_ = 0;
  drop();
  for (Numbered& op : open)
    finish(op.records, op.may_have_happened ? ClientOutcome::kUnknown : ClientOutcome::kFailed, std::move(op.refusal));
}

// Sends all of `open` at once and removes those with a final reply. Clears session_ if the session has expired. False:
// the connection is lost, or a reply did not come in time.
bool KvClient::ask_in_session(Env& env, std::vector<Numbered>& open) {
  std::string out;
  auto say = [&](const std::vector<std::string>& command) {
    put(out, command);
    ++sent_on_stream_;
  };
  const bool resume = !session_bound_;
  const std::string acknowledged = std::to_string(open.front().sequence - 1);
  if (resume) say({"SESSION", "RESUME", std::to_string(session_)});
  for (const Numbered& op : open) {
    say({"SESSION", "SEQ", std::to_string(op.sequence), "ACK", acknowledged});
    put_commands(out, op.records, {session_, op.sequence});
  }
  const Instant deadline = env.clock.now() + own_.timeout;
  auto sent =
      fiber::with_deadline(env.scheduler, env.clock.timers(), deadline, [&] { return stream_->write(as_bytes(out)); });
  std::vector<Numbered> left;
  auto lost = [&](size_t from) {
    for (size_t i = from; i < open.size(); ++i) open[i].may_have_happened = true;
    left.insert(left.end(), open.begin() + static_cast<ptrdiff_t>(from), open.end());
    open = std::move(left);
    return false;
  };
  if (!sent || (resume && !read_reply(env, deadline))) return lost(0);
  session_bound_ = true;
  for (size_t i = 0; i < open.size(); ++i) {
    Result<std::string> reply = read_reply(env, deadline);  // to SESSION SEQ; an error only if the number is malformed
    if (reply) reply = read_answer(env, open[i].records, deadline);
    if (!reply) return lost(i);
    const ClientOutcome outcome = judge(*reply);
    // A node refuses a numbered transaction with -CROSSSLOT only if no earlier attempt was executed.
    if (outcome == ClientOutcome::kOk || reply->starts_with("-CROSSSLOT")) {
      finish(open[i].records, outcome, std::move(*reply));
      continue;
    }
    open[i].may_have_happened |= outcome == ClientOutcome::kUnknown;
    if (reply->starts_with("-EXPIRED")) {
      session_ = 0;
      open[i].refusal = std::move(*reply);
    }
    left.push_back(std::move(open[i]));
  }
  open = std::move(left);
  return true;
}

Result<void> KvClient::read_surely(Env& env, const std::string& key, WorldTime deadline) {
  std::string last = "no connection";
  while (own_.world.now() < deadline) {
    if (stream_ || connect(env)) {
      const size_t at = recorder_.begin_read(key);
      std::string reply;
      const Attempt how = attempt(env, at, recorder_.record(at).args, reply);
      const ClientOutcome outcome = how == Attempt::kAnswered ? judge(reply) : ClientOutcome::kUnknown;
      last = how == Attempt::kAnswered ? reply.substr(0, reply.find('\r')) : "no answer";
      recorder_.finish(at, outcome, std::move(reply));
      if (outcome == ClientOutcome::kOk) return {};
      // The node may have been removed from the cluster, so try another one.
      if (how != Attempt::kAnswered || last.starts_with("-LOADING")) drop();
    }
    env.clock.sleep_for(env.scheduler, 100ms);
  }
  return fail(ErrorCode::kTimeout, fmt::format("GET {} was not answered (last: {})", key, last));
}

// --- Connection

Result<void> KvClient::connect(Env& env) {
  const uint64_t nth = ++connections_;
  const uint64_t when = all_in_turn_ ? 0 : attempts_.next(own_.world.now());
  const uint64_t drawn = Fate::scale(own_.world.choose(Choice::kClient, own_.number, when, 1), own_.nodes.size());
  return connect(env, static_cast<uint32_t>(all_in_turn_ ? 1 + (drawn + nth) % own_.nodes.size() : 1 + drawn));
}

Result<void> KvClient::connect(Env& env, uint32_t node) {
  drop();
  node_ = node;
  buffer_.clear();
  sent_on_stream_ = 0;
  session_bound_ = false;
  auto stream = fiber::with_deadline(env.scheduler, env.clock.timers(), env.clock.now() + own_.timeout,
                                     [&] { return env.network.connect(own_.nodes.address(node)); });
  if (!stream) return std::unexpected(std::move(stream).error());
  stream_ = std::move(*stream);
  // A node that is starting, or alone, refuses READONLY. Then the leader answers the reads.
  if (std::string reply; !own_.plan.readonly || attempt(env, SIZE_MAX, {"READONLY"}, reply) == Attempt::kAnswered)
    return {};
  drop();
  return fail(ErrorCode::kTimeout, "READONLY was not answered");
}

// Sends a command and reads its reply. `record`: the record of the command; SIZE_MAX: none.
KvClient::Attempt KvClient::attempt(Env& env, size_t record, const std::vector<std::string>& command,
                                    std::string& reply) {
  std::string out;
  put(out, command);
  ++sent_on_stream_;
  if (record != SIZE_MAX) recorder_.sent(record, stream_->id(), sent_on_stream_);
  const Instant deadline = env.clock.now() + own_.timeout;
  auto sent =
      fiber::with_deadline(env.scheduler, env.clock.timers(), deadline, [&] { return stream_->write(as_bytes(out)); });
  // A failed write may still have sent something.
  if (!sent) return Attempt::kLost;
  auto got = read_reply(env, deadline);
  if (!got) return Attempt::kLost;
  reply = std::move(*got);
  return Attempt::kAnswered;
}

Result<std::string> KvClient::read_reply(Env& env, Instant deadline) {
  return fiber::with_deadline(env.scheduler, env.clock.timers(), deadline, [&]() -> Result<std::string> {
    protocol::ReplyParser parser;
    for (;;) {
      auto step = parser.next(buffer_);
      CHECK(step.progress != Progress::kError);  // nodes send only well-formed replies
      if (step.progress == Progress::kDone) {
        std::string reply = buffer_.substr(0, step.length);
        buffer_.erase(0, step.length);
        return reply;
      }
      uint8_t chunk[4096];
      size_t got = TRY(stream_->read(chunk));
      if (got == 0) return fail(ErrorCode::kClosed, "the node closed the connection");
      buffer_.append(reinterpret_cast<char*>(chunk), got);
    }
  });
}

}  // namespace mneme::sim
