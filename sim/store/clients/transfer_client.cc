#include "sim/store/clients/transfer_client.h"

#include <fmt/format.h>

#include <charconv>

#include "core/fiber/scope.h"
#include "core/protocol/request.h"
#include "sim/world/machine.h"
#include "sim/world/world.h"

namespace mneme::sim {

namespace {

constexpr uint32_t kBanks = 4;
constexpr uint32_t kAccounts = 3;  // of each bank

// The accounts of banks 0 and 2 share a hash tag, and so a slot; those of banks 1 and 3 do not.
std::string account(uint32_t bank, uint32_t nth) {
  return bank % 2 == 0 ? fmt::format("{{bank{}}}{}", bank, nth % kAccounts)
                       : fmt::format("bank{}.{}", bank, nth % kAccounts);
}

// Sends the commands on a new connection, and waits for all replies.
Result<void> exchange(Env& env, const env::Address& node, std::string_view bytes, size_t commands) {
  auto stream = TRY(env.network.connect(node));
  TRY(stream->write(as_bytes(bytes)));
  protocol::ReplyParser parser;
  std::string buffer;
  while (commands > 0) {
    auto step = parser.next(buffer);
    if (step.progress == protocol::Progress::kError) return std::unexpected(std::move(step.error));
    if (step.progress == protocol::Progress::kDone) {
      buffer.erase(0, step.length);
      --commands;
      continue;
    }
    uint8_t chunk[1024];
    const size_t got = TRY(stream->read(chunk));
    if (got == 0) return fail(ErrorCode::kClosed, "the node closed the connection");
    buffer.append(reinterpret_cast<char*>(chunk), got);
  }
  return {};
}

}  // namespace

Result<int64_t> total_of(const protocol::Reply& reply) {
  int64_t total = 0;
  for (const protocol::Reply& account : reply.elements) {
    if (account.kind == protocol::Reply::Kind::kNull) continue;
    int64_t amount = 0;
    const char* end = account.text.data() + account.text.size();
    if (std::from_chars(account.text.data(), end, amount) != std::from_chars_result{end, std::errc()})
      return fail(ErrorCode::kInvalid, fmt::format("an account has the value '{}'", account.text));
    total += amount;
  }
  if (reply.elements.size() != kAccounts)
    return fail(ErrorCode::kInvalid,
                fmt::format("MGET of {} accounts returned {} values", kAccounts, reply.elements.size()));
  return total;
}

Result<void> KvTransferClient::run(Env& env) {
  client::Options options{.seeds = nodes_(),
                          .timeout = timeout_ * plan_.timeout_factor,
                          .connect_timeout = timeout_,
                          .silence = timeout_,
                          .max_requests = plan_.max_requests};
  return client::with_client(env, std::move(options), [&](client::Client& client) {
    for (;;) {
      next_operation_ = plan_.skip_overdue(next_operation_, world_.now());
      if (next_operation_ == plan_.operations.size()) break;
      const PlannedOp& op = plan_.operations[next_operation_++];
      env.clock.sleep_for(env.scheduler, Duration(op.at - world_.now()));
      log_.begin(op.nth);
      if (op.kind == OpKind::kGet)
        check_total(client, op.key % kBanks);
      else
        transfer(env, op);
    }
    log_.begin(env::TraceEvent::kUnplanned);
    for (uint32_t bank = 0; bank < kBanks; ++bank) check_total(client, bank);
    finally_checked_ = true;
  });
}

void KvTransferClient::transfer(Env& env, const PlannedOp& op) {
  const uint32_t bank = op.key % kBanks;
  const int64_t amount = 1 + op.nth % 9;
  const std::vector<std::string> commands[] = {
      {"MULTI"},
      {"INCRBY", account(bank, op.nth), std::to_string(-amount)},
      {"INCRBY", account(bank, op.nth + 1 + op.nth / kAccounts % 2), std::to_string(amount)},
      {"EXEC"}};
  std::string bytes;
  for (const std::vector<std::string>& command : commands) {
    protocol::put_command(bytes, std::vector<std::string_view>(command.begin(), command.end()));
    log_.calls(command);
  }
  const std::vector<env::Address> nodes = nodes_();
  const env::Address& node = nodes[Fate::scale(world_.choose(Choice::kClient, number_, op.nth, 2), nodes.size())];
  // The outcome does not matter: the total stays the same.
  (void)fiber::with_deadline(env.scheduler, env.clock.timers(), env.clock.now() + timeout_,
                             [&] { return exchange(env, node, bytes, std::size(commands)); });
}

void KvTransferClient::check_total(client::Client& client, uint32_t bank) {
  std::vector<std::string> words{"MGET"};
  for (uint32_t nth = 0; nth < kAccounts; ++nth) words.push_back(account(bank, nth));
  const client::Answer answer = log_.call(client, words);
  if (answer.outcome != client::Outcome::kDone) return;
  auto reply = answer.reply();
  auto total = reply ? total_of(*reply) : Result<int64_t>(std::unexpected(reply.error()));
  if (total && *total == 0) return;
  const std::string found = total ? fmt::format("their total is {}", *total) : total.error().message;
  report_violation_(
      fmt::format("client c{} read the accounts of bank {}, whose total must be 0: {}", number_, bank, found));
}

}  // namespace mneme::sim
