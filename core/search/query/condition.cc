// Builds the tree of a query.
#include <algorithm>
#include <tuple>

#include "core/base/check.h"
#include "core/search/query/query.h"

namespace mneme::search {

namespace {

using Sort = Condition::Sort;

// Ignores the weights of `a` and `b`, but not those of their operands.
std::partial_ordering compare(const Condition& a, const Condition& b) {
  const auto own = [](const Condition& one) { return std::tie(one.sort, one.patterns, one.range, one.attributes); };
  if (const std::partial_ordering order = own(a) <=> own(b); order != 0) return order;
  return std::lexicographical_compare_three_way(a.operands.begin(), a.operands.end(), b.operands.begin(),
                                                b.operands.end(), [](const Condition& x, const Condition& y) {
                                                  return x.weight != y.weight ? x.weight <=> y.weight : compare(x, y);
                                                });
}

}  // namespace

Condition joined(Sort sort, std::vector<Condition> operands) {
  CHECK(sort == Sort::kAnd || sort == Sort::kOr);
  std::ranges::sort(operands, [](const Condition& a, const Condition& b) { return compare(a, b) < 0; });
  Condition result{sort};
  result.operands.reserve(operands.size());
  for (Condition& operand : operands) {
    if (!result.operands.empty() && compare(result.operands.back(), operand) == 0)
      result.operands.back().weight += operand.weight;
    else
      result.operands.push_back(std::move(operand));
  }
  if (result.operands.size() == 1) return std::move(result.operands[0]);
  return result;
}

Condition negated(Condition condition) {
  // As in Redis, -(-a) has the score of a.
  if (condition.sort == Sort::kNot && condition.weight == 1) return std::move(condition.operands[0]);
  Condition result{Sort::kNot};
  result.operands.push_back(std::move(condition));
  return result;
}

}  // namespace mneme::search
