#include "core/kv/commands/geo/sphere.h"

#include <algorithm>
#include <array>
#include <cmath>
#include <numbers>
#include <utility>

namespace mneme::kv::geo {

namespace {

constexpr double kPi = std::numbers::pi;
constexpr double kRadiansPerDegree = kPi / 180;
constexpr double kEarthRadius = 6372797.560856;
constexpr double kLastLongitude = 180;
constexpr double kLastLatitude = 85.05112878;
constexpr int kFinestLevel = 26;

// --- Trigonometry by Taylor series, because the last bit of libm's results depends on its version and on the processor

constexpr auto kSineTerms = [] {
  std::array<double, 12> terms{-1.0 / 6};
  for (size_t n = 1; n < terms.size(); ++n) terms[n] = -terms[n - 1] / static_cast<double>((2 * n + 2) * (2 * n + 3));
  return terms;
}();

constexpr auto kArcSineTerms = [] {
  std::array<double, 25> terms{1.0 / 6};
  for (size_t n = 1; n < terms.size(); ++n)
    terms[n] =
        terms[n - 1] * static_cast<double>((2 * n + 1) * (2 * n + 1)) / static_cast<double>((2 * n + 2) * (2 * n + 3));
  return terms;
}();

// x + terms[0] x^3 + terms[1] x^5 + ...
double odd_series(double x, std::span<const double> terms) {
  const double square = x * x;
  if (square < 0x1p-12) terms = terms.first(5);  // the others are below the last bit
  double sum = 0;
  for (size_t n = terms.size(); n-- > 0;) sum = (sum + terms[n]) * square;
  return x + x * sum;
}

// x must lie between -3/2 pi and 3/2 pi.
double sine(double x) { return odd_series(x > kPi / 2 ? kPi - x : x < -kPi / 2 ? -kPi - x : x, kSineTerms); }
double cosine(double x) { return sine(kPi / 2 - std::abs(x)); }

// Clamps x to [-1, 1].
double arc_sine(double x) {
  const double size = std::min(std::abs(x), 1.0);
  const double angle = size <= 0.5 ? odd_series(size, kArcSineTerms)
                                   : kPi / 2 - 2 * odd_series(std::sqrt((1 - size) / 2), kArcSineTerms);
  return x < 0 ? -angle : angle;
}

// The angle of the vector (x, y), from -pi to pi.
double angle_of(double x, double y) {
  const double length = std::sqrt(x * x + y * y);
  if (length == 0) return 0;
  const double from_axis =
      std::abs(y) <= std::abs(x) ? arc_sine(std::abs(y) / length) : kPi / 2 - arc_sine(std::abs(x) / length);
  const double angle = x < 0 ? kPi - from_axis : from_axis;
  return y < 0 ? -angle : angle;
}

// --- Cells

// Moves bit n to bit 2n.
uint64_t spread_bits(uint64_t bits) {
  bits = (bits | bits << 16) & 0x0000ffff0000ffff;
  bits = (bits | bits << 8) & 0x00ff00ff00ff00ff;
  bits = (bits | bits << 4) & 0x0f0f0f0f0f0f0f0f;
  bits = (bits | bits << 2) & 0x3333333333333333;
  return (bits | bits << 1) & 0x5555555555555555;
}

uint64_t gather_bits(uint64_t bits) {
  bits &= 0x5555555555555555;
  bits = (bits | bits >> 1) & 0x3333333333333333;
  bits = (bits | bits >> 2) & 0x0f0f0f0f0f0f0f0f;
  bits = (bits | bits >> 4) & 0x00ff00ff00ff00ff;
  bits = (bits | bits >> 8) & 0x0000ffff0000ffff;
  return (bits | bits >> 16) & 0xffffffff;
}

uint64_t interleaved(int64_t column, int64_t row) {
  return spread_bits(static_cast<uint64_t>(column)) << 1 | spread_bits(static_cast<uint64_t>(row));
}

// The range from -last to last, in 2^level steps.
struct Axis {
  double last;
  int level = kFinestLevel;

