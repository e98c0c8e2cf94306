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
        if (op.kind == OpKind::kGet) return read_bank(client, op.key % kBanks);
        transfer(env, op);
      });
      log_.begin(env::TraceEvent::kUnplanned);
      for (uint32_t bank = 0; bank < kBanks; ++bank) read_bank(client, bank);
      finally_checked_ = true;
    });
  }

  bool finished() const override { return KvClientProcess::finished() && finally_checked_; }

 private:
  // run() turns each planned GET into a read_bank(), and each other planned operation into a transfer().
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
  void read_bank(client::Client& client, uint32_t bank) {
    Words words{"MGET"};
    for (uint32_t nth = 0; nth < kAccounts; ++nth) words.push_back(account(bank, nth));
    const client::Answer answer = log_.call(client, words);
    if (answer.outcome != client::Outcome::kDone) return;
    const auto reply = answer.reply();
    const Result<void> checked = reply ? check_total(*reply, fmt::format("bank {}", bank)) : error_of(reply);
    if (!checked) own_.found({"conservation", checked.error().message});
  }

  bool finally_checked_ = false;  // all banks were checked after the last operation
};

}  // namespace

Result<void> check_total(const protocol::Reply& accounts, std::string_view bank) {
  int64_t total = 0;
  for (const protocol::Reply& account : accounts.elements) {
    const int64_t amount = std::strtoll(account.text.c_str(), nullptr, 10);
    TRY(demand(is_null(account) || std::to_string(amount) == account.text, "an account has the value '{}'",
               account.text));
    total += amount;
  }
  TRY(demand(accounts.elements.size() == kAccounts, "MGET of {} returned {} values", bank, accounts.elements.size()));
  return demand(total == 0, "the accounts of {} have a total of {}, not 0", bank, total);
}

std::unique_ptr<KvClientProcess> make_transfer_client(const ClientParts& parts) {
  return std::make_unique<KvTransferClient>(parts);
}

}  // namespace mneme::sim
