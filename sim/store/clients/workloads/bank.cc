// Scripts and transactions with WATCH move amounts between accounts, whose total must stay 0 (property "bank").
//
// A transfer is executed as a whole or not at all, so unknown outcomes do not matter. Besides:
//   - EXEC must fail if a write to a watched key was sent after WATCH and acknowledged before EXEC.
//   - A script is loaded once. From then on, EVALSHA must find it through every node, after restarts and splits.
//   - A script that exceeds its memory between debit and credit must have no effect.
//   - An error of a script must not look like one after which clients send their command again.
#include <fmt/format.h>

#include "core/kv/rows/text.h"
#include "core/store/probes.h"
#include "sim/store/clients/workloads/workload.h"
#include "sim/store/model/words.h"
#include "sim/world/world.h"

namespace mneme::sim {

namespace {

// Arguments: the bank; the numbers of two accounts; an amount, 'random' or 'greedy'.
//
// The names of keys are computed, so the script meets keys that are not in memory after it has written others, and is
// undone. The receipt has what stock Lua computes differently from one process or C library to another. It is stored
// and returned, so that digests compare it between replicas, and trace hashes between builds.
constexpr std::string_view kTransferLua = R"(local bank = KEYS[1]
local function add(account, amount)
  if redis.call('INCRBY', bank .. account, amount) == 0 then redis.call('DEL', bank .. account) end
end
local amount = tonumber(ARGV[3]) or math.random(3)
local receipt = {{math.random() ^ 0.3, math.exp(amount / 7), redis.call('TIME')[1]}}
for key in pairs({{[{{}}] = 1, [add] = 2, [bank] = 3}}) do receipt[#receipt + 1] = tostring(key) end
receipt = cjson.encode(receipt)
redis.call('LPUSH', bank .. 'receipts', receipt)
redis.call('LTRIM', bank .. 'receipts', 0, 5)
add(ARGV[1], -amount)
redis.call('ZINCRBY', bank .. 'turnover', amount, math.random(20))
if ARGV[3] == 'greedy' then {} end
add(ARGV[2], amount)
return receipt)";
constexpr const char* kBalancesLua = "return redis.call('MGET', KEYS[1] .. 0, KEYS[1] .. 1, KEYS[1] .. 2)";

class Bank final : public Workload {
 public:
  explicit Bank(bool may_cross) : names_(std::span(kNames).first(may_cross ? 3 : 2)) {}
  const char* property() const override { return "bank"; }
  bool uses_library() const override { return true; }

  Result<void> act(ClientStep& step, Caller& caller) override {
    const Transfer transfer = draw_transfer(step);
    const uint64_t choice = step.draw(32);
    if (choice < 2) return read_through_library(step, transfer.bank);
    if (choice < 4) return error_of(balances(caller, reading(transfer.bank)));
    if (choice < 8) return error_of(balances(caller, {"EVAL_RO", kBalancesLua, "1", transfer.bank}));
    if (choice >= 26) {
      std::vector<Words> reads;
      for (const uint64_t account : {transfer.from, transfer.to, third_account(transfer)})
        reads.push_back({"GET", transfer.bank + std::to_string(account)});
      return check_total(TRY(caller.transact(reads)), transfer.bank);
    }
    if (choice == 21) return fail_like_store(step, caller, transfer.bank);
    if (choice >= 22)
      return error_of(caller.transact({{"DECRBY", transfer.bank + std::to_string(transfer.from), "5"},
                                       {"INCRBY", transfer.bank + std::to_string(transfer.to), "5"}}));
    TRY(load_script(caller));
    if (choice == 8) return call_greedy_script(step, caller, by_script(transfer, "greedy"));
    const Words command = by_script(transfer, "random");
    TRY(choice < 14 ? caller.transact({command, command}) : caller.call(command));
    step.world.trace().note(Probe::script_moved_amount);
    return {};
  }

