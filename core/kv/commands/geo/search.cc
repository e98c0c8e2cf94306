#include "core/kv/commands/geo/search.h"

#include <fmt/format.h>

#include <array>
#include <charconv>

#include "core/kv/commands/score.h"
#include "core/kv/commands/sort_in_steps.h"
#include "core/kv/costs/work.h"

namespace mneme::kv::geo {

namespace {

constexpr uint64_t kWorkOfPlace = 128;  // For each place that is tested; see core/kv/costs/work.h.
constexpr uint64_t kWorkOfCorner = 4;

Result<double> parse_number(std::string_view text, std::string_view error) {
  if (const std::optional<double> number = parse_score(text)) return *number;
  return rejected(error);
}

// Takes the words of a query from the front.
class QueryParser {
 public:
  QueryParser(Args args, Syntax syntax, bool may_store, const CollectionView& set)
      : name_(args[0]),
        rest_(args.subspan(syntax == Syntax::kSearchAndStore ? 3 : 2)),
        syntax_(syntax),
        may_store_(may_store),
        set_(set) {
    if (syntax == Syntax::kSearchAndStore) query_.target = args[1];
  }

  Result<Query> parse() {
    if (syntax_ == Syntax::kRadius) TRY(take_place());
    if (syntax_ == Syntax::kRadiusOfMember) TRY(take_member());
    if (!is_search()) TRY(take_radius());
    while (!rest_.empty()) TRY(take_option());
    TRY(check());
    if (query_.count != SIZE_MAX && !query_.order && !query_.takes_any) query_.order = Direction::kForward;
    if (set_.size() == 0) return query_;
    query_.area = shape_ == Given::kPolygon  ? Area::polygon(corners_)
                  : shape_ == Given::kRadius ? Area::circle(centre_, width_)
                                             : Area::box(centre_, width_, height_);
    return query_;
  }

 private:
  enum class Given : uint8_t { kNothing, kMember, kPlace, kRadius, kBox, kPolygon };

  bool is_search() const { return syntax_ >= Syntax::kSearch; }
  Args take(size_t words) { return std::exchange(rest_, rest_.subspan(words)).first(words); }
  bool takes(std::string_view option, size_t values = 0) {
    return has_option(rest_, 0, option, values) && !take(1).empty();
  }

  Result<void> take_option() {
    const auto allows = [&](Given so_far, Given given) {
      return is_search() && (so_far == Given::kNothing || so_far == given);
    };
    const bool may_have_origin = shape_ != Given::kPolygon;
    if (may_have_origin && allows(origin_, Given::kMember) && takes("frommember", 1)) return take_member();
    if (may_have_origin && allows(origin_, Given::kPlace) && takes("fromlonlat", 2)) return take_place();
    if (allows(shape_, Given::kRadius) && takes("byradius", 2)) return take_radius();
    if (allows(shape_, Given::kBox) && takes("bybox", 3)) return take_box();
    if (origin_ == Given::kNothing && allows(shape_, Given::kPolygon) && takes("bypolygon", 1)) return take_polygon();
    if (takes("count", 1)) {
      const int64_t count = TRY(checked_integer(take(1)[0]));
      if (count <= 0) return rejected("ERR COUNT must be > 0");
      query_.count = static_cast<size_t>(count);
    } else if (takes("asc")) {
      query_.order = Direction::kForward;
    } else if (takes("desc")) {
      query_.order = Direction::kBackward;
    } else if (may_store_ && !is_search() &&
               (has_option(rest_, 0, "store", 1) || has_option(rest_, 0, "storedist", 1))) {
      query_.stores_distance = has_option(rest_, 0, "storedist");
      query_.target = take(2)[1];
    } else if (syntax_ == Syntax::kSearchAndStore && takes("storedist")) {
      query_.stores_distance = true;
    } else {
      return take_switch();
    }
    return {};
  }

  Result<void> take_switch() {
    static constexpr std::pair<std::string_view, bool Query::*> kSwitches[] = {{"withdist", &Query::with_distance},
                                                                               {"withhash", &Query::with_score},
                                                                               {"withcoord", &Query::with_place},
                                                                               {"any", &Query::takes_any}};
    for (const auto& [option, field] : kSwitches) {
      if (!takes(option)) continue;
      query_.*field = true;
      return {};
    }
    return rejected(kSyntaxError);
  }

  Result<void> take_place() {
    origin_ = Given::kPlace;
    centre_ = TRY(parse_place(take(2)));
    return {};
  }

  Result<void> take_member() {
    origin_ = Given::kMember;
    const std::string_view name = take(1)[0];
    if (const std::optional<std::string_view> score = set_.find(name)) {
      centre_ = place_of(decode_score(*score));
    } else if (set_.size() > 0) {
      const std::string quoted = quoted_word(name);
      return rejected(fmt::format("ERR member {} does not exist", quoted.substr(1, quoted.size() - 2)));
    }
    return {};
  }

  Result<void> take_radius() {
    shape_ = Given::kRadius;
    width_ = TRY(parse_number(take(1)[0], "ERR need numeric radius"));
    if (width_ < 0) return rejected("ERR radius cannot be negative");
    return take_unit();
  }

