// The model of the geo commands. Their places have keys of their own, and a search looks at all of them.
#include <fmt/format.h>

#include <algorithm>
#include <array>
#include <cmath>
#include <functional>
#include <numbers>

#include "sim/store/model/commands/call.h"

namespace mneme::sim::types {

namespace {

using Degrees = std::array<double, 2>;  // longitude and latitude

constexpr Degrees kLastDegrees{180, 85.05112878};
constexpr int kScoreBits = 52;

// Each bit of a score halves one of the two ranges. bit(number, axis, middle) says whether the upper half stays.
Degrees halve_ranges(const std::function<bool(int, size_t, double)>& bit) {
  Degrees middle{}, reach = kLastDegrees;
  for (int number = kScoreBits - 1; number >= 0; --number) {
    const size_t axis = number % 2 == 1 ? 0 : 1;
    const bool is_upper = bit(number, axis, middle[axis]);
    reach[axis] /= 2;
    middle[axis] += is_upper ? reach[axis] : -reach[axis];
  }
  return middle;
}

Degrees degrees_at(const Call& c, size_t at) { return {std::stod(c[at]), std::stod(c[at + 1])}; }

Degrees degrees_of(double score) {
  return halve_ranges([&](int number, size_t, double) { return (static_cast<uint64_t>(score) >> number & 1) != 0; });
}

// Computes the distance from the chord between the two points.
double kilometres_between(Degrees a, Degrees b) {
  const auto point = [](Degrees degrees) {
    const double longitude = degrees[0] * std::numbers::pi / 180, latitude = degrees[1] * std::numbers::pi / 180;
    return std::array{std::cos(latitude) * std::cos(longitude), std::cos(latitude) * std::sin(longitude),
                      std::sin(latitude)};
  };
  const auto from = point(a), to = point(b);
  const double chord = std::hypot(from[0] - to[0], from[1] - to[1], from[2] - to[2]);
  return 2 * 6372.797560856 * std::asin(std::min(chord / 2, 1.0));  // rounding may make it longer than the diameter
}

Expected add_places(Call& c) {
  auto& set = c.open<SortedSet>(1);
  const size_t before = set.size();
  bool has_changed = false;
  for (size_t at = 2; at < c.size(); at += 3) {
    const Degrees place = degrees_at(c, at);
    uint64_t score = 0;
    halve_ranges([&](int number, size_t axis, double middle) {
      score |= uint64_t{place[axis] >= middle} << number;
      return place[axis] >= middle;
    });
    has_changed |= std::exchange(set[c[at + 2]], static_cast<double>(score)) != static_cast<double>(score);
  }
  if (has_changed) c.notify(1, "zadd");
  return set.size() - before;
}

Expected get_distance(Call& c) {
  const auto& set = c.open<SortedSet>(1);
  if (!set.contains(c[2]) || !set.contains(c[3])) return {};
  const double distance = kilometres_between(degrees_of(set.at(c[2])), degrees_of(set.at(c[3])));
  // Between opposite places, the last bit of the sine is worth 0.2 m.
  if (distance > 20020.733)
    return Selection{
        .from = {{"20020.7337", ""}, {"20020.7338", ""}, {"20020.7340", ""}}, .count = 1, .is_single = true};
  return fmt::format("{:.4f}", distance);
}

Expected search_places(Call& c) {
  const bool stores = c.name_has("STORE");
  SortedSet found = c.open<SortedSet>(stores ? 2 : 1);
  std::erase_if(found, [&](const auto& one) {
    return kilometres_between(degrees_at(c, c.after("FROMLONLAT")), degrees_of(one.second)) >
           std::stod(c[c.after("BYRADIUS")]);
  });
  if (!stores) return Selection{pairs_of(found)};
  c.store_result(1, found, c.lower_name());
  return found.size();
}

}  // namespace

Rows geo_rows() {
  static constexpr Row kRows[] = {
      {kReads, 1, "GEODIST <tag>places <member> <member> km", get_distance, kRedis70},
      {kReads, 2, "GEOSEARCH <tag>places FROMLONLAT <circle>", search_places, kRedis70},
      {kWrites, 2, "GEOADD <tag>places {+<place> <member>}", add_places, kRedis70},
      {kWrites, 1, "GEOSEARCHSTORE <tag>found <tag>places FROMLONLAT <circle>", search_places, kRedis70},
  };
  return kRows;
}

}  // namespace mneme::sim::types