  int64_t steps() const { return int64_t{1} << level; }
  int64_t step_of(double degrees) const {
    const double share = (degrees + last) / (2 * last);
    return std::clamp<int64_t>(static_cast<int64_t>(share * static_cast<double>(steps())), 0, steps() - 1);
  }
  double start_of(int64_t step) const {
    return -last + static_cast<double>(step) / static_cast<double>(steps()) * (2 * last);
  }
  double middle_of(uint64_t step) const {
    return std::min((start_of(static_cast<int64_t>(step)) + start_of(static_cast<int64_t>(step) + 1)) / 2, last);
  }
};

double distance_in_latitude(Place a, Place b) {
  return kEarthRadius * std::abs(b.latitude * kRadiansPerDegree - a.latitude * kRadiansPerDegree);
}

// The level whose cells are a few times the radius wide. Valkey begins at the same one, so a search without ASC or DESC
// mostly returns the same order.
int level_for(double radius, double latitude) {
  constexpr double kHalfEquator = 20037726.37;
  int level = -1;
  while (radius < kHalfEquator && level < 2 * kFinestLevel) {
    radius *= 2;
    ++level;
  }
  level -= (std::abs(latitude) > 66 ? 1 : 0) + (std::abs(latitude) > 80 ? 1 : 0);
  return std::clamp(level, 1, kFinestLevel);
}

}  // namespace

bool Place::is_valid() const { return std::abs(longitude) <= kLastLongitude && std::abs(latitude) <= kLastLatitude; }

uint64_t score_of(Place place) {
  return interleaved(Axis{kLastLongitude}.step_of(place.longitude), Axis{kLastLatitude}.step_of(place.latitude));
}

Place place_of(double score) {
  const auto bits = static_cast<uint64_t>(std::clamp(score, 0.0, 0x1p63));
  return {Axis{kLastLongitude}.middle_of(gather_bits(bits >> 1)), Axis{kLastLatitude}.middle_of(gather_bits(bits))};
}

std::string geohash_of(Place place) {
  constexpr std::string_view kAlphabet = "0123456789bcdefghjkmnpqrstuvwxyz";
  const uint64_t bits = interleaved(Axis{kLastLongitude}.step_of(place.longitude), Axis{90}.step_of(place.latitude));
  std::string text;
  for (int shift = 2 * kFinestLevel - 5; shift >= 0; shift -= 5) text += kAlphabet[bits >> shift & 31];
  return text + '0';
}

// The haversine formula.
double distance_between(Place a, Place b) {
  const double across = sine((b.longitude * kRadiansPerDegree - a.longitude * kRadiansPerDegree) / 2);
  if (across == 0) return distance_in_latitude(a, b);
  const double from = a.latitude * kRadiansPerDegree;
  const double to = b.latitude * kRadiansPerDegree;
  const double along = sine((to - from) / 2);
  return 2 * kEarthRadius * arc_sine(std::sqrt(along * along + cosine(from) * cosine(to) * across * across));
}

// A degree of longitude is shortest at the area's highest latitude.
Area::Area(Shape shape, Place centre, double half_width, double half_height)
    : shape_(shape), centre_(centre), half_width_(half_width), half_height_(half_height) {
  constexpr double kForRounding = 1e-9;
  reach_.latitude = half_height / kEarthRadius / kRadiansPerDegree + kForRounding;
  const double highest = std::min(std::abs(centre.latitude) + reach_.latitude, kLastLatitude);
  const double share = sine(std::min(half_width / kEarthRadius, kPi) / 2) / cosine(highest * kRadiansPerDegree);
  reach_.longitude = 2 * arc_sine(share * (1 + kForRounding)) / kRadiansPerDegree + kForRounding;
}

Area Area::circle(Place centre, double radius) { return {Shape::kCircle, centre, radius, radius}; }

Area Area::box(Place centre, double width, double height) { return {Shape::kBox, centre, width / 2, height / 2}; }

// The centre is the direction of the corners' sum.
Area Area::polygon(std::vector<Place> corners) {
  double x = 0, y = 0, z = 0;
  for (const Place corner : corners) {
    const double from_axis = cosine(corner.latitude * kRadiansPerDegree);
    x += from_axis * cosine(corner.longitude * kRadiansPerDegree);
    y += from_axis * sine(corner.longitude * kRadiansPerDegree);
    z += sine(corner.latitude * kRadiansPerDegree);
  }
  const double latitude = angle_of(std::sqrt(x * x + y * y), z) / kRadiansPerDegree;
  Area area(Shape::kPolygon, {angle_of(x, y) / kRadiansPerDegree, std::clamp(latitude, -kLastLatitude, kLastLatitude)},
            0, 0);
  for (const Place corner : corners) {
    area.half_height_ = std::max(area.half_height_, distance_between(area.centre_, corner));
    area.reach_.longitude = std::max(area.reach_.longitude, std::abs(corner.longitude - area.centre_.longitude));
    area.reach_.latitude = std::max(area.reach_.latitude, std::abs(corner.latitude - area.centre_.latitude));
  }
  area.corners_ = std::move(corners);
  return area;
}

bool Area::contains(Place place) const {
  const double across = std::abs(place.longitude - centre_.longitude);
  if (std::abs(place.latitude - centre_.latitude) > reach_.latitude ||
      std::min(across, 360 - across) > reach_.longitude)
    return false;
  if (shape_ == Shape::kCircle) return distance_between(centre_, place) <= half_width_;
  if (shape_ == Shape::kBox)
    return distance_in_latitude(place, centre_) <= half_height_ &&
           distance_between(place, {centre_.longitude, place.latitude}) <= half_width_;
  bool is_inside = false;  // changes at each side east of the place
  for (Place from = corners_.back(); const Place to : corners_) {
    if ((from.latitude > place.latitude) != (to.latitude > place.latitude) &&
        place.longitude <
            (from.longitude - to.longitude) * (place.latitude - to.latitude) / (from.latitude - to.latitude) +
                to.longitude)
      is_inside = !is_inside;
    from = to;
  }
  return is_inside;
}

std::vector<Area::Cell> Area::cells() const {
  const double west = centre_.longitude - reach_.longitude;
  const double east = centre_.longitude + reach_.longitude;
  const double south = std::max(centre_.latitude - reach_.latitude, -kLastLatitude);
  const double north = std::min(centre_.latitude + reach_.latitude, kLastLatitude);
  const double radius =
      shape_ == Shape::kCircle ? half_width_ : std::sqrt(half_width_ * half_width_ + half_height_ * half_height_);
  for (int level = level_for(radius, centre_.latitude);; --level) {
    const Axis columns{kLastLongitude, level};
    const Axis rows{kLastLatitude, level};
    const int64_t column = columns.step_of(centre_.longitude);
    const int64_t row = rows.step_of(centre_.latitude);
    if (level > 1 && (columns.start_of(column - 1) > west || columns.start_of(column + 2) < east ||
                      rows.start_of(row - 1) > south || rows.start_of(row + 2) < north))
      continue;
    constexpr std::pair<int, int> kNeighbours[] = {{0, 0}, {0, 1},  {0, -1}, {1, 0},  {-1, 0},
                                                   {1, 1}, {-1, 1}, {1, -1}, {-1, -1}};
    std::vector<Cell> cells;
    for (const auto& [right, up] : kNeighbours) {
      const int64_t x = column + right;
      const int64_t y = row + up;
      if (y < 0 || y >= rows.steps() || rows.start_of(y) > north || rows.start_of(y + 1) < south ||
          columns.start_of(x) > east || columns.start_of(x + 1) < west)
        continue;
      const uint64_t bits = interleaved(x & (columns.steps() - 1), y);  // The columns wrap around.
      const int shift = 2 * (kFinestLevel - level);
      if (const Cell cell{bits << shift, (bits + 1) << shift}; std::ranges::count(cells, cell) == 0)
        cells.push_back(cell);
    }
    return cells;
  }
}

}  // namespace mneme::kv::geo
