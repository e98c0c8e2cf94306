#include "core/service/transactions/resolver.h"

#include <algorithm>

#include "core/base/store_probes.h"
#include "core/base/store_sites.h"

namespace mneme::node {

std::set<LoanSettler::Task> LoanSettler::find_tasks() const {
  std::set<Task> tasks;
  for (const auto& [group, replica] : replicas_.all()) {
    if (!replica->leads()) continue;
    const kv::LoanState& loans = replica->machine().store().loans;
    for (const auto& [key, lock] : loans.locks.all()) tasks.insert({group, lock.loan, false});
    for (const auto& [loan, repayments] : loans.debts()) tasks.insert({group, loan, true});
  }
  return tasks;
}

// The tasks take turns, because one may end only after another, as a lock does after its debt.
void LoanSettler::start_tasks(fiber::Scope& scope, std::vector<Task> due) {
  std::ranges::rotate(due, std::ranges::lower_bound(due, std::exchange(first_without_room_, {})));
  for (const Task& task : due) {
    if (running_.contains(task)) continue;
    if (running_.size() >= env_.tuning.forwards) {
      first_without_room_ = task;
      return;
    }
    running_.insert(task);
    scope.spawn("settle loan", [this, task] {
      task.is_debt ? pay_debt(task) : settle_locks(task);
      running_.erase(task);
    });
  }
}

Result<void> LoanSettler::run() {
  const Duration interval = config_.election_timeout / 4;
  bool is_reporting = false;
  return fiber::with_scope(env_.scheduler, [&](fiber::Scope& scope) {
    for (std::set<Task> seen;; env_.clock.sleep_for(env_.scheduler, interval)) {
      if (coordinator_.has_paid_debts() && !std::exchange(is_reporting, true))
        scope.spawn("paid debts", [this, &is_reporting] {
          coordinator_.report_paid_debts();
          is_reporting = false;
        });
      const std::set<Task> earlier = std::exchange(seen, find_tasks());
      std::vector<Task> due;
      std::ranges::set_intersection(earlier, seen, std::back_inserter(due));
      start_tasks(scope, std::move(due));
    }
  });
}

std::string LoanSettler::answer(std::string_view question) const {
  const auto loan = kv::decode_word<kv::LoanId>(question.substr(1));
  return std::string(loan && coordinator_.is_open(*loan) ? kOpen : "");
}

bool LoanSettler::is_open(const kv::LoanId& loan) {
  if (loan.coordinator == identity_.node) return coordinator_.is_open(loan);
  const std::set<NodeId> asked{loan.coordinator};
  return std::ranges::count(broadcast_.ask(kQuestion + kv::encode_word(loan), &asked), kOpen) != 0;
}

// Null: the replica has gone meanwhile.
const kv::LoanState* LoanSettler::state_of(GroupId group) const {
  const replica::Replica* replica = replicas_.find(group);
  return replica != nullptr ? &replica->machine().store().loans : nullptr;
}

void LoanSettler::settle_locks(const Task& task) {
  const bool is_doubted = env_.random.rarely(Site::kSlowLoan, ~task.loan.number);
  if (!is_doubted && is_open(task.loan)) return;
  const kv::LoanState* lender = state_of(task.group);
  if (lender == nullptr || !lender->locks.has_lent_to(task.loan)) return;
  const replica::Request resolved = calls_.send(task.loan.home, resolve_request(task.loan), deadline());
  lender = state_of(task.group);
  if (lender == nullptr) return;
  Returning returning = Returning::of_locks(lender->locks, task.loan, resolved);
  if (!returning.is_done()) env_.trace.reached(Probe::loan_ended_by_lender);
  calls_.give_back(returning, deadline());
}

void LoanSettler::pay_debt(const Task& task) {
  const kv::LoanState* home = state_of(task.group);
  if (home == nullptr) return;
  Returning returning = Returning::of_debt(*home, task.loan);
  if (!returning.pays_debt()) return;
  // The coordinator's own RETURN may take a while, and a second one would only slow it down.
  if (home->debts().at(task.loan)->size() > coordinator_.large_bytes() && is_open(task.loan)) return;
  if (!calls_.give_back(returning, deadline())) return;
  env_.trace.reached(Probe::debt_paid_by_home);
  calls_.send(task.group, paid_request({task.loan}), deadline());
}

}  // namespace mneme::node
