#include "core/service/loans/settler.h"

#include "core/base/store_probes.h"

namespace mneme::node {

std::set<LoanSettler::Task> LoanSettler::find_tasks() const {
  std::set<Task> tasks;
  for (const auto& [group, replica] : replicas_.all()) {
    if (!replica->leads()) continue;
    const kv::LoanState& loans = replica->machine().table().loans;
    for (const auto& [key, lock] : loans.locks.all()) tasks.insert({group, lock.loan, false});
    for (const auto& [loan, repayments] : loans.debts()) tasks.insert({group, loan, true});
  }
  return tasks;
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
      for (const Task& task : seen) {
        if (!earlier.contains(task) || running_.size() >= env_.tuning.forwards || !running_.insert(task).second)
          continue;
        scope.spawn("settle loan", [this, task] {
          task.is_debt ? pay_debt(task) : settle_locks(task);
          running_.erase(task);
        });
      }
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

void LoanSettler::settle_locks(const Task& task) {
  const auto locked_keys = [&] {
    std::vector<std::string> keys;
    if (const replica::Replica* replica = replicas_.find(task.group))
      for (const auto& [key, lock] : replica->machine().table().loans.locks.all())
        if (lock.loan == task.loan) keys.push_back(key);
    return keys;
  };
  if (is_open(task.loan) || locked_keys().empty()) return;
  const Instant deadline = env_.clock.now() + config_.request_timeout;
  const replica::Request resolved =
      calls_.send(task.loan.home, {"mneme.resolve", kv::encode_word(task.loan)}, deadline);
  if (resolved.outcome != replica::Outcome::kDone || resolved.text != ":0\r\n") return;
  env_.trace.reached(Probe::loan_ended_by_lender);
  const std::vector<std::string> keys = locked_keys();
  kv::Repayments unchanged;
  for (const std::string& key : keys) unchanged.push_back({key});
  calls_.give_back(task.loan, std::move(unchanged), 0, env_.clock.now() + config_.request_timeout);
}

void LoanSettler::pay_debt(const Task& task) {
  const replica::Replica* replica = replicas_.find(task.group);
  if (replica == nullptr || !replica->machine().table().loans.debts().contains(task.loan)) return;
  const std::shared_ptr<const std::string> debt = replica->machine().table().loans.debts().at(task.loan);
  auto repayments = kv::decode_word<kv::Repayments>(*debt);
  if (!repayments ||
      !calls_.give_back(task.loan, std::move(*repayments), 0, env_.clock.now() + config_.request_timeout))
    return;
  env_.trace.reached(Probe::debt_paid_by_home);
  calls_.send(task.group, {"mneme.paid", kv::encode_word(task.loan)}, env_.clock.now() + config_.request_timeout);
}

}  // namespace mneme::node
