// Puts keys into an index without reading them from a shard.
#pragma once

#include "core/search/index/index.h"

namespace mneme::search::testing {

using ValuesByAttribute = std::vector<std::vector<std::string>>;

inline void put_values(Index& index, std::string_view key, const ValuesByAttribute& values, Footprint& footprint) {
  const auto visit = [&](size_t attribute, const ValueVisitor& visitor) {
    return std::ranges::all_of(values[attribute], visitor);
  };
  index.put(key, visit, footprint);
}

}  // namespace mneme::search::testing