  Result<void> take_box() {
    shape_ = Given::kBox;
    width_ = TRY(parse_number(take(1)[0], "ERR need numeric width"));
    height_ = TRY(parse_number(take(1)[0], "ERR need numeric height"));
    if (width_ < 0 || height_ < 0) return rejected("ERR height or width cannot be negative");
    return take_unit();
  }

  Result<void> take_unit() {
    query_.metres_per_unit = TRY(parse_metres_per_unit(take(1)[0]));
    width_ *= query_.metres_per_unit;
    height_ *= query_.metres_per_unit;
    return {};
  }

  Result<void> take_polygon() {
    shape_ = Given::kPolygon;
    const int64_t corners = TRY(checked_integer(take(1)[0], "ERR invalid number of vertices"));
    if (corners < 3 || corners > std::ssize(rest_) / 2)
      return rejected("ERR GEOSEARCH BYPOLYGON must have at least 3 vertices");
    for (corners_.clear(); std::ssize(corners_) < corners;) corners_.push_back(TRY(parse_place(take(2))));
    return {};
  }

  Result<void> check() const {
    if (query_.target && (query_.with_distance || query_.with_score || query_.with_place))
      return rejected(fmt::format("ERR {} is not compatible with WITHDIST, WITHHASH and WITHCOORD options",
                                  is_search() ? "GEOSEARCHSTORE" : "STORE option in GEORADIUS"));
    if (origin_ == Given::kNothing && shape_ != Given::kPolygon)
      return rejected(fmt::format("ERR exactly one of FROMMEMBER or FROMLONLAT can be specified for {}", name_));
    if (shape_ == Given::kNothing)
      return rejected(fmt::format("ERR exactly one of BYRADIUS, BYBOX and BYPOLYGON can be specified for {}", name_));
    if (query_.takes_any && query_.count == SIZE_MAX) return rejected("ERR the ANY argument requires COUNT argument");
    return {};
  }

  std::string_view name_;
  Args rest_;
  Syntax syntax_;
  bool may_store_;
  const CollectionView& set_;
  Query query_;
  Given origin_ = Given::kNothing;
  Given shape_ = Given::kNothing;
  Place centre_;
  double width_ = 0;  // For a circle, the radius.
  double height_ = 0;
  std::vector<Place> corners_;
};

}  // namespace

Result<Place> parse_place(Args words) {
  const double longitude = TRY(parse_number(words[0], kNotAFloat));
  const Place place{longitude, TRY(parse_number(words[1], kNotAFloat))};
  if (place.is_valid()) return place;
  return rejected(fmt::format("ERR invalid longitude,latitude pair {},{}", fixed_text(place.longitude, 6),
                              fixed_text(place.latitude, 6)));
}

std::string fixed_text(double number, int decimals) {
  std::array<char, 352> text{};  // the largest double has 309 digits
  return {text.data(), std::to_chars(text.begin(), text.end(), number, std::chars_format::fixed, decimals).ptr};
}

Result<double> parse_metres_per_unit(std::string_view unit) {
  constexpr std::pair<std::string_view, double> kUnits[] = {{"m", 1}, {"km", 1000}, {"ft", 0.3048}, {"mi", 1609.34}};
  for (const auto& [name, metres] : kUnits)
    if (equals_ignoring_case(unit, name)) return metres;
  return rejected("ERR unsupported unit provided. please use M, KM, FT, MI");
}

Result<Query> Query::parse(Args args, Syntax syntax, bool may_store, const CollectionView& set) {
  return QueryParser(args, syntax, may_store, set).parse();
}

std::vector<Found> search(const CollectionView& set, const Query& query, Meter& meter) {
  std::vector<Found> found;
  if (!query.area) return found;
  const Area& area = *query.area;
  const size_t enough = query.takes_any ? query.count : SIZE_MAX;
  const bool needs_distance = query.order || query.with_distance || query.stores_distance;
  for (const Area::Cell& cell : area.cells()) {
    if (found.size() >= enough) break;
    const size_t begin = set.lower_bound({"", encode_score(static_cast<double>(cell.begin))});
    const size_t end = set.lower_bound({"", encode_score(static_cast<double>(cell.end))});
    set.visit_ranks(begin, end, Direction::kForward, Viewed::kUntilWritten, [&](FieldView field) {
      meter.spend(kWorkOfPlace + kWorkOfCorner * area.corners());
      meter.check();
      const double score = decode_score(field.value);
      if (const Place place = place_of(score); area.contains(place)) {
        meter.reserve(kBytesOfMember);
        found.push_back(
            {field.name, score, needs_distance ? distance_between(area.centre(), place) / query.metres_per_unit : 0});
      }
      return found.size() < enough;
    });
  }
  if (query.order)
    sort_in_steps(found, meter, [nearest_first = query.order == Direction::kForward](const Found& a, const Found& b) {
      return nearest_first ? a.distance < b.distance : a.distance > b.distance;
    });
  found.resize(std::min(found.size(), query.count));
  return found;
}

}  // namespace mneme::kv::geo