  // Moves all of one account to another, by values that were read before the transaction.
  Result<void> attend(ClientStep& step, Caller& caller) override {
    const Transfer transfer = draw_transfer(step);
    const std::string from = transfer.bank + std::to_string(transfer.from);
    const std::string to = transfer.bank + std::to_string(transfer.to);
    // Some clients ignore an error of WATCH, which must then make EXEC fail.
    const auto watched = caller.call({"WATCH", from, to});
    if (!watched && (is_corrupt(watched) || caller.last_reply().empty())) return error_of(watched);
    const protocol::Reply read = TRY(balances(caller, reading(transfer.bank)));
    auto balance = [&](uint64_t account) { return parse_integer(read.elements[account].text).value_or(0); };
    const int64_t sum = balance(transfer.from) + balance(transfer.to);
    const bool interferes = step.draw(4) == 0 || !watched;
    if (interferes) TRY(move_and_return(step, {transfer.bank, transfer.from, third_account(transfer)}));
    sleep_for(step.env, std::chrono::milliseconds(uint64_t{1} << step.draw(11)));
    if (is_null(TRY(caller.transact({{"DEL", from}, {"SET", to, std::to_string(sum)}})))) return {};
    if (interferes) return corrupt("EXEC of {} ignores a write to the watched {}", step.name(), from);
    step.world.trace().note(Probe::watcher_moved_amount);
    return {};
  }

  Result<void> audit(ClientStep& step, Machines machines) override {
    Caller caller = TRY(step.connect_to_one_of(machines));
    TRY(load_script(caller));
    for (const char* bank : names_) {
      TRY(caller.call(by_script({bank, 0, 1}, "random")));
      TRY(balances(caller, reading(bank)));
    }
    return {};
  }

 private:
  static constexpr const char* kNames[] = {"{north}", "{south}", kBankOverShards};  // each has the accounts 0, 1 and 2
  struct Transfer {
    std::string bank;
    uint64_t from;
    uint64_t to;
  };

  Transfer draw_transfer(ClientStep& step) const {
    const uint64_t from = step.draw(3);
    const uint64_t to = (from + 1 + step.draw(2)) % 3;
    return {names_[std::min<size_t>(step.draw(2 * names_.size() - 2), names_.size() - 1)], from, to};
  }
  static uint64_t third_account(const Transfer& transfer) { return 3 - transfer.from - transfer.to; }
  static Words reading(const std::string& bank) { return {"MGET", bank + "0", bank + "1", bank + "2"}; }
  Words by_script(const Transfer& transfer, const char* amount) const {
    return {"EVALSHA", sha_, "1", transfer.bank, std::to_string(transfer.from), std::to_string(transfer.to), amount};
  }

  // Sends a command that reads all accounts of a bank, and checks their total.
  static Result<protocol::Reply> balances(Caller& caller, const Words& command) {
    protocol::Reply reply = TRY(caller.call(command));
    TRY(check_total(reply, command.back()));
    return reply;
  }

  static Result<void> read_through_library(const ClientStep& step, const std::string& bank) {
    const client::Answer answer = step.call_library(reading(bank));
    return answer.outcome == client::Outcome::kDone ? check_total(TRY(answer.reply()), bank) : Result<void>();
  }

  static Result<void> fail_like_store(ClientStep& step, Caller& caller, const std::string& bank) {
    constexpr const char* kCodes[] = {"CLUSTERDOWN", "LOADING", "MOVED", "OOM", "UNCERTAIN"};
    const std::string error = fmt::format("{} says a script", kCodes[step.draw(std::size(kCodes))]);
    const auto reply = caller.call({"EVAL", "return redis.error_reply(ARGV[1])", "1", bank, error}, {.error = error});
    TRY(demand(!caller.last_reply().starts_with('-' + error), "a script's {} looks like an error of the store", error));
    return error_of(reply);
  }

  Result<void> load_script(Caller& caller) {
    if (sha_.empty()) sha_ = TRY(caller.call({"SCRIPT", "LOAD", fmt::format(kTransferLua, kGreedyLua)})).text;
    return {};
  }

  // Leaves the values as they were, so only versions show the writes. An empty account is created and deleted again.
  Result<void> move_and_return(const ClientStep& step, const Transfer& transfer) {
    Caller other = TRY(step.connect_anywhere());
    TRY(load_script(other));
    for (const char* amount : {"1", "-1"}) TRY(other.call(by_script(transfer, amount)));
    return {};
  }

  const std::span<const char* const> names_;
  std::string sha_;  // The SHA-1 of kTransferLua; empty until a SCRIPT LOAD is acknowledged.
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
  TRY(demand(accounts.elements.size() == 3, "MGET of {} returned {} values", bank, accounts.elements.size()));
  return demand(total == 0, "the accounts of {} have a total of {}, not 0", bank, total);
}

std::unique_ptr<Workload> make_bank(bool may_cross) { return std::make_unique<Bank>(may_cross); }

}  // namespace mneme::sim
