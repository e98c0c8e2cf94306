// Highway includes this file once for each set of instructions.
#include "core/search/index/distance.h"

#undef HWY_TARGET_INCLUDE
#define HWY_TARGET_INCLUDE "core/search/index/distance.cc"
#include <hwy/foreach_target.h>  // before highway.h
#include <hwy/highway.h>

HWY_BEFORE_NAMESPACE();
namespace mneme::search::HWY_NAMESPACE {

namespace hn = hwy::HWY_NAMESPACE;

template <class Real, bool kSubtracts>
double sum_over(const void* first, const void* second, size_t dimensions) {
  const auto* a = static_cast<const Real*>(first);
  const auto* b = static_cast<const Real*>(second);
  const hn::ScalableTag<Real> tag;
  const size_t lanes = hn::Lanes(tag);
  const auto add = [&](size_t at, auto sum) HWY_ATTR {
    const auto x = hn::LoadU(tag, a + at);
    const auto y = hn::LoadU(tag, b + at);
    return kSubtracts ? hn::MulAdd(hn::Sub(x, y), hn::Sub(x, y), sum) : hn::MulAdd(x, y, sum);
  };
  // Two sums hide the latency of an addition.
  auto even = hn::Zero(tag);
  auto odd = hn::Zero(tag);
  size_t at = 0;
  for (; at + 2 * lanes <= dimensions; at += 2 * lanes) {
    even = add(at, even);
    odd = add(at + lanes, odd);
  }
  Real sum = hn::GetLane(hn::SumOfLanes(tag, hn::Add(even, odd)));
  for (; at < dimensions; ++at) sum += kSubtracts ? (a[at] - b[at]) * (a[at] - b[at]) : a[at] * b[at];
  return sum;
}

VectorSum choose_sum(bool has_doubles, bool subtracts) {
  if (has_doubles) return subtracts ? sum_over<double, true> : sum_over<double, false>;
  return subtracts ? sum_over<float, true> : sum_over<float, false>;
}

}  // namespace mneme::search::HWY_NAMESPACE
HWY_AFTER_NAMESPACE();

#if HWY_ONCE
namespace mneme::search {

HWY_EXPORT(choose_sum);

VectorSum sum_of_products(bool has_doubles) { return HWY_DYNAMIC_DISPATCH(choose_sum)(has_doubles, false); }
VectorSum sum_of_squared_differences(bool has_doubles) { return HWY_DYNAMIC_DISPATCH(choose_sum)(has_doubles, true); }

}  // namespace mneme::search
#endif
