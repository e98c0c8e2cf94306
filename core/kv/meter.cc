#include "core/kv/meter.h"

#include <algorithm>
#include <utility>

#include "core/kv/work.h"

namespace mneme::kv {

Meter::Aside::Aside(Meter& meter, uint64_t most_work) : meter_(meter), work_(meter.work()) {
  meter_.work_end_ = meter_.total_ + most_work;
  meter_.plan_check();
}

Meter::Aside::~Aside() {
  meter_.end_command();
  meter_.begun_ = meter_.total_ - work_;
  meter_.work_end_ = meter_.begun_ + meter_.terms_.budget.work;
  meter_.has_too_many_bytes_ = false;
  meter_.plan_check();
}

void Meter::begin(const Terms& terms) {
  terms_ = terms;
  begun_ = total_;
  work_end_ = total_ + terms.budget.work;
  pause_at_ = terms.lane != nullptr ? paused_at_ + terms.pause_work : total_ + terms.slow_work;
  held_ = 0;
  has_too_many_bytes_ = false;
  if (!kept_keys_.empty()) kept_keys_.clear();
  end_command();
  plan_check();
}

void Meter::plan_check() { check_at_ = has_too_many_bytes_ ? 0 : std::min(work_end_ + 1, pause_at_); }

void Meter::spend_aside(uint64_t work) {
  total_ += work;
  begun_ += work;
  work_end_ += work;
  if (terms_.lane != nullptr && total_ >= pause_at_) pause();
  plan_check();
}

// The limit that is exceeded first names the error, wherever the next check() is.
void Meter::exceed_bytes() {
  has_too_many_bytes_ |= total_ <= work_end_;
  plan_check();
}

void Meter::use(Key key, uint64_t bytes, bool is_large) {
  const uint64_t id = key.hash + key.space;
  if (std::exchange(last_used_, id) == id) return;
  pin(key.hash);
  if ((is_large || bytes > kShortBytes) && (kept_keys_.contains(id) || !used_keys_.try_emplace(id, bytes).second))
    return;
  used_ += bytes;
  borrow(0);
}

void Meter::keep(Key key, uint64_t bytes) {
  const uint64_t id = key.hash + key.space;
  if (!kept_keys_.insert(id).second) return;
  if (const auto used = used_keys_.extract(id)) used_ -= used.mapped();
  hold(static_cast<int64_t>(bytes));
}

void Meter::end_command() {
  used_ = last_used_ = 0;
  if (!used_keys_.empty()) used_keys_.clear();
  if (!pinned_.empty()) pinned_.clear();
}

void Meter::pause() {
  terms_.lane->pause();
  paused_at_ = total_;
  pause_at_ = total_ + terms_.pause_work;
}

void Meter::stop_or_pause() {
  if (exceeded() != Limit::kNone || terms_.lane == nullptr) throw Stop();
  pause();
  terms_.lane->throw_if_cancelled();
  plan_check();
}

}  // namespace mneme::kv
