#include "core/service/frontend/transaction.h"

#include <fmt/format.h>

#include <algorithm>

#include "core/kv/commands/databases.h"
#include "core/kv/replies/errors.h"
#include "core/service/admin/access/logins.h"
#include "core/service/admin/commands.h"
#include "core/service/clients/write_admission.h"
#include "core/service/elements.h"

namespace mneme::node {

using kv::Args;
using protocol::put_ok;

namespace {

std::string transaction_too_large(const Clients& clients) {
  const RequestBounds bounds = request_bounds(clients.local);
  return fmt::format("ERR transaction exceeds maximum allowed size of {} commands or {} bytes; send it in parts",
                     bounds.transaction_commands, bounds.transaction_bytes);
}

std::string because_of(std::string_view why) {
  return fmt::format("EXECABORT Transaction discarded because of: {}", why);
}

}  // namespace

// Many short words take more memory than their bytes. That overhead counts only up to three quarters of the bound, so a
// transaction within the limits does not lose its connection because of it.
size_t Transaction::memory_bytes() const {
  const size_t plain = bytes_ + requests_.size() * sizeof(ClientRequest);
  return std::max(plain, std::min(plain + overhead_bytes_, clients_.memory.buffers.bound() / 4 * 3));
}

ClientRequest* Transaction::add(const kv::CommandSpec& spec, Args args) {
  const RequestBounds bounds = request_bounds(clients_.local);
  const size_t grown = bytes_ + kv::BatchBuilder::encoded_size(args);
  if (requests_.size() >= bounds.transaction_commands || grown > bounds.transaction_bytes) return nullptr;
  bytes_ = grown;
  ClientRequest& request = requests_.emplace_back(spec, args, kv::CommandMeta{.database = database()});
  request.keep_args();
  if (args.size() > request.words.static_capacity) overhead_bytes_ += args.size_bytes();
  return &request;
}

// An aborted transaction keeps no commands, so the client can send any number of them before it reads the error.
void Transaction::abort() {
  if (!is_open()) return;
  state_ = State::kAborted;
  reuse(requests_, kKeptRequests);
  bytes_ = overhead_bytes_ = 0;
  watched_.clear();
}

void Transaction::clear() {
  state_ = State::kNone;
  reuse(requests_, kKeptRequests);
  bytes_ = overhead_bytes_ = 0;
  watched_.clear();
  lacks_guard_ = false;
}

// For a command that no transaction may have.
void Transaction::refuse_inside(std::string_view name) {
  abort();
  batch_.answer_error(fmt::format("ERR Command '{}' not allowed inside a transaction", name));
}

bool Transaction::is_held_by(const ClientPause& pause) const {
  return std::ranges::any_of(
      requests_, [&](const ClientRequest& one) { return !is_guard(one) && pause.holds(*one.spec, one.args()); });
}

void Transaction::watch(Args args) {
  if (is_open()) return refuse_inside("watch");
  batch_.execute();  // The connection's earlier writes must not count as changes.
  const std::optional<std::string> error = add_guards(args.subspan(1));
  if (!error) return batch_.answer(put_ok);
  lacks_guard_ = true;  // the client may have sent EXEC already
  batch_.answer_error(*error);
}

// Each key needs a request of its own, so a long list is read in parts.
std::optional<std::string> Transaction::add_guards(Args keys) {
  if (!clients_.local.ready) return std::string(kStarting);
  size_t bytes = 0;
  for (const std::string_view key : keys)
    bytes += kv::BatchBuilder::encoded_size(std::array<std::string_view, 2>{"mneme.watch", key});
  if (bytes > request_bounds(clients_.local).transaction_bytes) return transaction_too_large(clients_);
  for (size_t at = 0; at < keys.size(); at += limits::kMaxBatchCommands)
    if (auto error = add_guards_at_once(keys.subspan(at, std::min(limits::kMaxBatchCommands, keys.size() - at))))
      return error;
  return std::nullopt;
}

std::optional<std::string> Transaction::add_guards_at_once(Args keys) {
  const kv::CommandSpec& watch = *kv::store_commands().find("mneme.watch");
  std::vector<replica::Request> reads;
  reads.reserve(keys.size());
  for (const std::string_view key : keys) reads.emplace_back(watch, std::array{watch.name, key});
  router_.read(reads, client_.database);
  const kv::CommandSpec& guard = *kv::store_commands().find("mneme.unchanged");
  for (const replica::Request& read : reads) {
    std::string_view reply = read.text;
    const auto token = take_element(reply).value_or(Element{}).text;
    if (!read.succeeded() || !token) return std::string(kv::kNotServed);
    std::pair key(client_.database, std::string(read.words[1]));
    if (watched_.contains(key)) continue;
    if (!add(guard, std::array{guard.name, read.words[1], *token})) return transaction_too_large(clients_);
    overhead_bytes_ += 2 * sizeof(key) + key.second.size();
    watched_.insert(std::move(key));
  }
  return std::nullopt;
}

void Transaction::unwatch(Args /*args*/) {
  clear();
  batch_.answer(put_ok);
}

void Transaction::multi(Args /*args*/) {
  if (is_open()) return refuse_inside("multi");
  state_ = State::kQueueing;
  database_ = client_.database;
  batch_.answer(put_ok);
}

void Transaction::discard(Args /*args*/) {
  if (!is_open()) return batch_.answer_error("ERR DISCARD without MULTI");
  clear();
  batch_.answer(put_ok);
}

void Transaction::queue(const kv::CommandSpec& spec, Args args) {
  auto refuse = [&](std::string_view why) {
    abort();
    batch_.answer_error(why);
  };
  if (std::holds_alternative<kv::SessionFunction>(spec.execute)) {
    if (spec.publishes()) return queue(*kv::store_commands().find(spec.name), args);
    if (spec.traits.transaction != kv::TransactionEffect::kDropsGuards) return refuse_inside(spec.name);
  }
  if (spec.is(kv::kNoMulti)) return refuse_inside(spec.name);
  if (uint8_t flags = 0; const auto refusal = refusal_for_room(clients_, spec, args, &flags)) return refuse(*refusal);
  if (!spec.is(kv::kLocal) && spec.is(kv::kMeta)) return refuse(kv::kNotInTransaction);
  if (state_ == State::kQueueing) {
    ClientRequest* request = add(spec, args);
    if (request == nullptr) return refuse(transaction_too_large(clients_));
    request->set_origin(client_);
  }
  if (std::string ignored; spec.traits.transaction == kv::TransactionEffect::kSelectsDatabase)
    database_ = kv::parse_database(args[1], ignored, clients_.local.databases()).value_or(database_);
  batch_.end_command();  // the command counts when EXEC executes it
  batch_.answer([](std::string& out) { protocol::put_simple(out, "QUEUED"); });
}

// Also checks the queued commands again: memory may have run out, or the user may have lost permissions.
// Gives scripts the current permissions.
std::optional<std::string> Transaction::refuse_exec() {
  if (state_ == State::kAborted) return "EXECABORT Transaction discarded because of previous errors.";
  if (!clients_.local.ready) return std::string(kStarting);
  if (const auto refusal = numbering_.refusal()) return std::string(*refusal);
  for (ClientRequest& request : requests_) {
    if (!is_guard(request))
      if (const auto refusal =
              refusal_for_user(clients_, client_, *request.spec, request.args(), "multi", request.meta.database))
        return because_of(*refusal);
    bytes_ += request.restrict_to(client_.login.user);
    if (bytes_ > request_bounds(clients_.local).transaction_bytes) return because_of(transaction_too_large(clients_));
    if (!is_for_shard(request)) continue;
    if (const auto refusal = refusal_for_room(clients_, *request.spec, request.args(), &request.meta.flags))
      return because_of(*refusal);
  }
  return std::nullopt;
}

void Transaction::answer_refusal(const kv::CommandSpec& spec, std::string_view why) {
  if (spec.traits.transaction == kv::TransactionEffect::kExecutes && is_open()) {
    clear();
    // Clients retry after LOADING, so that error is passed on unchanged.
    return batch_.answer_error(why.starts_with("LOADING ") ? std::string(why) : because_of(why));
  }
  abort();
  if (spec.traits.transaction == kv::TransactionEffect::kAddsGuards) lacks_guard_ = true;
  batch_.answer_error(why);
}

void Transaction::answer_malformed(std::string_view name, std::string_view reply) {
  const kv::CommandSpec* spec = node::commands().find(name);
  if (spec == nullptr || spec->traits.transaction != kv::TransactionEffect::kExecutes) {
    abort();
    return batch_.answer([&](std::string& out) { out += reply; });
  }
  clear();  // a malformed EXEC ends the transaction, as in Redis
  constexpr std::string_view kPrefix = "-ERR ";
  batch_.answer([&](std::string& out) { (out += '-') += because_of(reply.substr(kPrefix.size())); });
}

void Transaction::exec(Args /*args*/) {
  if (!is_open()) return batch_.answer_error("ERR EXEC without MULTI");
  if (const auto refusal = refuse_exec())
    batch_.answer_error(*refusal);
  else if (lacks_guard_)
    batch_.answer(protocol::put_null_array);
  else
    submit();
  clear();
}

void Transaction::submit() {
  const bool has_local_commands = !std::ranges::all_of(requests_, is_for_shard);
  batch_.add_transaction(requests_, bytes_, numbering_.take());
  if (has_local_commands) batch_.execute();  // The next command may depend on a local one, such as SELECT.
}

}  // namespace mneme::node
