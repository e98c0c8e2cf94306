#include "core/service/frontend/client_batch.h"

#include <fmt/format.h>

#include <algorithm>
#include <map>
#include <ranges>

#include "core/base/check.h"
#include "core/kv/replies/errors.h"
#include "core/kv/transactions/messages.h"
#include "core/protocol/reply.h"
#include "core/service/admin/access/logins.h"
#include "core/service/admin/commands.h"
#include "core/service/admin/observe/batch_meter.h"
#include "core/service/frontend/commands/replica_count.h"
#include "core/service/frontend/key_uses.h"
#include "core/service/frontend/reply_size.h"
#include "core/service/monitoring/flush_log.h"
#include "core/service/routing/scatter.h"

namespace mneme::node {

using kv::Args;
using protocol::put_error;
using protocol::put_ok;
using replica::Outcome;

namespace {

static_assert(limits::kFullBatchBytes + limits::kMaxCommandBytes + limits::kMaxCommandArgs * 4 + limits::kMaxUserBytes +
                  2 * Tuning().audience_bytes + 4096 <=
              limits::kMaxEntryBytes);
static_assert(limits::kMaxLargeCommandBytes + (limits::kMaxLargeCommandBytes - limits::kMaxCommandBytes) / 2 +
                  limits::kMiB <=
              limits::kMaxBatchBytes);

bool is_executed_transaction(const ClientRequest& request) {
  return request.transaction && request.text.starts_with('*') && !is_null_reply(request.text);
}

// The reply to a request, as the client gets it: an error if it was not executed, or if that is unknown.
std::string_view reply_to(ClientRequest& request, Stats& stats) {
  if (request.outcome == Outcome::kNotDone) {
    request.settle(Outcome::kDone, {});
    put_error(request.text, "CLUSTERDOWN Hash slot not served");
  } else if (request.outcome == Outcome::kUnknown) {
    ++stats.unknown_outcomes;
    const std::string why = std::exchange(request.text, {});
    put_error(request.text, fmt::format("UNCERTAIN {}; it may or may not have been executed", why));
  }
  return request.text;
}

// Sends the messages of the executed batch, in the order of their commands, and completes the replies of PUBLISH.
void publish_batch(std::span<ClientRequest> requests, PubSub& pubsub) {
  PubSub::Outgoing outgoing;
  const auto needs_safety = [](const ClientRequest& request) {
    return request.outcome == Outcome::kDone && !request.published.empty() && !request.receipt;
  };
  for (const ClientRequest& request : requests) {
    if (request.outcome != Outcome::kDone) continue;
    for (const kv::Publication& message : request.published) outgoing.messages.push_back(&message);
    if (request.receipt) outgoing.receipts.push_back(request.receipt);
    outgoing.must_be_safe |= needs_safety(request);
  }
  const auto& messages = outgoing.messages;
  if (messages.empty() && outgoing.receipts.empty()) return;
  const auto [counts, is_safe] = pubsub.publish(outgoing);
  if (!is_safe)
    for (ClientRequest& request : requests)
      if (needs_safety(request)) request.settle(Outcome::kUnknown, "fewer than half of the nodes have the message");
  // Count by channel, because a transaction's messages do not say which of its commands has published them.
  std::map<std::pair<std::string_view, bool>, uint64_t> receivers;
  for (size_t i = 0; i < messages.size(); ++i) receivers[{messages[i]->channel, messages[i]->is_sharded}] = counts[i];
  for (ClientRequest& request : requests) {
    if (request.spec == nullptr || !request.spec->publishes() || request.text != ":0\r\n") continue;
    request.text.clear();
    protocol::put_integer(request.text,
                          static_cast<int64_t>(receivers[{request.words[1], request.spec->publishes_sharded()}]));
  }
}

void append_replies(std::span<ClientRequest> requests, ClientOutput& output) {
  const auto append = [&](ClientRequest& request, int version) {
    output.take(request.text, version);
    if (request.text.size() > replica::ReplyMemory::kShortBytes) reuse(request.text, 0);
  };
  for (size_t i = 0; i < requests.size(); ++i) {
    ClientRequest& request = requests[i];
    const std::span queued = requests.subspan(i + 1, request.transaction.value_or(0));
    i += queued.size();
    if (request.silent) continue;
    const bool has_elements = is_executed_transaction(request);
    append(request, request.protocol);
    for (ClientRequest& element : queued)
      if (has_elements && !element.spec->is(kv::kInternal)) append(element, request.protocol);
  }
}

// Estimates the memory that a long batch takes on its way, beside the client's buffer and the log's entries: copies of
// its messages, its lists of words here and in the state machine, and the log's frame. With several shards, it also
// counts each shard's sub-batch and the coordinator's list of keys.
size_t bytes_on_the_way(const std::vector<ClientRequest>& requests, size_t shards) {
  size_t bytes = requests.capacity() * sizeof(ClientRequest);
  for (const ClientRequest& request : requests) {
    if (!request.published.empty()) bytes += 2 * request.encoded_bytes();
    if (request.outcome != Outcome::kPending) continue;
    bytes += 2 * request.args().size_bytes();
    if (!request.spec->is(kv::kRead)) bytes += request.encoded_bytes();
    if (shards <= 1) continue;
    bytes += request.encoded_bytes() * (is_for_all_shards(*request.spec) ? shards : 1);
    kv::for_each_key(*request.spec, request.args(),
                     [&](std::string_view key) { bytes += sizeof(kv::WantedPart) + key.size(); });
  }
  return bytes;
}

}  // namespace

void ClientBatch::answer_error(std::string_view text) {
  answer([&](std::string& out) { put_error(out, text); });
}

void ClientBatch::answer_locally(const kv::CommandSpec& spec, Args args) {
  if (spec.is(kv::kAfterEarlier)) execute();
  let_others_run(spec);
  answer([&](std::string& out) {
    execute_local(server_, client_, spec, args, out);
    bound_local_reply(server_, spec, reply_bytes_, out);
  });
  if (spec.is(kv::kLongReply)) execute();  // ends the batch, so a pipeline cannot gather many such replies
}

// A pipeline or transaction of thousands of commands such as INFO would otherwise delay heartbeats.
void ClientBatch::let_others_run(const kv::CommandSpec& spec) {
  constexpr size_t kSlowCommandsAtOnce = 4;
  if (!spec.is(kv::kFast) && ++slow_commands_ > kSlowCommandsAtOnce) server_.local.env.scheduler.yield();
}

ClientRequest& ClientBatch::add(ClientRequest&& request) { return enlist(requests_.emplace_back(std::move(request))); }

ClientRequest& ClientBatch::enlist(ClientRequest& request) {
  request.protocol = client_.protocol;
  request.silent = !output_.expect_reply() && !request.text.starts_with('>');  // Pushes are always sent.
  request.command = std::exchange(command_, nullptr);
  if (request.command != nullptr && request.spec == nullptr) {  // SLOWLOG may need the words
    request.words.assign(command_args_.begin(), command_args_.end());
    if (!input_.holds(command_args_)) request.keep_args();
  }
  return request;
}

void ClientBatch::stamp(kv::CommandMeta& meta) const {
  meta.is_untouching = client_.is_untouching;
  meta.more_databases = static_cast<uint8_t>(server_.local.databases() - limits::kDatabases);
}

ClientRequest& ClientBatch::add_command(const kv::CommandSpec& spec, Args args, const kv::CommandMeta& meta) {
  bytes_ += kv::BatchBuilder::encoded_size(args);
  ClientRequest& request = requests_.emplace_back(client_, spec, args, meta);
  stamp(request.meta);
  if (!input_.holds(args)) request.keep_args();
  return enlist(request);
}

ClientRequest& ClientBatch::add_for_shard(const kv::CommandSpec& spec, Args args, const kv::CommandMeta& meta) {
  const bool is_alone = bytes_ == 0 && input_.is_all_parsed();  // Most batches have one command.
  if (!is_alone) reply_bytes_ += expected_reply_bytes(server_.local, spec, args, client_.database);
  ClientRequest& request = add_command(spec, args, meta);
  bytes_ += request.restrict_to(client_.login.user);
  if (client_.tracking != nullptr) track(request);
  return request;
}

bool ClientBatch::has_writes() const {
  const auto writes = [](const ClientRequest& one) {
    return one.outcome == Outcome::kPending && !one.spec->is(kv::kRead);
  };
  return std::ranges::any_of(requests_ | std::views::reverse, writes);
}

void ClientBatch::track(ClientRequest& request) {
  if (!request.meta.session) request.meta.sequence = client_.tracking->writer;
  server_.notify.tracker.before_request(client_, request);
}

void ClientBatch::add_message(const kv::CommandSpec& spec, Args args) {
  ClientRequest& request = add_command(spec, args, {});
  request.settle(Outcome::kDone, ":0\r\n");
  request.published.push_back({std::string(args[1]), std::string(args[2]), spec.publishes_sharded()});
}

void ClientBatch::add_transaction(std::span<ClientRequest> requests, size_t bytes, kv::CommandMeta meta) {
  ClientRequest exec;
  exec.outcome = Outcome::kDone;
  exec.transaction = requests.size();
  add(std::move(exec));
  if (requests.size() > 2 * requests_.capacity()) requests_.reserve(requests_.size() + requests.size() + kKeptRequests);
  meta.flags = kv::kInTransaction | kv::kFirstOfTransaction;
  stamp(meta);
  std::optional<size_t> last;
  for (ClientRequest& queued : requests) {
    ClientRequest& request = requests_.emplace_back(std::move(queued));
    if (!is_for_shard(request)) {
      request.outcome = Outcome::kDone;
      continue;
    }
    meta.database = request.meta.database;
    meta.permissions = request.meta.permissions;
    const uint8_t own_flags = request.meta.flags;
    request.meta = meta;
    request.meta.flags |= own_flags;
    if (client_.tracking != nullptr) track(request);
    meta.flags = kv::kInTransaction;
    last = requests_.size() - 1;
  }
  if (last) requests_[*last].meta.flags |= kv::kLastOfTransaction;
  bytes_ += bytes;
}

void ClientBatch::add_last(ClientRequest&& request, std::function<void(ClientRequest&)> take) {
  add(std::move(request)).set_origin(client_);
  take_last_ = std::move(take);
}

// Removes the first pop that must wait and all later requests. Returns the pop's number, or 0 if there is none. A pop
// that no leader has served in time goes on waiting, too.
uint64_t ClientBatch::drop_from_blocked_pop(std::vector<replica::Request*>& pending) {
  const auto is_unanswered = [](const replica::Request* one) {
    return one->must_block() || (one->may_block && one->outcome == Outcome::kNotDone);
  };
  const auto pop = std::ranges::find_if(pending, is_unanswered);
  if (pop == pending.end()) return 0;
  CHECK(std::all_of(pop + 1, pending.end(), [](const auto* one) { return one->outcome == Outcome::kNotDone; }));
  const uint64_t number = (*pop)->number;
  requests_.erase(requests_.begin() + (static_cast<ClientRequest*>(*pop) - requests_.data()), requests_.end());
  pending.erase(pop, pending.end());
  return number;
}

uint64_t ClientBatch::execute() {
  if (requests_.empty()) {
    output_.end_replies();
    return 0;
  }
  if (requests_.size() > limits::kMaxCommandArgs) server_.local.env.scheduler.yield();  // EXEC has taken long
  replica::MemoryAccount::Reservation copies(server_.local.storage.account, replica::Consumer::kRequests);
  if (bytes_ > server_.local.env.tuning.long_request_bytes)
    copies.resize(bytes_on_the_way(requests_, server_.local.map.map().data_shards()));
  std::vector<replica::Request*> pending;
  for (ClientRequest& request : requests_)
    if (request.outcome == Outcome::kPending) pending.push_back(&request);
  const std::string audience = server_.notify.channels.survey.before(pending);
  for (replica::Request* request : pending)
    if (request->spec->is(kv::kScript)) request->audience = audience;
  server_.notify.waiters.let_grants_finish(pending);
  if (replica::writes(pending)) server_.local.peers.liveness.loads.note_write(client_.redirected);
  server_.local.storage.cache->access_times.set_time(
      server_.local.env.clock.now());  // this node may coordinate a transaction
  const KeyUses uses(server_, pending);
  if (!pending.empty())
    server_.router.execute(pending, {.reads = client_.readonly ? Router::Reads::kHere : Router::Reads::kJoined,
                                     .keeps_order = !client_.gives_up_order,
                                     .ask_node = [this](Args args, std::string& out) { answer_script(args, out); },
                                     .client = client_.stream});
  uses.complete_replies();
  const uint64_t unanswered = drop_from_blocked_pop(pending);
  if (take_last_) std::exchange(take_last_, nullptr)(requests_.back());
  for (const replica::Request* request : pending) {
    if (!request->meta.permissions.empty()) note_script_reply(server_.clients, client_, *request);
    client_.written_slots |= written_slots_of(*request);
  }
  if (client_.tracking != nullptr) server_.notify.tracker.after_requests(client_, pending);
  server_.notify.channels.survey.after(pending);
  publish_batch(requests_, server_.notify.channels.pubsub);
  complete_replies();
  measure();
  append_replies(requests_, output_);
  output_.end_replies();
  reuse(requests_, kKeptRequests);
  bytes_ = 0;
  reply_bytes_ = 0;
  return unanswered;
}

void ClientBatch::complete_replies() {
  for (size_t i = 0; i < requests_.size(); ++i) {
    ClientRequest& request = requests_[i];
    if (request.spec) {
      // The shard reports a full disk for any script that may not add data. Here the real reason may be max-data.
      if (request.refusal.is(kv::Refusal::kDiskFull) && server_.clients.data_bound.is_exceeded())
        request.text = fmt::format("-{}\r\n", kAboveMaxData);
      if (std::string_view reply = reply_to(request, server_.clients.stats); reply[0] == '-') count_error(reply);
    } else if (request.transaction) {
      request.text = finish_transaction(std::span(requests_).subspan(i + 1, *request.transaction));
      if (request.text[0] == '-') count_error(request.text);
      i += *request.transaction;
    }
  }
}

// Returns the reply to EXEC, without the elements if it is an array. A transaction has one outcome, so it has a single
// error if it was refused as a whole. Its local commands are executed here, because they must have no effect unless the
// shard has executed the others.
std::string ClientBatch::finish_transaction(std::span<ClientRequest> requests) {
  if (const auto first = std::ranges::find_if(requests, is_for_shard); first != requests.end()) {
    if (first->outcome != Outcome::kDone) return std::string(reply_to(*first, server_.clients.stats));
    const bool refused =
        std::ranges::all_of(requests, [](const ClientRequest& r) { return !is_for_shard(r) || r.refusal; });
    if (refused || (is_guard(*first) && is_null_reply(first->text))) return first->text;
  }
  const std::span commands(std::ranges::find_if_not(requests, is_guard), requests.end());
  execute_queued_here(commands);
  std::string header;
  protocol::put_array(header, commands.size());
  return header;
}

// Executes the local commands among those of a transaction.
void ClientBatch::execute_queued_here(std::span<ClientRequest> commands) {
  // The errors of commands whose reply was too long. These commands only describe the node, so they are not executed
  // again.
  std::map<std::string_view, std::string> errors;
  size_t bytes = 0;
  for (ClientRequest& request : commands) {
    const kv::CommandSpec& spec = *request.spec;
    if (is_for_shard(request)) continue;
    if (spec.traits.transaction == kv::TransactionEffect::kDropsGuards) {
      put_ok(request.text);
    } else if (const auto error = errors.find(spec.name); error != errors.end()) {
      request.text = error->second;
    } else {
      let_others_run(spec);
      execute_local(server_, client_, spec, request.args(), request.text);
      if (!bound_local_reply(server_, spec, bytes, request.text)) errors[spec.name] = request.text;
      bytes += request.text.size();
      request.held = server_.clients.memory.replies.hold(request.text.size());
    }
  }
}

// Executes a local command for a script. Works on a copy of the client, so a script cannot change the connection.
void ClientBatch::answer_script(Args args, std::string& out) {
  std::string ignored;
  const kv::CommandSpec* spec = commands().check(args, ignored);
  if (spec == nullptr)
    return put_error(out, commands().flaw_of(args) == kv::CommandFlaw::kWrongArity ? kv::kWrongArityFromScript
                                                                                   : kv::kUnknownFromScript);
  if (spec->is(kv::kNoScript) || !std::holds_alternative<kv::LocalFunction>(spec->execute))
    return put_error(out, kv::kNotFromScript);
  Client caller = client_;
  execute_local(server_, caller, *spec, args, out);
}

void ClientBatch::count_error(std::string_view reply) {
  std::string_view prefix = reply.substr(1, reply.find_first_of(" \r") - 1);
  if (prefix == "CROSSSLOT") explain_cross_slot(server_.clients, client_);
  ++server_.clients.stats.error_replies;
  auto& errors = server_.clients.stats.errors;
  if (auto known = errors.find(prefix); known != errors.end())
    ++known->second;
  else if (errors.size() < Stats::kMaxErrorPrefixes)
    errors.emplace(prefix, 1);
}

void ClientBatch::measure() {
  const Instant now = server_.local.env.clock.now();
  BatchMeter meter(server_.monitoring.latency, server_.clients.stats.by_command, client_,
                   now - std::exchange(begun_, now), bytes_);
  const std::shared_ptr<TrafficSample> traffic = server_.monitoring.monitors.sample.lock();
  const auto note = [&](const kv::CommandSpec& spec, const ClientRequest& request) {
    meter.add(spec, request);
    if (traffic && request.spec == &spec && !spec.is(kv::kScript)) traffic->add(spec, request.args());
    if (replaces_databases(spec)) log_flush(server_.local.env, client_, spec, request);
  };
  for (const ClientRequest& request : requests_) {
    if (is_executed_transaction(request))
      for (const ClientRequest& queued : std::span(&request + 1, *request.transaction))
        if (!queued.spec->is(kv::kInternal)) note(*queued.spec, queued);
    if (request.command != nullptr) note(*request.command, request);
    if (traffic) traffic->end_unit();
  }
  meter.finish();
}

void explain_cross_slot(Clients& clients, const Client& client) {
  constexpr Duration kInterval = 1min;
  const Instant now = clients.local.env.clock.now();
  if (clients.cross_slot_logged_at && now < *clients.cross_slot_logged_at + kInterval) return;
  clients.cross_slot_logged_at = now;
  env::log(clients.local.env.trace, env::Level::kWarn, "client",
           "answered CROSSSLOT to {}: a command about a whole slot cannot be used together with keys of other slots",
           env::to_string(client.stream->peer()));
}

}  // namespace mneme::node
