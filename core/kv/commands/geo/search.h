// The arguments of GEOSEARCH, GEORADIUS and their relatives, and the search that they ask for.
#pragma once

#include <optional>
#include <string_view>
#include <vector>

#include "core/kv/commands/geo/sphere.h"
#include "core/kv/commands/replying.h"
#include "core/kv/table/collection_view.h"

namespace mneme::kv::geo {

// Errors are replies (core/kv/commands/replying.h). `words`: longitude and latitude.
Result<Place> parse_place(Args words);
Result<double> parse_metres_per_unit(std::string_view unit);
[[nodiscard]] std::string fixed_text(double number, int decimals);

// The command whose arguments are parsed.
enum class Syntax : uint8_t { kRadius, kRadiusOfMember, kSearch, kSearchAndStore };

struct Query {
  // `set` is the sorted set to search; it is empty if the key does not exist.
  static Result<Query> parse(Args args, Syntax syntax, bool may_store, const CollectionView& set);

  std::optional<Area> area;  // Empty if the set does not exist.
  double metres_per_unit = 1;
  std::optional<Direction> order;  // How to sort the results by distance, if at all.
  size_t count = SIZE_MAX;
  bool takes_any = false;  // the first `count` places will do, not only the nearest
  bool with_distance = false;
  bool with_score = false;
  bool with_place = false;
  std::optional<std::string_view> target;  // the key that gets the result
  bool stores_distance = false;
};

struct Found {
  std::string_view name;  // valid until the set is written
  double score = 0;
  double distance = 0;  // in the query's unit
};

[[nodiscard]] std::vector<Found> search(const CollectionView& set, const Query& query, Meter& meter);

}  // namespace mneme::kv::geo
