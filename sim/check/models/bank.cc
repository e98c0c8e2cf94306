// A bank: transfers only move money, so all reads of all accounts have the same total.
#include <fmt/format.h>

#include <algorithm>
#include <map>

#include "core/base/printable.h"
#include "sim/check/models/part.h"

namespace mneme::check {
namespace {

// Returns the balance of each account. If the result is a list, its accounts are named 0, 1 and so on.
Data::Members balances_of(const Data& result) {
  Data::Members balances = result.members();
  for (Data& balance : result.elements()) balances.emplace_back(std::to_string(balances.size()), std::move(balance));
  return balances;
}

// Returns the most frequent total. In a tie, the one that reaches that count first wins.
__int128 usual_total(const std::vector<__int128>& totals) {
  std::map<__int128, size_t> counts;
  __int128 usual = totals.front();
  for (const __int128 total : totals) {
    const size_t count = ++counts[total];
    if (count > counts[usual]) usual = total;
  }
  return usual;
}

// Adds the last transfers that were called before `read` returned, and had not returned at `since`.
void add_transfers(const HistoryPart& part, OpId read, Position since, std::vector<Witness>& witnesses) {
  constexpr size_t kShownWitnesses = 6;
  for (size_t i = part.ids.size(); i-- > 0 && witnesses.size() < kShownWitnesses;) {
    const ModelOperation& op = part.history[part.ids[i]];
    if (op.op == "transfer" && op.call < part.history[read].ret && op.ret > since) witnesses.push_back({part.ids[i]});
  }
}

}  // namespace

Result<ModelVerdict> check_bank(const HistoryPart& part, const BuiltInModel& model) {
  const std::vector<OpId> reads = part.succeeded("read");
  if (reads.empty()) return ModelVerdict();
  const auto wrong_read = [&](size_t i, const char* anomaly, const std::string& what, std::vector<Witness> witnesses) {
    witnesses.push_back({reads[i], what});
    add_transfers(part, reads[i], i == 0 ? 0 : part.history[reads[i - 1]].call, witnesses);
    return violation_of(anomaly, fmt::format("c{} read {}", part.history[reads[i]].client, what), std::move(witnesses));
  };

  std::vector<__int128> totals(reads.size());
  for (size_t i = 0; i < reads.size(); ++i) {
    for (const auto& [account, balance] : balances_of(part.history[reads[i]].result)) {
      const std::optional<int64_t> amount = balance.number();
      if (!amount && !balance.is_null()) return misfit(part.history[reads[i]], "balances must be whole numbers");
      if (!amount || (*amount < 0 && !model.overdrafts)) {
        return wrong_read(i, amount ? "negative balance" : "missing balance",
                          fmt::format("{} in account {}", balance.brief(), printable(account)), {});
      }
      totals[i] += *amount;
    }
  }
  const __int128 total = model.total ? *model.total : usual_total(totals);
  for (size_t i = 0; i < reads.size(); ++i) {
    if (totals[i] == total) continue;
    const size_t right = i > 0 ? i - 1 : static_cast<size_t>(std::ranges::find(totals, total) - totals.begin());
    std::vector<Witness> witnesses;
    if (right < reads.size()) witnesses.push_back({reads[right], fmt::format("a total of {}", total)});
    return wrong_read(i, "wrong total", fmt::format("a total of {} instead of {}", totals[i], total),
                      std::move(witnesses));
  }
  return ModelVerdict{.judged = reads.size() - (model.total ? 0 : 1)};
}

}  // namespace mneme::check
