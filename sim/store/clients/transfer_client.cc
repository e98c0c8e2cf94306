#include "sim/store/clients/transfer_client.h"

#include <fmt/format.h>

#include <charconv>

#include "core/fiber/scope.h"
#include "core/protocol/request.h"
#include "sim/store/clients/resp_connection.h"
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
  return client::with_client(env, library_options(false), [&](client::Client& client) {
    for_each_operation(env, [&](const PlannedOp& op) {
      log_.begin(op.nth);
      if (op.kind == OpKind::kGet)
        check_total(client, op.key % kBanks);
      else
        transfer(env, op);
    });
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
  const auto node = static_cast<uint32_t>(
      1 + Fate::scale(own_.world.choose(Choice::kClient, own_.number, op.nth, 2), own_.nodes.size()));
  // The outcome does not matter: the total stays the same.
  auto connection = RespConnection::open(env, own_.nodes.address(node), own_.timeout);
  if (!connection || !connection->send(bytes)) return;
  for (size_t left = std::size(commands); left > 0 && connection->receive();) --left;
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
  own_.found({"conservation", fmt::format("client c{} read the accounts of bank {}, whose total must be 0: {}",
                                          own_.number, bank, found)});
}

}  // namespace mneme::sim
