#include "core/transport/client_loads.h"

#include <utility>

namespace mneme::node {

namespace {

// Each change of a leader makes its clients wait for some milliseconds, so bursts should cause none.
constexpr int kSteadyPeriods = 3;
constexpr int kPeriodsBetweenChanges = 30;
constexpr uint64_t kPercentToBecomeHub = 85;
constexpr uint64_t kPercentToStayHub = 60;

}  // namespace

void ClientLoads::note_silence(NodeId peer) {
  rates_.erase(peer);
  if (hub_ != peer) return;
  hub_ = {};
  may_change_at_ = measured_at_;
}

NodeId ClientLoads::busiest() const {
  uint64_t all = 0;
  for (const auto& [node, rates] : rates_) all += rates.all;
  if (all < least_rate_) return hub_;
  for (const auto& [node, rates] : rates_)
    if (100 * uint64_t{rates.attracting} >= all * (node == hub_ ? kPercentToStayHub : kPercentToBecomeHub)) return node;
  return {};
}

void ClientLoads::review(NodeId self, Instant now, const std::function<bool()>& can_lead) {
  if (now < measured_at_ + period_) return;
  const Duration passed = now - std::exchange(measured_at_, now);
  const auto rate_of = [&](uint32_t count) { return static_cast<uint32_t>(Duration(1s) * count / passed); };
  own_ = {counted_.attracting > 0 && can_lead() ? rate_of(counted_.attracting) : 0, rate_of(counted_.all)};
  counted_ = {};
  note_rates(self, own_);
  const NodeId found = busiest();
  steady_periods_ = found == candidate_ ? std::min(steady_periods_ + 1, kSteadyPeriods) : 1;
  candidate_ = found;
  if (found == hub_ || steady_periods_ < kSteadyPeriods || now < may_change_at_) return;
  hub_ = found;
  may_change_at_ = now + kPeriodsBetweenChanges * period_;
}

}  // namespace mneme::node
