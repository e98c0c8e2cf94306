// A simulated client of the store that moves amounts between accounts and checks that their total stays 0.
//
// An account is a key with an integer, and a bank is a fixed set of accounts. A transfer moves an amount x between two
// accounts of a bank by one transaction, sent once on a connection of its own:
//
//   MULTI; INCRBY from -x; INCRBY to x; EXEC
//
// A transaction is executed as a whole or not at all, so the bank's total stays 0 in both cases, also if the outcome of
// a transfer is unknown. The client reads all accounts of a bank with one MGET through the client library, and reports
// any other total as a violation. This check needs neither a model of the store nor the history of other clients, so
// these operations are not recorded in the run's ClientHistory.
//
// The accounts of some banks share a hash tag, and so a slot. Those of other banks are in several slots. While the
// cluster has one data shard, their transfers and MGETs are atomic, too. After a split, MGET is not atomic any more,
// but their transfers are refused, so the total is still 0.

#include <charconv>

#include "sim/store/clients/client_process.h"

namespace mneme::sim {

namespace {

constexpr uint32_t kBanks = 4;
constexpr uint32_t kAccounts = 3;  // of each bank

// The accounts of banks 0 and 2 share a hash tag, and so a slot; those of banks 1 and 3 do not.
std::string account(uint32_t bank, uint32_t nth) {
  return bank % 2 == 0 ? fmt::format("{{bank{}}}{}", bank, nth % kAccounts)
                       : fmt::format("bank{}.{}", bank, nth % kAccounts);
}

class KvTransferClient final : public KvClientProcess {
 public:
  using KvClientProcess::KvClientProcess;

  Result<void> run(Env& env) override {
    return with_library(env, false, [&](client::Client& client) {
      for_each_operation(env, [&](const PlannedOp& op) {
        if (op.kind == OpKind::kGet) return check_total(client, op.key % kBanks);
        transfer(env, op);
      });
      log_.begin(env::TraceEvent::kUnplanned);
      for (uint32_t bank = 0; bank < kBanks; ++bank) check_total(client, bank);
      finally_checked_ = true;
    });
  }

  bool finished() const override { return KvClientProcess::finished() && finally_checked_; }

 private:
  // run() turns each planned GET into a check_total(), and each other planned operation into a transfer().
  void transfer(Env& env, const PlannedOp& op) {
    const uint32_t bank = op.key % kBanks;
    const int64_t amount = 1 + op.nth % 9;
    const std::vector<Words> commands = {
        {"MULTI"},
        {"INCRBY", account(bank, op.nth), std::to_string(-amount)},
        {"INCRBY", account(bank, op.nth + 1 + op.nth / kAccounts % 2), std::to_string(amount)},
        {"EXEC"}};
    for (const Words& command : commands) log_.calls(command);
    const auto node = static_cast<uint32_t>(
        1 + Fate::scale(own_.world.choose(Choice::kClient, own_.number, op.nth, 2), own_.nodes.size()));
    // The outcome does not matter: the total stays the same.
    auto connection = RespConnection::open(env, own_.nodes.address(node), own_.timeout);
    if (!connection || !connection->send_commands(commands)) return;
    for (size_t left = std::size(commands); left > 0 && connection->receive();) --left;
  }

  // Reads a bank's accounts and checks their total. Checks nothing if the read fails. Suspends.
  void check_total(client::Client& client, uint32_t bank) {
    Words words{"MGET"};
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

  bool finally_checked_ = false;  // all banks were checked after the last operation
};

}  // namespace

Result<int64_t> total_of(const protocol::Reply& reply) {
  int64_t total = 0;
  for (const protocol::Reply& account : reply.elements) {
    const int64_t amount = std::strtoll(account.text.c_str(), nullptr, 10);
    if (!is_null(account) && std::to_string(amount) != account.text)
      return fail(ErrorCode::kInvalid, fmt::format("an account has the value '{}'", account.text));
    total += amount;
  }
  if (reply.elements.size() == kAccounts) return total;
  return fail(ErrorCode::kInvalid,
              fmt::format("MGET of {} accounts returned {} values", kAccounts, reply.elements.size()));
}

std::unique_ptr<KvClientProcess> make_transfer_client(const ClientParts& parts) {
  return std::make_unique<KvTransferClient>(parts);
}

}  // namespace mneme::sim
