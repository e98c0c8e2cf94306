#include "core/kv/costs/meter.h"

#include <utility>

#include "core/kv/costs/work.h"

namespace mneme::kv {

Meter::Aside::Aside(Meter& meter, uint64_t earlier_work)
    : meter_(meter), work_(meter.work()), allowed_work_(meter.allowed_work_) {
  meter_.is_aside_ = true;
  meter_.borrow(0);
  meter_.begun_ = meter_.total_ - earlier_work;
  meter_.plan_check();
}

Meter::Aside::~Aside() {
  meter_.end_command();
  meter_.is_aside_ = meter_.has_too_many_bytes_ = false;
  meter_.begun_ = meter_.total_ - work_;
  meter_.allowed_work_ = allowed_work_;
  meter_.plan_check();
}

void Meter::begin(const Terms& terms) {
  terms_ = terms;
  begun_ = total_;
  allowed_work_ = std::min(terms.budget.work, terms.budget.base_work);
  pause_at_ = terms.lane != nullptr ? paused_at_ + terms.pause_work : total_ + terms.slow_work;
  written_ = 0;
  has_too_many_bytes_ = false;
  kept_.clear();
  kept_aside_.clear();
  pages_.clear();
  pages_aside_.clear();
  if (terms.lane != nullptr) lane_number_ += 2;
  end_command();
  plan_check();
}

void Meter::lift_budget() {
  terms_.budget = {};
  allowed_work_ = kNoLimit;
  plan_check();
}

void Meter::plan_check() {
  check_at_ = exceeded() != Limit::kNone ? 0 : std::min(begun_ + allowed_work_ + 1, pause_at_);
}

void Meter::spend_aside(uint64_t work) {
  total_ += work;
  begun_ += work;
  if (terms_.lane != nullptr && total_ >= pause_at_) pause();
  plan_check();
}

void Meter::charge(uint64_t work) {
  begun_ -= work;
  plan_check();
}

// Changes nothing once a limit is exceeded. So that limit names the error, wherever the next check() is.
void Meter::borrow(uint64_t bytes) {
  if (exceeded() != Limit::kNone) return;
  borrowed_ = std::max(borrowed_, bytes);
  const Budget& budget = terms_.budget;
  const uint64_t kept = kept_.bytes() + pages_.bytes() + (is_aside_ ? kept_aside_.bytes() + pages_aside_.bytes() : 0);
  const uint64_t all = kept + written_ + reserved_ + bytes;
  if (charges_ != nullptr) charges_->unit_bytes = std::max(charges_->unit_bytes, std::min(all, budget.bytes));
  allowed_work_ = std::clamp(budget.base_work + kWorkForHeldByte * all, allowed_work_, budget.work);
  has_too_many_bytes_ = all > budget.bytes || kept > max_kept_bytes(budget.bytes);
  if (has_too_many_bytes_) check_at_ = 0;
}

void Meter::use(Key key, uint64_t bytes, bool is_large) {
  if (last_used_ == key.id()) return;
  last_used_ = key.id();
  pin(key.hash);
  if (is_large || bytes > kShortBytes) return keep(key, bytes);
  reserve(bytes);
}

void Meter::keep(Key key, uint64_t bytes) {
  if (kept_.contains(key.id())) return;
  if (!is_aside_) kept_aside_.remove(key.id());
  (is_aside_ ? kept_aside_ : kept_).add(key.id(), bytes);
  borrow(0);
}

std::string& Meter::make_buffer(uint64_t bytes) {
  reserve(bytes);
  check();
  buffers_.emplace_front().reserve(bytes);
  return buffers_.front();
}

void Meter::end_command() {
  buffers_.clear();
  reserved_ = borrowed_ = last_used_ = 0;
  if (!pinned_.empty()) pinned_.clear();
}

bool Meter::is_pinned(Key key, uint64_t room) const {
  if (terms_.budget.bytes != kNoLimit) room = terms_.budget.bytes;
  return pinned_.contains(key.hash) || (held() <= room && kept_.contains(key.id())) ||
         (held() + kept_aside_.bytes() <= room && kept_aside_.contains(key.id()));
}

void Meter::pause() {
  terms_.lane->pause();
  paused_at_ = total_;
  pause_at_ = total_ + terms_.pause_work;
}

void Meter::stop_or_pause() {
  if (exceeded() != Limit::kNone) throw Stop();
  if (total_ >= pause_at_) {
    if (terms_.lane == nullptr) throw Stop();
    pause();
    terms_.lane->throw_if_cancelled();
  }
  plan_check();
}

}  // namespace mneme::kv
