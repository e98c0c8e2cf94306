#include "sim/store/clients/client.h"

#include "sim/store/model/words.h"
#include "sim/world/machine.h"

namespace mneme::sim {

namespace {

constexpr int kRetries = 3;
constexpr Duration kPauseAfterFailure = 30ms;

bool is_refused_for_slots(std::string_view reply) { return reply.starts_with("-CROSSSLOT"); }

ClientOutcome outcome_of_reply(std::string_view reply) {
  if (reply.empty() || reply.starts_with("-UNCERTAIN")) return ClientOutcome::kUnknown;
  for (std::string_view prefix : {"-MOVED", "-EXPIRED", "-OOM", "-EXECABORT"})
    if (reply.starts_with(prefix)) return ClientOutcome::kFailed;
  return is_temporary_error(reply) || is_refused_for_slots(reply) ? ClientOutcome::kFailed : ClientOutcome::kOk;
}

}  // namespace

Result<void> KvClient::run(Env& env) {
  drop();  // that of the previous process
  for_each_group(env, [&](Group group) {
    if (own_.plan.style == ClientStyle::kSession) return perform_in_session(env, group);
    if (own_.plan.pipelines || own_.plan.transactions) return perform(env, group);
    for (const PlannedOp& op : group) perform(env, {&op, 1});
  });
  drop();
  return {};
}

// The pipeline grows while its reads succeed. After a failure a single read follows, which must meet the deadline.
Result<void> KvClient::read_all(Env& env, const std::set<uint32_t>& keys, WorldTime deadline, WorldTime each,
                                Duration longest_read) {
  constexpr size_t kLongestPipeline = 32;
  constexpr Duration kPause = 100ms;
  drop();
  std::string last = "no connection";
  size_t answered = 0;  // since the last failure
  for (auto key = keys.begin(); key != keys.end();) {
    if (own_.world.now() >= deadline)
      return fail(ErrorCode::kTimeout, fmt::format("GET k{} was not answered (last: {})", *key, last));
    if (connection_ || connect(env, next_node())) {
      Units open;
      for (auto next = key; next != keys.end() && open.size() <= std::min(answered / 4, kLongestPipeline - 1); ++next)
        open.push_back({{recorder_.begin_other({.args = {"GET", fmt::format("k{}", *next)}})}});
      size_t record = open.front().records[0];
      const size_t end = record + open.size();
      const bool is_pipeline = open.size() > 1;
      const bool is_last = own_.world.now() + (own_.timeout + kPause).count() >= deadline;
      exchange(env, open, is_last ? std::max(longest_read - own_.timeout, Duration::zero()) : Duration::zero());
      for (; record < end && recorder_.record(record).outcome == ClientOutcome::kOk; ++record, ++key) ++answered;
      if (record == end || is_pipeline) deadline = std::max(deadline, own_.world.now() + each);
      if (record == end) continue;
      last = connection_ ? shown_reply(recorder_.record(record).reply) : "no answer";
      if (last.starts_with("-LOADING")) drop();  // the node may have been removed from the cluster
    }
    answered = 0;
    sleep_for(env, kPause);
  }
  drop();
  return {};
}

Result<OpRecord> KvClient::perform_at(Env& env, uint32_t node, const PlannedOp& op) {
  TRY(connect(env, node));
  Units open = begin({&op, 1});
  const size_t record = open[0].records[0];
  exchange(env, open);
  return recorder_.record(record);
}

void KvClient::perform(Env& env, Group group) {
  const bool is_batch = own_.plan.pipelines || own_.plan.transactions;
  for (int attempts = 0; attempts <= (is_batch ? 0 : kRetries); ++attempts) {
    if (!connect(env)) {  // nothing was sent, so there is no operation to record
      sleep_for(env, kPauseAfterFailure);
      continue;
    }
    Units open = begin(group);
    const size_t first = open[0].records[0];
    exchange(env, open);
    if (recorder_.record(first).outcome == ClientOutcome::kFailed && !is_batch) sleep_for(env, kPauseAfterFailure);
    // redis-py does not know -UNCERTAIN, so it does not retry after that reply.
    if (own_.plan.style != ClientStyle::kRetrying ||
        (connection_ && !recorder_.record(first).reply.starts_with("-CLUSTERDOWN")))
      return;
  }
}

void KvClient::perform_in_session(Env& env, Group group) {
  // If the reply is lost, a second session is opened. The first one is harmless: no operation depends on it.
  for (int attempts = 0; session_ == 0; ++attempts) {
    if (attempts == 2 * kRetries) return;
    const std::string reply = connect(env) ? ask({"SESSION", "OPEN"}).value_or("") : "";
    session_ = reply.starts_with(':') ? leading_number(reply.substr(1)) : 0;
    sequence_ = 0;
    session_bound_ = false;
    if (session_ == 0) sleep_for(env, kPauseAfterFailure);
  }
  Units open = begin(group);
  for (int attempts = 0; attempts < 4 * kRetries && session_ != 0; ++attempts) {
    if (connect(env)) exchange(env, open);
    if (open.empty()) return;
    sleep_for(env, kPauseAfterFailure);
  }
  // The client gives up. Commands in flight may still be executed, so the client does not use the session again. The
  // connection is dropped too, because the last SESSION SEQ there would number the next command.
  session_ = 0;
  drop();
  for (const Unit& unit : open)
    finish(unit, unit.may_have_happened ? ClientOutcome::kUnknown : ClientOutcome::kFailed, unit.refusal);
}

KvClient::Units KvClient::begin(Group group) {
  Units units;
  for (const PlannedOp& op : group) {
    const bool has_other_key = !units.empty() && op.key != (&op - 1)->key;
    if (units.empty() || !own_.plan.transactions || (may_split_ && has_other_key))
      units.push_back({{}, session_ == 0 ? 0 : ++sequence_});
    units.back().records.push_back(recorder_.begin(op));
  }
  return units;
}

// Sends all units at once, and removes those that need no other attempt. Drops the connection if a reply is missing.
void KvClient::exchange(Env& env, Units& open, Duration extra_wait) {
  std::vector<Words> commands;
  std::vector<size_t> ends;  // of each unit's commands
  if (session_ != 0 && !std::exchange(session_bound_, true))
    commands.push_back({"SESSION", "RESUME", std::to_string(session_)});
  for (const Unit& unit : open) {
    if (session_ != 0)
      commands.push_back(
          {"SESSION", "SEQ", std::to_string(unit.sequence), "ACK", std::to_string(open[0].sequence - 1)});
    if (own_.plan.transactions) commands.push_back({"MULTI"});
    for (const size_t record : unit.records) {
      commands.push_back(recorder_.record(record).args);
      recorder_.sent(record, connection_->id(), connection_->sent() + commands.size(), {session_, unit.sequence});
    }
    if (own_.plan.transactions) commands.push_back({"EXEC"});
    ends.push_back(commands.size());
  }
  const Instant begun = env.clock.now();  // all replies share one timeout
  Result<std::string> reply;
  if (auto sent = connection_->send_commands(commands); !sent) reply = std::unexpected(sent.error());
  for (size_t nth = 0, read = 0; Unit& unit : std::exchange(open, {})) {
    for (const size_t end = ends[nth++]; reply && read < end; ++read)
      reply = connection_->receive(begun - env.clock.now() + extra_wait);
    if (!conclude(unit, reply.value_or(""))) open.push_back(std::move(unit));
  }
  if (!succeeded("replies", error_of(reply))) drop();
}

// False: the session must send the unit again. Clears session_ if the session has expired.
bool KvClient::conclude(Unit& unit, const std::string& reply) {
  const ClientOutcome outcome = outcome_of_reply(reply);
  // A node refuses a numbered transaction for its slots only if no earlier attempt was executed.
  const bool is_final = unit.sequence == 0 || outcome == ClientOutcome::kOk || is_refused_for_slots(reply);
  if (is_final) finish(unit, outcome, reply);
  unit.may_have_happened |= outcome == ClientOutcome::kUnknown;
  if (reply.starts_with("-EXPIRED")) {
    session_ = 0;
    unit.refusal = reply;
  }
  return is_final;
}

// `reply` is an error that holds for all records, the reply to a single command, or EXEC's array of replies.
void KvClient::finish(const Unit& unit, ClientOutcome outcome, std::string_view reply) {
  const bool each = own_.plan.transactions && outcome == ClientOutcome::kOk;
  if (each) take_until(reply, "\n");
  for (const size_t record : unit.records) {
    const std::string_view own = each ? reply.substr(0, protocol::ReplyParser().next(reply).length) : reply;
    if (each) reply.remove_prefix(own.size());
    recorder_.finish(record, outcome, std::string(own));
  }
}

// Skips simulated machines that are down, because each would cost a timeout.
uint32_t KvClient::next_node() const {
  const uint32_t count = own_.nodes.size();
  auto n =
      static_cast<uint32_t>(node_ != 0 ? node_ : own_.world.fate().between(1, count, Choice::kClient, own_.number, 31));
  for (uint32_t left = count; left > 0; --left)
    if (n = n % count + 1; n > own_.world.machine_count() || own_.world.machine(n).running()) break;
  return n;
}

// Keeps a connection that fits. `node`: 0 is any.
Result<void> KvClient::connect(Env& env, uint32_t node) {
  if (connection_ && (node == 0 || node == node_)) return {};
  drop();
  const uint64_t choice = own_.world.choose(Choice::kClient, own_.number, attempts_.next(own_.world.now()), 1);
  node_ = node != 0 ? node : static_cast<uint32_t>(1 + Fate::scale(choice, own_.nodes.size()));
  session_bound_ = false;
  connection_.emplace(TRY(RespConnection::open(env, own_.nodes.address(node_), own_.timeout)));
  if (own_.plan.pipelines || own_.plan.transactions || own_.plan.operations.empty())
    TRY(ask({"CLIENT", "NO-ORDER", "ON"}));
  // A node that is starting, or alone, refuses READONLY. Then the leader answers the reads.
  return own_.plan.readonly ? error_of(ask({"READONLY"})) : Result<void>();
}

Result<std::string> KvClient::ask(const Words& command) {
  Result<std::string> reply = connection_->ask(command);
  if (!succeeded("replies", error_of(reply))) drop();
  return reply;
}

}  // namespace mneme::sim
