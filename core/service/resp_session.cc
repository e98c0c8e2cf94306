#include "core/service/resp_session.h"

#include <fmt/format.h>

#include <algorithm>

#include "core/base/store_sites.h"
#include "core/base/text.h"
#include "core/base/tuning.h"
#include "core/kv/errors.h"
#include "core/protocol/resp.h"
#include "core/service/access/logins.h"
#include "core/service/access/replication.h"
#include "core/service/blocking/blocking_command.h"
#include "core/service/commands.h"
#include "core/service/linger.h"
#include "core/service/session/reply_size.h"
#include "core/service/session/version_gate.h"
#include "core/service/topology.h"

namespace mneme::node {

using kv::Args;
using protocol::Progress;
using protocol::put_error;
using protocol::put_ok;
using replica::Outcome;

namespace {

static_assert(limits::kFullBatchBytes + limits::kMaxCommandBytes + limits::kMaxCommandArgs * 4 + limits::kMaxUserBytes +
                  2 * Tuning().audience_bytes + 4096 <=
              limits::kMaxEntryBytes);

}  // namespace

void RespSession::run() {
  (void)fiber::with_scope(server_.env.scheduler, [&](fiber::Scope& scope) {
    scope_ = &scope;
    serve();
    subscriber_.remove_all();
    replies_.finish();
  });
}

bool RespSession::send_replies() {
  if (subscriber_.is_subscribed() && !std::exchange(sends_messages_, true))
    scope_->spawn_daemon("messages", [this] { keep_sending_messages(); });
  append_messages();
  return out_.empty() || replies_.send(*scope_, out_);
}

void RespSession::serve() {
  for (;;) {
    batch_begun_ = client_.last_active = server_.env.clock.now();
    const uint64_t commands_before = client_.commands;
    client_.pattern_steps = 0;
    const AfterBatch after = fill_batch();
    server_.stats.command_rate.add(client_.last_active, client_.commands - commands_before);
    client_.queued = transaction_.is_open() ? static_cast<int64_t>(transaction_.commands()) : -1;
    execute_batch();
    if (client_.pattern_steps > server_.env.tuning.turn_work) {
      server_.env.clock.spend(Duration(client_.pattern_steps));
      server_.env.scheduler.yield();
    }
    if (client_.commands != commands_before && !transaction_.is_open()) ticket_.leave();
    if (!send_replies()) return;
    if (after == AfterBatch::kClose) return;
    if (after == AfterBatch::kLingerAndClose) {
      reuse(buffer_, 0);
      transaction_.clear();
      report_memory();
      return linger(server_.env, stream_);
    }
    if (need_ == 0) continue;  // more commands are in the buffer
    drop_consumed(buffer_, std::exchange(consumed_, 0));
    slow_commands_ = 0;
    const size_t held = buffer_.size() + transaction_.memory_bytes();
    memory_share_.hold(held);
    ticket_.wait_for_room(held + need_);
    report_memory();
    auto got = env::read_more(
        stream_, buffer_,
        std::max(need_,
                 server_.env.random.rarely(Site::kTinyRead, client_.commands) ? size_t{1} : size_t{16 * limits::kKiB}));
    if (!got || *got == 0) return;
    server_.stats.received.add(*got);
  }
}

// Tells Server::buffers how much memory this connection uses for incomplete and queued commands. To be called before
// each read. Most clients have no such commands.
void RespSession::report_memory() {
  const size_t unfinished =
      buffer_.empty() ? 0 : buffer_.size() + std::min(need_, limits::kReadChunkBytes) + parser_.kept_bytes();
  memory_share_.hold(unfinished + transaction_.memory_bytes());
}

RespSession::AfterBatch RespSession::fill_batch() {
  need_ = 0;
  // `out_` has replies if dispatch() has executed a part of the batch early.
  while (requests_.size() < server_.env.tuning.batch_commands && batch_bytes_ < server_.env.tuning.batch_bytes &&
         reply_bytes_ < server_.env.tuning.batch_reply_bytes && out_.empty()) {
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

ClientRequest& RespSession::add_request(ClientRequest request) {
  request.protocol = client_.protocol;
  request.silent = (std::exchange(skip_next_, false) || silent_) && !request.text.starts_with('>');  // but for pushes
  request.command = std::exchange(command_, nullptr);
  if (request.command != nullptr && request.spec == nullptr) {  // SLOWLOG may need the words
    request.words.assign(command_args_.begin(), command_args_.end());
    keep_args_outside_buffer(request);
  }
  return requests_.emplace_back(std::move(request));
}

void RespSession::answer_error(std::string_view text) {
  answer([&](std::string& out) { put_error(out, text); });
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

void RespSession::handle(Args args) {
  const uint64_t before = sequence_;
  dispatch(args);
  command_ = nullptr;
  // A sequence number is for one command or transaction, even if that is refused.
  if (sequence_ != 0 && sequence_ == before && !is_session_command_ && !transaction_.is_open()) sequence_ = 0;
  is_session_command_ = false;
  if (client_.killed) closing_ = true;
}

void RespSession::refuse_oversized(std::string_view error) {
  ++client_.commands;
  ++server_.stats.commands;
  if (!transaction_.is_open()) sequence_ = 0;  // as in handle()
  transaction_.abort();
  answer_error(error);
}

void RespSession::dispatch(Args args) {
  ++client_.commands;
  ++server_.stats.commands;
  std::string error;
  const kv::CommandSpec* spec = node::commands().check(args, error);
  if (!spec) {
    // A malformed EXEC ends the transaction, as in Redis.
    const kv::CommandSpec* named = node::commands().find(args[0]);
    if (named != nullptr && named->traits.transaction == kv::TransactionEffect::kExecutes) {
      transaction_.clear();
      constexpr std::string_view kPrefix = "-ERR ";
      return answer([&](std::string& out) {
        (out += "-EXECABORT Transaction discarded because of: ") += std::string_view(error).substr(kPrefix.size());
      });
    }
    transaction_.abort();
    return answer([&](std::string& out) { out += error; });
  }
  command_ = spec;
  command_args_ = args;
  client_.last_command = spec->name;
  if (const auto refusal = refuse_command(*spec, args)) return answer_refusal(*spec, *refusal);
  if (transaction_.is_open() && !spec->is(kv::kImmediate)) return queue(*spec, args);
  if (spec->is(kv::kMeta)) return open_or_close_session(*spec, args);
  if (!spec->is(kv::kLocal)) return add_data_command(*spec, args);
  if (const auto* function = std::get_if<kv::SessionFunction>(&spec->execute)) return (this->**function)(args);
  if (spec->is(kv::kAfterEarlier)) execute_batch();
  let_others_run(*spec);
  answer([&](std::string& out) {
    execute_local(server_, client_, *spec, args, out);
    bound_local_reply(server_, *spec, reply_bytes_, out);
  });
  if (spec->is(kv::kLongReply)) execute_batch();  // ends the batch, so a pipeline cannot gather many such replies
}

// A pipeline or transaction of thousands of commands such as INFO would otherwise delay heartbeats.
void RespSession::let_others_run(const kv::CommandSpec& spec) {
  constexpr size_t kSlowCommandsAtOnce = 4;
  if (!spec.is(kv::kFast) && ++slow_commands_ > kSlowCommandsAtOnce) server_.env.scheduler.yield();
}

std::optional<std::string> RespSession::refuse_command(const kv::CommandSpec& spec, Args args) {
  if (!knows_users(server_) && !server_.must_authenticate(client_) && needs_current_users(server_, spec) &&
      !wait_for_users(server_, client_) && server_.identity.founded())
    return std::string(kUsersUnknown);
  if (auto refusal = refusal_for_user(server_, client_, spec, args, transaction_.is_open() ? "multi" : "toplevel"))
    return refusal;
  if (client_.only_listens() && !spec.is(kv::kForSubscribers))
    return fmt::format(
        "ERR Can't execute '{}': only (P|S)SUBSCRIBE / (P|S)UNSUBSCRIBE / PING / QUIT / RESET are allowed in this "
        "context",
        spec.name);
  if (server_.map.map().cluster_version() >= kClusterVersion) return std::nullopt;
  const uint8_t database = transaction_.is_open() ? transaction_.database : client_.database;
  return refusal_for_version(server_, spec, args, database, client_.last_active + server_.config.request_timeout);
}

void RespSession::quit(Args /*args*/) {
  closing_ = true;
  answer(put_ok);
}

void RespSession::reset(Args /*args*/) {
  if (subscriber_.is_subscribed()) execute_batch();  // no message may follow the reply
  subscriber_.remove_all();
  client_.database = 0;
  transaction_.clear();
  session_ = SessionId();
  session_failure_.clear();
  sequence_ = 0;
  client_.name.clear();
  answer([](std::string& out) { protocol::put_simple(out, "RESET"); });
  client_.protocol = 2;
  client_.redirected = client_.readonly = false;
  reset_login(server_, client_);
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

void RespSession::add_data_command(const kv::CommandSpec& spec, Args args) {
  if (!server_.ready) return answer_error(kStarting);
  if (const auto refusal = refusal_for_room(server_, spec, args)) return answer_error(*refusal);
  if (auto moved = redirect(spec, args)) return answer_error(*moved);
  if (sequence_ != 0 && !session_failure_.empty()) {
    sequence_ = 0;
    return answer_error(session_failure_);
  }
  // A session keeps one reply for each number, so a numbered command makes one attempt and does not wait.
  if (spec.is(kv::kBlocking) && sequence_ == 0 && BlockingCommand::parse(spec, args)) return block(spec, args);
  const bool is_alone = batch_bytes_ == 0 && consumed_ == buffer_.size();  // as in most batches
  if (!is_alone) reply_bytes_ += expected_reply_bytes(server_, spec, args, client_.database);
  batch_bytes_ += kv::BatchBuilder::encoded_size(args);
  batch_bytes_ += add_request(request_for(spec, args)).restrict_to(client_.login.user);
}

ClientRequest RespSession::request_for(const kv::CommandSpec& spec, Args args) {
  ClientRequest request(spec, args, take_session_fields());
  request.meta.database = client_.database;
  request.connection = stream_.id();
  request.number = client_.commands;
  keep_args_outside_buffer(request);
  return request;
}

// The parser owns the arguments of inline commands and reuses their memory.
void RespSession::keep_args_outside_buffer(ClientRequest& request) const {
  const char* begin = buffer_.data();
  const bool in_buffer = std::ranges::all_of(request.args(), [&](std::string_view arg) {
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

void RespSession::execute_batch() {
  if (requests_.empty()) return append_messages();
  std::vector<replica::Request*> pending;
  for (ClientRequest& request : requests_)
    if (request.outcome == Outcome::kPending) pending.push_back(&request);
  const std::string audience = server_.survey.before(pending);
  for (replica::Request* request : pending)
    if (request->spec->is(kv::kScript)) request->audience = audience;
  server_.waiters.let_turns_finish(pending);
  if (!pending.empty())
    server_.router.execute(pending, client_.readonly ? Router::Reads::kHere : Router::Reads::kLeader);
  if (std::exchange(checking_session_, false)) take_session_check(requests_.back());
  for (const replica::Request* request : pending)
    if (!request->meta.permissions.empty()) note_script_reply(server_, client_, *request);
  server_.survey.after(pending);
  publish_batch();
  complete_replies();
  measure_batch();
  append_replies();
  append_messages();
  reuse(requests_, kKeptRequests);
  batch_bytes_ = 0;
  reply_bytes_ = 0;
}

std::span<const kv::CommandSpec> RespSession::commands() {
  using namespace kv;  // the flags
  // clang-format off
  static constexpr CommandSpec kRows[] = {
    {"client|reply", 3, kAnywhere | kNoScript, 0, 0, 0, "connection", "3.2.0", "Turns replies on or off", &RespSession::client_reply},
    {"discard", 1, kAnywhere | kNoScript | kFast | kImmediate, 0, 0, 0, "transactions", "2.0.0", "Drops the queued commands", &RespSession::discard},
    {"exec", 1, kAnywhere | kNoScript | kImmediate | kUsesShards, 0, 0, 0, "transactions", "1.2.0", "Executes the queued commands", &RespSession::exec, {.transaction = TransactionEffect::kExecutes}},
    {"multi", 1, kAnywhere | kNoScript | kFast | kImmediate, 0, 0, 0, "transactions", "1.2.0", "Begins to queue commands for EXEC", &RespSession::multi},
    {"publish", 3, kAnywhere | kFast | kVersion2, 0, 0, 0, "pubsub", "2.0.0", "Sends a message to a channel's subscribers on all nodes", &RespSession::publish, {.channels = ChannelUse::kPublishes}},
    {"quit", -1, kAnywhere | kNoScript | kFast | kNoAuth | kImmediate | kForSubscribers, 0, 0, 0, "connection", "1.0.0", "Closes the connection", &RespSession::quit},
    {"reset", 1, kAnywhere | kNoScript | kFast | kNoAuth | kImmediate | kForSubscribers, 0, 0, 0, "connection", "6.2.0", "Resets the state of the connection", &RespSession::reset},
    {"session|resume", 3, kAnywhere | kNoMulti, 0, 0, 0, "mneme", "0.1.0", "Binds the connection to a session", &RespSession::session_resume, {.subject = acl::categories({"connection"})}},
    {"session|seq", -3, kAnywhere | kNoMulti, 0, 0, 0, "mneme", "0.1.0", "Numbers the next command of the session", &RespSession::session_seq, {.subject = acl::categories({"connection"})}},
    {"spublish", 3, kAnywhere | kFast | kVersion2, 1, 1, 1, "pubsub", "7.0.0", "Sends a message to a shard channel's subscribers on all nodes", &RespSession::publish, {.channels = ChannelUse::kPublishesSharded}},
    {"unwatch", 1, kAnywhere | kNoScript | kFast, 0, 0, 0, "transactions", "2.2.0", "Forgets the watched keys", &RespSession::unwatch, {.transaction = TransactionEffect::kDropsGuards}},
    {"watch", -2, kLocal | kNoScript | kFast | kImmediate | kVersion2 | kUsesShards, 1, -1, 1, "transactions", "2.2.0", "Makes the next EXEC fail if one of the keys changes", &RespSession::watch, {.needs = acl::kShowsNoValue, .transaction = TransactionEffect::kAddsGuards}},
  };
  // clang-format on
  return kRows;
}

}  // namespace mneme::node
