#include "core/service/transactions/unlocking.h"

#include <algorithm>
#include <utility>

#include "core/service/elements.h"

namespace mneme::node {

using replica::Outcome;
using replica::Request;

Returning::Returning(kv::Return all)
    : left_(std::move(all)),
      pays_debt_(std::ranges::any_of(left_.repayments, [](const kv::Repayment& one) { return !one.changes.empty(); })) {
}

Returning::Returning(const kv::LoanId& loan, std::shared_ptr<const std::string> repayments)
    : Returning(kv::Return{loan, 0, kv::decode_word<kv::Repayments>(*repayments).value_or(kv::Repayments())}) {
  bytes_ = std::move(repayments);
}

Returning Returning::of_debt(const kv::LoanState& home, const kv::LoanId& loan) {
  const auto debt = home.debts().find(loan);
  return debt != home.debts().end() ? Returning(loan, debt->second) : Returning();
}

Returning Returning::of_locks(const kv::Locks& lender, const kv::LoanId& loan, const Request& resolved) {
  if (resolved.outcome != Outcome::kDone || resolved.text != ":0\r\n") return {};
  kv::Repayments unchanged;
  for (const auto& [key, lock] : lender.all())
    if (lock.loan == loan) unchanged.push_back({key});
  return {loan, std::make_shared<const std::string>(kv::encode_word(unchanged))};
}

ShardBatches Returning::ask(const OwnerOfKey& owner_of) {
  for (const kv::Repayment& one : std::exchange(left_.repayments, {})) asked_[owner_of(one.key)].push_back(one);
  ShardBatches batches;
  for (const auto& [group, some] : asked_) {
    const std::string word = kv::encode_word(kv::Return{left_.loan, left_.reserving, some});
    const std::string_view words[] = {"mneme.return", word, some.front().key};
    batches[group].emplace_back(*kv::store_commands().find(words[0]), words).keep_args();
  }
  return batches;
}

void Returning::take(const ShardBatches& answered) {
  for (const auto& [group, some] : std::exchange(asked_, {}))
    if (!answered.at(group).front().succeeded()) std::ranges::copy(some, std::back_inserter(left_.repayments));
}

Request resolve_request(const kv::LoanId& loan) {
  return Request(std::vector<std::string>{"mneme.resolve", kv::encode_word(loan)});
}

Request paid_request(const std::vector<kv::LoanId>& loans) {
  std::vector<std::string> words{"mneme.paid"};
  for (const kv::LoanId& loan : loans) words.push_back(kv::encode_word(loan));
  return Request(words);
}

std::string_view bulk_reply_of(const Request& request) {
  std::string_view reply = request.text;
  if (request.outcome != Outcome::kDone || !reply.starts_with('$')) return {};
  return take_element(reply).value_or(Element{}).text.value_or("");
}

}  // namespace mneme::node
