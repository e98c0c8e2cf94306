#include "core/kv/locks/commit_state.h"

#include "core/base/hash.h"

namespace mneme::kv {

void LoanState::add_debt(const LoanId& loan, std::string repayments) {
  const auto [debt, is_new] = debts_.emplace(loan, std::make_shared<const std::string>(std::move(repayments)));
  if (is_new) debts_digest_ += xxh3(*debt->second, loan.number);
}

void LoanState::forget(const LoanId& loan) {
  if (const auto debt = debts_.extract(loan)) debts_digest_ -= xxh3(*debt.mapped(), loan.number);
}

bool LoanState::resolve(const LoanId& loan) {
  if (debts_.contains(loan)) return true;
  if (loan.round == round_) ++round_;
  return false;
}

uint64_t LoanState::digest() const { return locks.digest() + debts_digest_ + (round_ != 0 ? mix(round_) : 0); }

std::string LoanState::encoded() const {
  std::string bytes;
  locks.encode(bytes);
  Writer writer(bytes);
  writer.u64(round_);
  writer.u32(static_cast<uint32_t>(debts_.size()));
  for (const auto& [loan, repayments] : debts_) {
    loan.encode(bytes);
    writer.blob(*repayments);
  }
  return bytes;
}

bool LoanState::decode(std::string_view bytes) {
  Reader in(bytes);
  locks.decode(in);
  round_ = in.u64();
  for (uint32_t left = in.u32(); left > 0 && in.ok(); --left) {
    const LoanId loan = LoanId::decode(in);
    add_debt(loan, std::string(in.blob()));
  }
  return in.ok() && in.at_end();
}

}  // namespace mneme::kv
