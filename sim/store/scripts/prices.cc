#include "sim/store/model/words.h"
#include "sim/store/scripts/script_node.h"

namespace mneme::sim {

namespace {

struct PriceList {
  std::string_view frame;  // a script with places for the body, and for the amount to waste
  int64_t rest;            // The rest of the budget after a frame without a body.
  int64_t step;            // The granularity of the amounts that the frame can waste.
};

// An error costs one unit for each level that it names. Each `or` costs one for each earlier one.
constexpr PriceList kLuaPrices{
    .frame =
        "local s, reply = ('ab'):rep(50) do {} end for i = 0, 63 do pcall(error, '', math.floor(({} + i) / 64)) end "
        "loadstring(('or '):rep(14070)) return {{reply}}",
    .rest = 824'196,
    .step = 1};

// A message costs eight units for each byte. The budget is 300,000.
constexpr PriceList kCommandPrices{
    .frame = "local s, r = ('ab'):rep(50), redis.call {} r('publish', '', ('m'):rep({} / 8)) return {{}}",
    .rest = 298'952,
    .step = 8};

Result<bool> costs_at_most(RespConnection& node, const PriceList& list, std::string_view body, int64_t price) {
  const std::string reply =
      TRY(node.ask({"EVAL", fmt::format(fmt::runtime(list.frame), body, list.rest - price), "0"}));
  if (reply.contains("had no effect")) return false;
  if (!reply.starts_with('*')) return corrupt("`{}` got {}", body, reply.substr(0, reply.find('\r')));
  TRY(node.ask({"FLUSHALL"}));
  return true;
}

Result<int64_t> measure_price(RespConnection& node, const PriceList& list, std::string_view body) {
  int64_t too_low = -list.rest;
  int64_t enough = list.rest;
  while (enough - too_low > 1) {
    const int64_t middle = too_low + (enough - too_low) / 2;
    (TRY(costs_at_most(node, list, body, middle)) ? enough : too_low) = middle;
  }
  return enough + list.step - 1;
}

}  // namespace

Result<void> check_price(RespConnection& node, std::string_view step) {
  const PriceList& list = take_until(step, " ") == "lua" ? kLuaPrices : kCommandPrices;
  const auto price = static_cast<int64_t>(leading_number(take_until(step, " ")));
  if (TRY(costs_at_most(node, list, step, price)) && !TRY(costs_at_most(node, list, step, price - list.step)))
    return {};
  const int64_t measured = TRY(measure_price(node, list, step));
  return corrupt("the script costs {} units of work", measured);
}

}  // namespace mneme::sim
