#include "core/service/resp_session.h"

#include <fmt/format.h>

#include <algorithm>

#include "core/base/store_sites.h"
#include "core/base/text.h"
#include "core/base/tuning.h"
#include "core/kv/errors.h"
#include "core/kv/internal.h"
#include "core/protocol/resp.h"
#include "core/service/commands.h"
#include "core/service/linger.h"
#include "core/service/topology.h"

namespace mneme::node {

using kv::Args;
using protocol::Progress;
using protocol::put_error;
using protocol::put_ok;
using replica::Outcome;

namespace {

// A batch whose replies have this size, as expected_reply_bytes() estimates, is executed before more is parsed.
constexpr size_t kFullBatchReplyBytes = limits::kMiB;
constexpr size_t kKeptRequests = 16;  // memory for more is freed after each batch and transaction
static_assert(limits::kFullBatchBytes + limits::kMaxCommandBytes + limits::kMaxCommandArgs * 4 + 4096 <=
              limits::kMaxEntryBytes);

// True for errors that refuse a whole transaction. No executed command has such a reply.
bool refuses_transaction(std::string_view reply) {
  return reply.starts_with("-CROSSSLOT ") || reply.starts_with("-CLUSTERDOWN ") || reply.starts_with("-EXPIRED ") ||
         reply.starts_with("-ERR session ");
}

// True for local commands that show or reset the effects of data commands, so a pipeline's earlier ones must be done.
bool needs_earlier_results(const kv::CommandSpec& spec) {
  return spec.is(kv::kLocal) && (spec.name == "info" || spec.name == "config|resetstat");
}

}  // namespace

void RespSession::run() {
  ReplySender replies(server_, client_, stream_);
  (void)fiber::with_scope(server_.env.scheduler, [&](fiber::Scope& scope) {
    serve(scope, replies);
    replies.finish();
  });
}

void RespSession::serve(fiber::Scope& scope, ReplySender& replies) {
  for (;;) {
    client_.last_active = server_.env.clock.now();
    const uint64_t commands_before = client_.commands;
    const AfterBatch after = fill_batch();
    server_.stats.command_rate.add(client_.last_active, client_.commands - commands_before);
    client_.queued = mode_ == Mode::kPlain ? -1 : std::ssize(queued_);
    execute_batch();
    if (!out_.empty() && !replies.send(scope, out_)) return;
    if (after == AfterBatch::kClose) return;
    if (after == AfterBatch::kLingerAndClose) {
      reuse(buffer_, 0);
      drop_queued();
      report_memory();
      return linger(server_.env, stream_);
    }
    if (need_ == 0) continue;  // more commands are in the buffer
    if (consumed_ == buffer_.size()) {
      reuse(buffer_, limits::kKeptClientBufferBytes);
    } else {
      buffer_.erase(0, consumed_);
    }
    consumed_ = 0;
    report_memory();
    auto got = env::read_more(
        stream_, buffer_,
        std::max(need_,
                 server_.env.random.rarely(Site::kTinyRead, client_.commands) ? size_t{1} : size_t{16 * limits::kKiB}));
    if (!got || *got == 0) return;
  }
}

// Tells Server::buffers how much memory this connection uses for incomplete and queued commands. To be called before
// each read. Most clients have no such commands.
void RespSession::report_memory() {
  const size_t unfinished =
      buffer_.empty() ? 0 : buffer_.size() + std::min(need_, limits::kReadChunkBytes) + parser_.kept_bytes();
  memory_share_.hold(unfinished + queued_bytes_ + queued_.size() * sizeof(ClientRequest));
}

RespSession::AfterBatch RespSession::fill_batch() {
  need_ = 0;
  // `out_` has replies if dispatch() has executed a part of the batch early.
  while (requests_.size() < server_.env.tuning.batch_commands && batch_bytes_ < server_.env.tuning.batch_bytes &&
         reply_bytes_ < kFullBatchReplyBytes && out_.empty()) {
    parser_.restrict(server_.must_authenticate(client_));
    auto step = parser_.next(std::string_view(buffer_).substr(consumed_));
    consumed_ += step.consumed;
    if (step.progress == Progress::kMore) {
      need_ = std::max<size_t>(step.need, 1);
      return AfterBatch::kContinue;
    }
    if (step.progress == Progress::kError) {
      answer_error(step.error);
      return AfterBatch::kLingerAndClose;
    }
    if (step.args.empty()) {
      refuse_oversized(step.error);
      continue;
    }
    if (protocol::is_http(step.args, step.plain_line)) {
      env::log(server_.env.trace, env::Level::kWarn, "client",
               "closed the connection of {}: it sent an HTTP request, perhaps on behalf of a web page",
               env::to_string(stream_.peer()));
      return AfterBatch::kClose;
    }
    handle(step.args);
    if (closing_) return AfterBatch::kClose;
    if (checking_session_) return AfterBatch::kContinue;  // the next commands depend on whether the session is known
  }
  return AfterBatch::kContinue;
}

RespSession::ClientRequest& RespSession::add_request(ClientRequest request) {
  request.protocol = client_.protocol;
  request.silent = std::exchange(skip_next_, false) || silent_;
  return requests_.emplace_back(std::move(request));
}

template <class F>
void RespSession::answer(F&& fn) {
  ClientRequest request;
  request.outcome = Outcome::kDone;
  fn(request.text);
  if (request.text[0] == '-') count_error(request.text);
  add_request(std::move(request));  // after fn(): the reply to HELLO has the version that HELLO selects
}

void RespSession::answer_error(std::string_view text) {
  answer([&](std::string& out) { put_error(out, text); });
}

void RespSession::count_error(std::string_view reply) {
  std::string_view prefix = reply.substr(1, reply.find_first_of(" \r") - 1);
  ++server_.stats.error_replies;
  auto& errors = server_.stats.errors;
  if (auto known = errors.find(prefix); known != errors.end())
    ++known->second;
  else if (errors.size() < Stats::kMaxErrorPrefixes)
    errors.emplace(prefix, 1);
}

kv::CommandMeta RespSession::take_session_fields() {
  kv::CommandMeta meta;
  if (sequence_ != 0) {
    meta.session = session_;
    meta.sequence = std::exchange(sequence_, 0);
    meta.ack = ack_;
  }
  return meta;
}

void RespSession::drop_queued() {
  reuse(queued_, kKeptRequests);
  queued_bytes_ = 0;
}

// An aborted transaction keeps no commands, so the client can send any number of them before it reads the error.
void RespSession::abort_transaction() {
  if (mode_ == Mode::kPlain) return;
  mode_ = Mode::kAborted;
  drop_queued();
}

void RespSession::end_transaction() {
  mode_ = Mode::kPlain;
  drop_queued();
  transaction_slot_ = kv::kNoSlot;
}

void RespSession::handle(Args args) {
  const uint64_t before = sequence_;
  dispatch(args);
  // A sequence number is for one command or transaction, even if that is refused.
  if (sequence_ != 0 && sequence_ == before && !is_session_command_ && mode_ == Mode::kPlain) sequence_ = 0;
  is_session_command_ = false;
  if (client_.killed) closing_ = true;
}

void RespSession::refuse_oversized(std::string_view error) {
  ++client_.commands;
  ++server_.stats.commands;
  if (mode_ == Mode::kPlain) sequence_ = 0;  // as in handle()
  abort_transaction();
  answer_error(error);
}

void RespSession::dispatch(Args args) {
  ++client_.commands;
  ++server_.stats.commands;
  std::string error;
  const kv::CommandSpec* spec = node::commands().check(args, error);
  if (!spec) {
    if (!args.empty() && equals_ignoring_case(args[0], "exec")) {  // a malformed EXEC ends the transaction, as in Redis
      end_transaction();
      constexpr std::string_view kPrefix = "-ERR ";
      return answer([&](std::string& out) {
        (out += "-EXECABORT Transaction discarded because of: ") += std::string_view(error).substr(kPrefix.size());
      });
    }
    abort_transaction();
    return answer([&](std::string& out) { out += error; });
  }
  if (server_.must_authenticate(client_) && !spec->is(kv::kNoAuth)) return answer_error(kNotAuthenticated);
  client_.last_command = spec->name;
  if (mode_ != Mode::kPlain && !spec->is(kv::kImmediate)) return queue(*spec, args);
  if (const auto* function = std::get_if<kv::SessionFunction>(&spec->execute)) return (this->**function)(args);
  if (batch_bytes_ != 0 && needs_earlier_results(*spec)) execute_batch();
  if (spec->is(kv::kLocal)) return answer([&](std::string& out) { execute_local(server_, client_, *spec, args, out); });
  add_data_command(*spec, args);
}

void RespSession::multi(Args /*args*/) {
  if (mode_ != Mode::kPlain) return answer_error("ERR MULTI calls can not be nested");
  mode_ = Mode::kQueueing;
  answer(put_ok);
}

void RespSession::discard(Args /*args*/) {
  if (mode_ == Mode::kPlain) return answer_error("ERR DISCARD without MULTI");
  end_transaction();
  answer(put_ok);
}

void RespSession::quit(Args /*args*/) {
  closing_ = true;
  answer(put_ok);
}

void RespSession::reset(Args /*args*/) {
  end_transaction();
  session_ = SessionId();
  session_failure_.clear();
  sequence_ = 0;
  client_.name.clear();
  answer([](std::string& out) { protocol::put_simple(out, "RESET"); });
  client_.protocol = 2;
  client_.redirected = client_.readonly = false;
  client_.authenticated = server_.password.empty();
  silent_ = false;
}

void RespSession::client_reply(Args args) {
  if (equals_ignoring_case(args[2], "on")) {
    silent_ = skip_next_ = false;
    return answer(put_ok);
  }
  if (equals_ignoring_case(args[2], "off"))
    silent_ = true;
  else if (equals_ignoring_case(args[2], "skip"))
    skip_next_ = true;
  else
    answer_error(kv::kSyntaxError);
}

// Estimates the reply size of commands that may have long replies, from the values on this node. The leader may have
// other values: limits::kMaxReplyBytes bounds the batch in any case.
size_t RespSession::expected_reply_bytes(const kv::CommandSpec& spec, Args args) const {
  if (spec.is(kv::kLongReply)) return kFullBatchReplyBytes;
  if (!spec.is(kv::kReturnsValues) && !(spec.is(kv::kOptionReturnsValue) && args.size() > 3)) return 0;
  if (batch_bytes_ == 0 && consumed_ == buffer_.size()) return 0;  // a lone command, as in most batches: no lookup
  // A lookup costs several cache misses, so it is made only if values may be long.
  const size_t longest = server_.storage.cache->longest_value();
  if (longest <= kFullBatchReplyBytes / limits::kMaxBatchCommands) return longest * (args.size() - 1);
  size_t bytes = 0;
  kv::for_each_key(spec, args, [&](std::string_view key) {
    const replica::Replica* here = server_.replicas.find(server_.map.map().owner_of(slot_of(key)));
    if (here == nullptr) return;
    const kv::Table& table = here->machine().table();
    if (const std::optional<kv::Head> head = table.peek(key))
      bytes += kv::is_string(head->kind) ? head->size : std::min<size_t>(head->size, longest * (args.size() - 2));
    else if (!table.is_resident())
      bytes += longest / 16;  // unknown; few values are the longest
  });
  return bytes;
}

void RespSession::add_data_command(const kv::CommandSpec& spec, Args args) {
  if (!server_.ready) return answer_error(kStarting);
  if (const auto refusal = refusal_for_room(server_, spec, args)) return answer_error(*refusal);
  if (auto moved = redirect(spec, args)) return answer_error(*moved);
  if (sequence_ != 0 && !session_failure_.empty()) {
    sequence_ = 0;
    return answer_error(session_failure_);
  }
  reply_bytes_ += expected_reply_bytes(spec, args);
  batch_bytes_ += kv::BatchBuilder::encoded_size(args);
  ClientRequest& request = add_request({spec, args, take_session_fields()});
  request.connection = stream_.id();
  request.number = client_.commands;
  // The parser owns the arguments of inline commands and reuses their memory.
  const char* begin = buffer_.data();
  const bool in_buffer = std::ranges::all_of(args, [&](std::string_view arg) {
    return arg.data() >= begin && arg.data() + arg.size() <= begin + buffer_.size();
  });
  if (!in_buffer) request.keep_args();
}

// Returns the MOVED error if another node should execute the command. Only for clients that have asked for the slot
// map.
std::optional<std::string> RespSession::redirect(const kv::CommandSpec& spec, Args args) const {
  if (!client_.redirected || !server_.shards()) return std::nullopt;
  const uint16_t slot = kv::slot_of_command(spec, args);
  const shard::Shard* shard = slot == kv::kNoSlot ? nullptr : server_.map.map().shard(server_.map.map().owner_of(slot));
  if (!shard) return std::nullopt;
  const replica::Replica* here = server_.replicas.find(shard->group());
  if (here && (here->raft().status().role == raft::Role::kLeader || (client_.readonly && spec.is(kv::kRead))))
    return std::nullopt;
  // If the map still names this node, MOVED would send the client back here; the router forwards the command instead.
  if (shard->last_report.leader == server_.identity.node) return std::nullopt;
  return moved_text(server_.topology(), slot);
}

// Checks a command of a transaction that the state machine executes. `slot`: see refuse_in_transaction().
//
// With several data shards, all keys of a transaction must have the same slot. If the transaction has a sequence
// number, that is not checked here, but by the shard that has its first slot: only that shard knows whether an earlier
// attempt was executed before a split.
std::optional<std::string_view> RespSession::refuse_queued(const kv::CommandSpec& spec, Args args,
                                                           uint16_t& slot) const {
  size_t data_shards = 1;
  if (sequence_ == 0)
    data_shards = std::max<size_t>(server_.map.map().shards().size(), 2) - 1;  // all but the meta group
  if (auto why = refuse_in_transaction(spec, args, data_shards, slot)) return why;
  // The only data shard executes the transaction, and would count keys that another node answers for.
  const ShardFilter covers = server_.router.shards_covered_by(spec);
  const shard::Shard* shard = covers ? server_.map.map().shard(server_.map.map().owner_of(0)) : nullptr;
  if (shard == nullptr || covers(*shard)) return std::nullopt;
  return "ERR Command not allowed inside a transaction: with --keyspace led, only the shard's leader accepts it there";
}

void RespSession::queue(const kv::CommandSpec& spec, Args args) {
  auto refuse = [&](std::string_view why) {
    abort_transaction();
    answer_error(why);
  };
  if (spec.is(kv::kNoMulti) || std::holds_alternative<kv::SessionFunction>(spec.execute))
    return refuse(kv::kNotInTransaction);
  if (const auto refusal = refusal_for_room(server_, spec, args)) return refuse(*refusal);
  if (!spec.is(kv::kLocal))
    if (auto why = refuse_queued(spec, args, transaction_slot_)) return refuse(*why);
  if (mode_ == Mode::kQueueing) {
    queued_bytes_ += kv::BatchBuilder::encoded_size(args);
    if (queued_.size() >= limits::kMaxTransactionCommands || queued_bytes_ > limits::kMaxCommandBytes)
      return refuse(fmt::format("ERR transaction exceeds maximum allowed size of {} commands or {} bytes",
                                limits::kMaxTransactionCommands, limits::kMaxCommandBytes));
    ClientRequest& item = queued_.emplace_back(spec, args);
    item.keep_args();
    item.connection = stream_.id();
    item.number = client_.commands;
  }
  answer([](std::string& out) { protocol::put_simple(out, "QUEUED"); });
}

// Checks the queued commands again: a shard may have been split since, or memory may have run out.
std::optional<std::string> RespSession::refuse_exec() {
  uint16_t slot = kv::kNoSlot;
  for (const ClientRequest& item : queued_) {
    if (item.spec->is(kv::kLocal)) continue;
    if (auto refusal = refusal_for_room(server_, *item.spec, item.args())) return refusal;
    if (auto why = refuse_queued(*item.spec, item.args(), slot)) return std::string(why->substr(why->find(' ') + 1));
  }
  return std::nullopt;
}

void RespSession::exec(Args /*args*/) {
  if (mode_ == Mode::kPlain) return answer_error("ERR EXEC without MULTI");
  if (mode_ == Mode::kAborted) {
    end_transaction();
    return answer_error("EXECABORT Transaction discarded because of previous errors.");
  }
  if (!server_.ready) {
    end_transaction();
    return answer_error(kStarting);
  }
  if (sequence_ != 0 && !session_failure_.empty()) {
    sequence_ = 0;
    end_transaction();
    return answer_error(session_failure_);
  }
  if (auto why = refuse_exec()) {
    end_transaction();
    sequence_ = 0;
    return answer_error(fmt::format("EXECABORT Transaction discarded because of: {}", *why));
  }
  ClientRequest exec;
  exec.outcome = Outcome::kDone;
  exec.transaction = queued_.size();
  add_request(std::move(exec));
  kv::CommandMeta meta = take_session_fields();
  meta.flags = kv::kInTransaction | kv::kFirstOfTransaction;
  ClientRequest* last = nullptr;
  requests_.reserve(requests_.size() + queued_.size());
  for (ClientRequest& item : queued_) {
    ClientRequest& request = requests_.emplace_back(std::move(item));
    if (request.spec->is(kv::kLocal)) {
      request.outcome = Outcome::kDone;
      execute_local(server_, client_, *request.spec, request.args(), request.text);
      continue;
    }
    request.meta = meta;
    meta.flags = kv::kInTransaction;
    batch_bytes_ += kv::BatchBuilder::encoded_size(request.args());
    last = &request;
  }
  if (last) last->meta.flags |= kv::kLastOfTransaction;
  end_transaction();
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
  if (session_failure_.empty() && server_.env.clock.now() < session_checked_at_ + server_.env.tuning.session_check)
    return answer(put_ok);
  if (session_failure_.starts_with("EXPIRED")) return answer_error(session_failure_);
  check_session();  // again: the meta group did not answer, or must hear that the session is in use
}

// Adds a command to the batch that asks the meta group whether it knows the session, and tells it that the session is
// in use. No later command is parsed before execute_batch() has the answer.
void RespSession::check_session() {
  session_checked_at_ = server_.env.clock.now();
  session_failure_ = kStarting;
  if (!server_.ready) return answer_error(kStarting);
  checking_session_ = true;
  ClientRequest& request = add_request(ClientRequest(kv::touch_command(session_)));
  request.connection = stream_.id();
  request.number = client_.commands;
}

void RespSession::execute_batch() {
  if (requests_.empty()) return;
  std::vector<replica::Request*> pending;
  for (ClientRequest& request : requests_)
    if (request.outcome == Outcome::kPending) pending.push_back(&request);
  if (!pending.empty())
    server_.router.execute(pending, client_.readonly ? Router::Reads::kHere : Router::Reads::kLeader);
  if (std::exchange(checking_session_, false)) {
    // If the meta group's answer is an error, later commands with a sequence number get the same error.
    ClientRequest& check = requests_.back();
    if (check.outcome == Outcome::kUnknown) ++server_.stats.unknown_outcomes;
    if (check.outcome != Outcome::kDone)
      session_failure_ = "CLUSTERDOWN the node cannot find out whether the session is known";
    else
      session_failure_ = check.text[0] == '-' ? check.text.substr(1, check.text.find('\r') - 1) : std::string();
    if (!session_failure_.empty()) check.settle(Outcome::kDone, fmt::format("-{}\r\n", session_failure_));
  }
  for (const replica::Request* request : pending)
    if (request->outcome == Outcome::kDone) server_.stats.count_lookups(*request->spec, request->args(), request->text);
  assemble_replies();
  reuse(requests_, kKeptRequests);
  batch_bytes_ = 0;
  reply_bytes_ = 0;
}

std::string_view RespSession::reply_to(ClientRequest& request) {
  if (request.outcome == Outcome::kNotDone) {
    request.settle(Outcome::kDone, {});
    put_error(request.text, "CLUSTERDOWN Hash slot not served");
  } else if (request.outcome == Outcome::kUnknown) {
    ++server_.stats.unknown_outcomes;
    const std::string why = std::exchange(request.text, {});
    put_error(request.text, fmt::format("UNCERTAIN {}; it may or may not have been executed", why));
  }
  return request.text;
}

// An array of the replies to the transaction's commands. A transaction has one outcome, so it has a single error if it
// was refused as a whole.
std::string RespSession::reply_to_transaction(std::span<ClientRequest> requests) {
  const auto first = std::ranges::find_if(requests, [](const ClientRequest& r) { return !r.spec->is(kv::kLocal); });
  if (first != requests.end()) {
    const bool executed = first->outcome == Outcome::kDone;
    if (std::string_view reply = reply_to(*first); !executed || refuses_transaction(reply)) return std::string(reply);
  }
  std::string array;
  protocol::put_array(array, requests.size());
  for (const ClientRequest& request : requests) array += request.text;
  return array;
}

void RespSession::assemble_replies() {
  for (size_t i = 0; i < requests_.size(); ++i) {
    ClientRequest& request = requests_[i];
    if (request.spec) {
      if (std::string_view reply = reply_to(request); reply[0] == '-') count_error(reply);
    } else if (request.transaction) {
      request.text = reply_to_transaction(std::span(requests_).subspan(i + 1, *request.transaction));
      if (request.text[0] == '-') count_error(request.text);
      i += *request.transaction;
    }
    if (request.silent) continue;
    if (request.protocol == 3)
      protocol::to_resp3(request.text, out_);
    else
      protocol::downgrade(request.text, out_);
  }
}

std::span<const kv::CommandSpec> RespSession::commands() {
  using namespace kv;  // the flags
  // clang-format off
  static constexpr CommandSpec kRows[] = {
    {"client|reply", 3, kAnywhere | kNoScript, 0, 0, 0, "connection", "3.2.0", "Turns replies on or off", &RespSession::client_reply},
    {"discard", 1, kAnywhere | kNoScript | kFast | kImmediate, 0, 0, 0, "transactions", "2.0.0", "Drops the queued commands", &RespSession::discard},
    {"exec", 1, kAnywhere | kNoScript | kImmediate, 0, 0, 0, "transactions", "1.2.0", "Executes the queued commands", &RespSession::exec},
    {"multi", 1, kAnywhere | kNoScript | kFast | kImmediate, 0, 0, 0, "transactions", "1.2.0", "Begins to queue commands for EXEC", &RespSession::multi},
    {"quit", -1, kAnywhere | kNoScript | kFast | kNoAuth | kImmediate, 0, 0, 0, "connection", "1.0.0", "Closes the connection", &RespSession::quit},
    {"reset", 1, kAnywhere | kNoScript | kFast | kNoAuth | kImmediate, 0, 0, 0, "connection", "6.2.0", "Resets the state of the connection", &RespSession::reset},
    {"session|resume", 3, kAnywhere | kNoMulti, 0, 0, 0, "mneme", "0.1.0", "Binds the connection to a session", &RespSession::session_resume},
    {"session|seq", -3, kAnywhere | kNoMulti, 0, 0, 0, "mneme", "0.1.0", "Numbers the next command of the session", &RespSession::session_seq},
  };
  // clang-format on
  return kRows;
}

}  // namespace mneme::node
