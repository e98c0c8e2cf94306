#include "core/shard/eviction.h"

#include <fmt/format.h>

#include <utility>

#include "core/base/text.h"
#include "core/shard/map.h"

namespace mneme::shard {

std::string_view name_of(EvictionPolicy policy) { return kEvictionPolicies[std::to_underlying(policy) - 1]; }

std::optional<EvictionPolicy> parse_eviction_policy(std::string_view name) {
  for (size_t at = 0; at < std::size(kEvictionPolicies); ++at)
    if (equals_ignoring_case(name, kEvictionPolicies[at])) return static_cast<EvictionPolicy>(at + 1);
  return std::nullopt;
}

Result<Answer> Map::on(const SetEviction& command) {
  if (!rules().eviction)
    return fail(ErrorCode::kRefused,
                fmt::format("eviction needs cluster version {}", first_version_with(&Rules::eviction)));
  if (command.revision != eviction_.revision)
    return fail(ErrorCode::kRefused, "the policy or max-data was changed at the same time; try again");
  if (command.policy == eviction_.policy && command.max_data == eviction_.max_data) return Answer{};
  eviction_ = {eviction_.revision + 1, command.policy, command.max_data};
  ++version_;
  return Answer{};
}

}  // namespace mneme::shard
