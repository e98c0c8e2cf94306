#include "core/service/frontend/resp_session.h"

#include <fmt/format.h>

#include "core/base/text.h"
#include "core/kv/entries/internal.h"
#include "core/kv/replies/errors.h"
#include "core/kv/state/session_id.h"
#include "core/protocol/reply.h"
#include "core/service/admin/access/logins.h"
#include "core/service/admin/access/replication.h"
#include "core/service/admin/commands.h"
#include "core/service/admin/sentinel/ports.h"
#include "core/service/clients/open_import.h"
#include "core/service/clients/write_admission.h"
#include "core/service/frontend/commands/replica_count.h"
#include "core/service/monitoring/monitor.h"
#include "core/service/notify/blocking/blocking_command.h"
#include "core/service/notify/blocking/waiter.h"
#include "core/service/routing/version_gate.h"
#include "core/service/topology.h"
#include "core/store/tuning.h"

namespace mneme::node {

using kv::Args;
using protocol::Progress;
using protocol::put_ok;

namespace {

// Returns the MOVED error if another node should execute the command. Only for clients that have asked for the slot
// map.
std::optional<std::string> redirect(const Server& server, const Client& client, const kv::CommandSpec& spec,
                                    Args args) {
  if (!client.redirected || !server.local.shards()) return std::nullopt;
  const uint16_t slot = kv::slot_of_command(spec, args, server.local.map.map().slot_rules());
  const shard::Shard* shard =
      slot == kv::kNoSlot ? nullptr : server.local.map.map().shard(server.local.map.map().owner_of(slot));
  if (!shard) return std::nullopt;
  const replica::Replica* here = server.local.replicas.find(shard->group());
  if (here && (here->raft().status().role == raft::Role::kLeader || (client.readonly && spec.is(kv::kRead))))
    return std::nullopt;
  // If the map still names this node, MOVED would send the client back here; the router forwards the command instead.
  if (shard->last_report.leader == server.local.identity.node) return std::nullopt;
  // Clients know no placement rules, so MOVED would not correct the slot by which they route this key.
  if (slot != kv::slot_of_command(spec, args, {})) return std::nullopt;
  return moved_text(server.local.topology(), slot);
}

}  // namespace

void RespSession::run() {
  (void)fiber::with_scope(server_.local.env.scheduler, [&](fiber::Scope& scope) {
    scope_ = &scope;
    const ClientOutput::Pushing pushing(output_, scope);
    serve();
    output_.finish();
  });
}

void RespSession::serve() {
  for (;;) {
    client_.last_active = server_.local.env.clock.now();
    batch_.measure_from(client_.last_active);
    const uint64_t commands_before = client_.commands;
    client_.pattern_steps = 0;
    AfterBatch after = fill_batch();
    server_.clients.stats.command_rate.add(client_.last_active, client_.commands - commands_before);
    client_.queued = transaction_.is_open() ? static_cast<int64_t>(transaction_.commands()) : -1;
    client_.watched_keys = transaction_.watched_keys();
    if (!execute_batch() && !client_.killed) after = AfterBatch::kParse;
    if (client_.pattern_steps > server_.local.env.tuning.turn_work) {
      server_.local.env.clock.spend(Duration(client_.pattern_steps));
      server_.local.env.scheduler.yield();
    }
    if (client_.commands != commands_before && !transaction_.is_open()) input_.leave_intake();
    if (!output_.send(*scope_)) return;
    if (after == AfterBatch::kClose) return;
    if (after == AfterBatch::kLingerAndClose) {
      transaction_.clear();
      return input_.discard_rest();
    }
    if (after == AfterBatch::kParse) continue;
    batch_.note_read();
    if (!input_.read(transaction_.memory_bytes())) return;
  }
}

RespSession::AfterBatch RespSession::fill_batch() {
  // `output_` has replies if a command has executed a part of the batch early.
  while (!batch_.is_full() && output_.is_empty()) {
    const auto step = input_.next();
    if (step.progress == Progress::kMore) return AfterBatch::kRead;
    if (step.progress == Progress::kError) {
      batch_.answer_error(step.error);
      return AfterBatch::kLingerAndClose;
    }
    if (step.args.empty()) {
      refuse_oversized(step.error);
      continue;
    }
    if (protocol::is_http(step.args, step.plain_line)) {
      env::log(server_.local.env.trace, env::Level::kWarn, "client",
               "closed the connection of {}: it sent an HTTP request, perhaps on behalf of a web page",
               env::to_string(client_.stream->peer()));
      return AfterBatch::kClose;
    }
    input_.update_account(transaction_.allocated_bytes());
    dispatch(step.args);
    batch_.end_command();
    end_command();
    if (closing_ || client_.killed) return AfterBatch::kClose;
  }
  return AfterBatch::kParse;
}

bool RespSession::execute_batch() {
  const uint64_t unanswered = batch_.execute();
  if (!pops_.is_empty()) pops_.end_batch(unanswered);
  return unanswered == 0;
}

// SESSION SEQ and CLIENT CACHING hold for one command or transaction, also if that is refused.
void RespSession::end_command() {
  numbering_.end_command(transaction_.is_open());
  if (client_.tracking != nullptr && !transaction_.is_open()) client_.tracking->end_command(client_.commands);
}

void RespSession::refuse_oversized(std::string_view error) {
  ++client_.commands;
  ++server_.clients.stats.commands;
  end_command();
  transaction_.abort();
  batch_.answer_error(error);
}

void RespSession::dispatch(Args args) {
  ++client_.commands;
  ++server_.clients.stats.commands;
  std::string error;
  const kv::CommandSpec* spec = node::commands().check(args, error, kv::Sender::kClient, input_.bounds());
  if (!pops_.is_empty() && !pops_.may_follow(spec) && !execute_batch()) return;
  if (!spec) return transaction_.answer_malformed(args[0], error);
  server_.clients.pause.is_on() && is_paused(*spec, args) ? dispatch_after_pause(*spec, args)
                                                          : dispatch_checked(*spec, args);
}

// A client that has not logged in gets its error at once.
bool RespSession::is_paused(const kv::CommandSpec& spec, Args args) const {
  if (server_.clients.must_authenticate(client_)) return false;
  if (!transaction_.is_open()) return server_.clients.pause.holds(spec, args);
  return spec.traits.transaction == kv::TransactionEffect::kExecutes && transaction_.is_held_by(server_.clients.pause);
}

void RespSession::dispatch_after_pause(const kv::CommandSpec& spec, Args args) {
  ClientRequest kept(client_, spec, args);
  kept.keep_args();  // reading invalidates `args`
  batch_.execute();
  if (!output_.send(*scope_)) client_.killed = true;
  watch_client_during([&] { server_.clients.pause.wait(client_.killed); }, [&] { server_.clients.pause.wake(); });
  if (client_.killed) return;
  client_.last_active = server_.local.env.clock.now();
  batch_.measure_from(client_.last_active);
  dispatch_checked(spec, kept.args());
}

void RespSession::dispatch_checked(const kv::CommandSpec& spec, Args args) {
  batch_.begin_command(spec, args);
  client_.last_command = spec.name;
  if (const auto refusal = refuse_command(spec, args)) return transaction_.answer_refusal(spec, *refusal);
  if (!server_.monitoring.monitors.is_empty()) server_.monitoring.monitors.show(client_, spec, args);
  slow_down_deletion(server_.clients, spec, args, client_.last_active);
  execute(spec, args);
}

void RespSession::execute(const kv::CommandSpec& spec, Args args) {
  if (transaction_.is_open() && !spec.is(kv::kImmediate)) return transaction_.queue(spec, args);
  if (spec.is(kv::kMeta)) return open_or_close_session(spec, args);
  if (!spec.is(kv::kLocal)) return add_data_command(spec, args);
  if (const auto* function = std::get_if<kv::SessionFunction>(&spec.execute)) return (this->**function)(args);
  if (spec.is(kv::kAwaitsReplicas)) return await_replicas(spec, args);
  batch_.answer_locally(spec, args);
}

// The number of databases may have been raised through another node, or just before a restart. A client whose SELECT is
// refused for that reason would write into the wrong database, so the map gets a moment to arrive.
void RespSession::wait_for_databases(const acl::Databases& named) {
  if (named.all()) return;
  const LocalNode& local = server_.local;
  const Instant deadline = client_.last_active + local.config.election_timeout;
  while ((named >> local.databases()).any() && local.env.clock.now() < deadline)
    local.map.wait_for_change(local.map.version(), deadline);
}

std::optional<std::string> RespSession::refuse_command(const kv::CommandSpec& spec, Args args) {
  if (!knows_users(server_.clients) && !server_.clients.must_authenticate(client_) &&
      needs_current_users(server_.local, spec) && !wait_for_users(server_.clients, client_) &&
      server_.local.identity.founded())
    return std::string(kUsersUnknown);
  if (auto refusal = refusal_for_user(server_.clients, client_, spec, args,
                                      transaction_.is_open() ? "multi" : "toplevel", transaction_.database()))
    return refusal;
  if (spec.traits.find_databases != nullptr) wait_for_databases(spec.traits.find_databases(args, client_.database));
  if (client_.is_on_sentinel_port)
    if (auto refusal = refusal_on_sentinel_port(spec)) return refusal;
  if (client_.only_listens() && !spec.is(kv::kForSubscribers))
    return fmt::format(
        "ERR Can't execute '{}': only (P|S)SUBSCRIBE / (P|S)UNSUBSCRIBE / PING / QUIT / RESET are allowed in this "
        "context",
        spec.name);
  if (auto refusal = refusal_for_import(server_.local.map.map(), client_, spec, args, numbering_.has_number()))
    return refusal;
  if (server_.local.map.map().rules().is_newest()) return std::nullopt;
  return refusal_for_version(server_.local, spec, args, client_.last_active + server_.local.config.request_timeout);
}

void RespSession::add_data_command(const kv::CommandSpec& spec, Args args) {
  if (!server_.local.ready) return batch_.answer_error(kStarting);
  uint8_t flags = 0;
  if (const auto refusal = refusal_for_room(server_.clients, spec, args, &flags)) return batch_.answer_error(*refusal);
  if (auto moved = redirect(server_, client_, spec, args)) return batch_.answer_error(*moved);
  if (const auto refusal = numbering_.refusal()) return batch_.answer_error(*refusal);
  // A session keeps one reply for each number, so a numbered command makes one attempt and does not wait.
  const bool may_block = spec.is(kv::kBlocking) && !numbering_.has_number() && BlockingCommand::parse(spec, args);
  if (may_block) {
    // By itself, a pop needs no log entry until there is an element.
    const bool has_neighbours = batch_.has_writes() || !input_.is_all_parsed();
    if (!has_neighbours || !output_.wants_next_reply() || !pops_.admit(spec, args)) return block(spec, args);
  }
  kv::CommandMeta meta = numbering_.take();
  meta.flags |= flags;
  batch_.add_for_shard(spec, args, meta).may_block = may_block;
}

void RespSession::open_or_close_session(const kv::CommandSpec& spec, Args args) {
  if (spec.is(kv::kNamesSession)) {
    const auto number = parse_integer(args[2]);
    if (number && !may_use_session(client_, SessionId(static_cast<uint64_t>(*number))))
      return batch_.answer_error(kForeignSession);
    return add_data_command(spec, args);
  }
  const uint64_t owner = kv::session_owner_for(client_.login.user->created);
  if (owner == 0) return add_data_command(spec, args);
  const replica::Request open(kv::open_command(owner));
  add_data_command(*open.spec, open.args());
  batch_.execute();  // an entry has only one session id for each owner
}

// The command is a batch by itself. Earlier replies are sent first, because the wait may be long.
void RespSession::block(const kv::CommandSpec& spec, Args args) {
  if (!execute_batch()) return;
  if (!output_.send(*scope_)) client_.killed = true;
  const Instant begun = server_.local.env.clock.now();
  ClientRequest request(client_, spec, args);
  request.keep_args();  // reading invalidates `args`
  const replica::ReplyMemory::Share copy = server_.clients.memory.replies.hold(request.encoded_bytes());
  request.meta.is_untouching = client_.is_untouching;
  if (client_.tracking != nullptr) request.meta.sequence = client_.tracking->writer;
  const auto refusal = [&] {
    if (auto denied = refusal_for_user(server_.clients, client_, spec, request.args())) return denied;
    return refusal_for_import(server_.local.map.map(), client_, spec, request.args());
  };
  Waiter waiter(server_.local, server_.router, server_.notify.waiters, client_, request,
                *BlockingCommand::parse(spec, request.args()), refusal, server_.notify.tracker);
  if (!waiter.run_at_once())
    watch_client_during([&] { waiter.run(); }, [&] { waiter.unblock(Waiter::Unblock::kTimeout); });
  batch_.measure_from(begun + waiter.waited());
  // A client that has only closed its sending side must not take this for a timeout.
  if (client_.killed && is_null_reply(request.text)) return;
  replica::Request& added = batch_.add(std::move(request));
  if (client_.tracking != nullptr && !is_null_reply(added.text))
    server_.notify.tracker.after_requests(client_, std::array{&added});
  batch_.execute();
}

void RespSession::await_replicas(const kv::CommandSpec& spec, Args args) {
  batch_.execute();
  if (!output_.send(*scope_)) client_.killed = true;
  ClientRequest request(client_, spec, args);
  request.keep_args();
  std::string reply;
  watch_client_during([&] { put_replica_count(server_, client_, request.args(), /*may_wait=*/true, reply); }, [] {});
  request.settle(replica::Outcome::kDone, reply);
  batch_.measure_from(server_.local.env.clock.now());
  batch_.add(std::move(request));
  batch_.execute();
}

void RespSession::watch_client_during(const std::function<void()>& wait, const std::function<void()>& left) {
  (void)fiber::with_scope(server_.local.env.scheduler, [&](fiber::Scope& scope) {
    scope.spawn_daemon("blocked client", [&] {
      input_.read_until_closed(transaction_.memory_bytes());
      client_.killed = true;
      left();
    });
    wait();
  });
}

void RespSession::client_reply(Args args) {
  if (equals_ignoring_case(args[2], "on")) {
    output_.turn_replies_on();
    return batch_.answer(put_ok);
  }
  if (equals_ignoring_case(args[2], "off"))
    output_.turn_replies_off();
  else if (equals_ignoring_case(args[2], "skip"))
    output_.skip_next_reply();
  else
    batch_.answer_error(kv::kSyntaxError);
}

void RespSession::publish(Args args) {
  const kv::CommandSpec& spec = *kv::store_commands().find(args[0]);
  // Only a shard can tell whether a numbered command is a retry.
  if (numbering_.has_number()) return add_data_command(spec, args);
  batch_.add_message(spec, args);
}

void RespSession::quit(Args /*args*/) {
  closing_ = true;
  batch_.answer(put_ok);
}

void RespSession::reset(Args /*args*/) {
  if (client_.is_subscribed() || client_.is_monitor || client_.tracking != nullptr)
    batch_.execute();  // no message may follow the reply
  server_.notify.tracker.turn_off(client_);
  client_.is_monitor = false;
  client_.subscriber->remove_all();
  client_.database = 0;
  client_.joined_import = 0;
  transaction_.clear();
  numbering_.unbind();
  client_.name.clear();
  batch_.answer([](std::string& out) { protocol::put_simple(out, "RESET"); });
  client_.protocol = 2;
  client_.redirected = client_.readonly = client_.is_untouching = client_.is_evicted_last = false;
  client_.gives_up_order = false;
  reset_login(server_.clients, client_);
  output_.turn_replies_on();
}

std::span<const kv::CommandSpec> RespSession::commands() {
  using namespace kv;  // the flags
  // clang-format off
  static constexpr CommandSpec kRows[] = {
    {"client|reply", 3, kAnywhere | kNoScript, 0, 0, 0, "connection", "3.2.0", "Turns replies on or off", &RespSession::client_reply},
    {"discard", 1, kAnywhere | kNoScript | kFast | kImmediate, 0, 0, 0, "transactions", "2.0.0", "Drops the queued commands", &RespSession::to_transaction<&Transaction::discard>},
    {"exec", 1, kAnywhere | kNoScript | kImmediate | kUsesShards, 0, 0, 0, "transactions", "1.2.0", "Executes the queued commands", &RespSession::to_transaction<&Transaction::exec>, {.transaction = TransactionEffect::kExecutes}},
    {"multi", 1, kAnywhere | kNoScript | kFast | kImmediate, 0, 0, 0, "transactions", "1.2.0", "Begins to queue commands for EXEC", &RespSession::to_transaction<&Transaction::multi>},
    {"publish", 3, kAnywhere | kFast, 0, 0, 0, "pubsub", "2.0.0", "Sends a message to a channel's subscribers on all nodes", &RespSession::publish, {.channels = ChannelUse::kPublishes}},
    {"quit", -1, kAnywhere | kNoScript | kFast | kNoAuth | kImmediate | kForSubscribers, 0, 0, 0, "connection", "1.0.0", "Closes the connection", &RespSession::quit},
    {"reset", 1, kAnywhere | kNoScript | kFast | kNoAuth | kImmediate | kForSubscribers, 0, 0, 0, "connection", "6.2.0", "Resets the state of the connection", &RespSession::reset},
    {"session|resume", 3, kAnywhere | kNoMulti, 0, 0, 0, "mneme", "0.1.0", "Binds the connection to a session", &RespSession::to_numbering<&SessionNumbering::resume>, {.subject = acl::categories({"connection"})}},
    {"session|seq", -3, kAnywhere | kNoMulti, 0, 0, 0, "mneme", "0.1.0", "Numbers the next command of the session", &RespSession::to_numbering<&SessionNumbering::set_next>, {.subject = acl::categories({"connection"})}},
    {"spublish", 3, kAnywhere | kFast, 1, 1, 1, "pubsub", "7.0.0", "Sends a message to a shard channel's subscribers on all nodes", &RespSession::publish, {.channels = ChannelUse::kPublishesSharded}},
    {"unwatch", 1, kAnywhere | kNoScript | kFast, 0, 0, 0, "transactions", "2.2.0", "Forgets the watched keys", &RespSession::to_transaction<&Transaction::unwatch>, {.transaction = TransactionEffect::kDropsGuards}},
    {"watch", -2, kLocal | kNoScript | kFast | kImmediate | kUsesShards, 1, -1, 1, "transactions", "2.2.0", "Makes the next EXEC fail if one of the keys changes", &RespSession::to_transaction<&Transaction::watch>, {.needs = acl::kShowsNoValue, .transaction = TransactionEffect::kAddsGuards}},
  };
  // clang-format on
  return kRows;
}

}  // namespace mneme::node
