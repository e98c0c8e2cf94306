// The geo commands. Their places are members of a sorted set (sphere.h).
#include "core/kv/commands/geo/search.h"
#include "core/kv/commands/rows.h"
#include "core/kv/commands/sets/members.h"

namespace mneme::kv::geo {

using namespace protocol;

namespace {

template <class Source>
Result<CollectionView> places_in(Source& source, std::string_view key) {
  if (const std::optional<CollectionView> set = source.collection(key, Type::kSortedSet)) return *set;
  return rejected(kWrongType);
}

std::optional<Place> find_place(const CollectionView& set, std::string_view name) {
  return set.find(name).transform(decode_score).transform(place_of);
}

void put_distance(std::string& out, double distance) { put_bulk(out, fixed_text(distance, 4)); }

void put_coordinates(std::string& out, Place place) {
  put_array(out, 2);
  for (const double degrees : {place.longitude, place.latitude}) {
    std::string text = fixed_text(degrees, 17);
    text.resize(text.find_last_not_of('0') + 1);
    if (text.ends_with('.')) text.pop_back();
    put_double(out, text);
  }
}

// GEOADD key [NX | XX] [CH] (longitude latitude member)...
Result<void> add_places(Args args, Store& store, std::string& out) {
  size_t first = 2;
  while (has_option(args, first, "nx") || has_option(args, first, "xx") || has_option(args, first, "ch")) ++first;
  const Args options = args.subspan(2, first - 2);
  if ((args.size() - first) % 3 != 0 || (has_word(options, "nx") && has_word(options, "xx")))
    return rejected(kSyntaxError);
  store.meter.borrow(args.size() * kBytesOfMember / 2);
  std::vector<std::string> scores;
  scores.reserve(args.size() / 3);
  std::vector<std::string_view> words(args.begin(), args.begin() + static_cast<ptrdiff_t>(first));
  for (size_t at = first; at < args.size(); at += 3) {
    words.push_back(scores.emplace_back(std::to_string(score_of(TRY(parse_place(args.subspan(at, 2)))))));
    words.push_back(args[at + 2]);
  }
  std::get<WriteFunction>(store_commands().find("zadd")->execute)(words, store, out);
  return {};
}

// GEOPOS and GEOHASH: key member...
template <bool as_geohash>
Result<void> get_places(Args args, Reading& reading, std::string& out) {
  const CollectionView set = TRY(places_in(reading, args[1]));
  put_array(out, args.size() - 2);
  for (const std::string_view name : args.subspan(2)) {
    if (const std::optional<Place> place = find_place(set, name)) {
      if (as_geohash)
        put_bulk(out, geohash_of(*place));
      else
        put_coordinates(out, *place);
    } else if (as_geohash) {
      put_null(out);
    } else {
      put_null_array(out);
    }
  }
  return {};
}

// GEODIST key member member [unit]
Result<void> get_distance(Args args, Reading& reading, std::string& out) {
  if (args.size() > 5) return rejected(kSyntaxError);
  const double metres_per_unit = args.size() == 5 ? TRY(parse_metres_per_unit(args[4])) : 1;
  const CollectionView set = TRY(places_in(reading, args[1]));
  const std::optional<Place> from = find_place(set, args[2]);
  const std::optional<Place> to = find_place(set, args[3]);
  if (from && to)
    put_distance(out, distance_between(*from, *to) / metres_per_unit);
  else
    put_null(out);
  return {};
}

Result<void> put_found(const std::vector<Found>& found, const Query& query, Store& store, std::string& out) {
  const size_t details = size_t{query.with_distance} + size_t{query.with_score} + size_t{query.with_place};
  const ReplyBound bound(store, out);
  put_array(out, found.size());
  for (const Found& one : found) {
    store.meter.spend(kWorkOfVisit + details * kWorkOfMember);
    store.meter.check();
    if (details > 0) put_array(out, 1 + details);
    put_bulk(out, one.name);
    if (query.with_distance) put_distance(out, one.distance);
    if (query.with_score) put_integer(out, static_cast<int64_t>(one.score));
    if (query.with_place) put_coordinates(out, place_of(one.score));
    TRY(check_reply_size(out, bound));
  }
  return {};
}

template <Syntax syntax>
Result<void> search_places(Args args, Reading& reading, std::string& out) {
  const CollectionView set = TRY(places_in(reading, args[1]));
  const Query query = TRY(Query::parse(args, syntax, /*may_store=*/false, set));
  return put_found(search(set, query, reading.store.meter), query, reading.store, out);
}

template <Syntax syntax>
Result<void> search_and_store(Args args, Store& store, std::string& out) {
  constexpr bool kIsSearch = syntax == Syntax::kSearchAndStore;
  const CollectionView set = TRY(places_in(store, args[kIsSearch ? 2 : 1]));
  const Query query = TRY(Query::parse(args, syntax, /*may_store=*/true, set));
  const std::vector<Found> found = search(set, query, store.meter);
  if (!query.target) return put_found(found, query, store, out);
  std::vector<ScoredMember> members;
  members.reserve(found.size());
  for (const Found& one : found) members.push_back({one.name, query.stores_distance ? one.distance : one.score});
  store_members(store, *query.target, Type::kSortedSet, members, kIsSearch ? "geosearchstore" : "georadiusstore", out);
  return {};
}

// The set, and the key after the last STORE or STOREDIST.
template <size_t first_option>
KeyRanges keys_of_radius(Args args) {
  KeyRanges keys{args.subspan(1, 1)};
  for (size_t at = first_option; at < args.size(); ++at)
    if (has_option(args, at, "store", 1) || has_option(args, at, "storedist", 1)) keys[1] = args.subspan(++at, 1);
  return keys;
}

using enum Syntax;
constexpr CommandFlags kFinds = kRead | kLongReply | kVersion4;
constexpr CommandFlags kFindsOrStores = kGrow | kLongReply | kVersion4;
// clang-format off
constexpr CommandSpec kGeoRows[] = {
  {"geoadd", -5, kGrow | kVersion4, 1, 1, 1, "geo", "3.2.0", "Adds places to a sorted set, or moves them", replying<add_places>, {.needs = acl::kOnlyWrites, .is_cheap = true}},
  {"geodist", -4, kRead | kVersion4, 1, 1, 1, "geo", "3.2.0", "Returns the distance between two places", replying<get_distance>, {.is_cheap = true}},
  {"geohash", -2, kRead | kVersion4, 1, 1, 1, "geo", "3.2.0", "Returns the geohashes of places", replying<get_places<true>>, {.is_cheap = true}},
  {"geopos", -2, kRead | kVersion4, 1, 1, 1, "geo", "3.2.0", "Returns the longitudes and latitudes of places", replying<get_places<false>>, {.is_cheap = true}},
  {"georadius", -6, kFindsOrStores, 1, 1, 1, "geo", "3.2.0", "Finds or stores the places around a point", replying<search_and_store<kRadius>>, {.find_keys = keys_of_radius<6>, .needs = acl::kCopiesToSecondKey}},
  {"georadius_ro", -6, kFinds, 1, 1, 1, "geo", "3.2.10", "Finds the places around a point", replying<search_places<kRadius>>},
  {"georadiusbymember", -5, kFindsOrStores, 1, 1, 1, "geo", "3.2.0", "Finds or stores the places around a member", replying<search_and_store<kRadiusOfMember>>, {.find_keys = keys_of_radius<5>, .needs = acl::kCopiesToSecondKey}},
  {"georadiusbymember_ro", -5, kFinds, 1, 1, 1, "geo", "3.2.10", "Finds the places around a member", replying<search_places<kRadiusOfMember>>},
  {"geosearch", -7, kFinds, 1, 1, 1, "geo", "6.2.0", "Finds the places in a circle, box or polygon", replying<search_places<kSearch>>},
  {"geosearchstore", -8, kGrow | kVersion4, 1, 2, 1, "geo", "6.2.0", "Stores the places in a circle, box or polygon", replying<search_and_store<kSearchAndStore>>, {.needs = acl::kStoresInFirstKey}},
};
// clang-format on

}  // namespace

}  // namespace mneme::kv::geo

std::span<const mneme::kv::CommandSpec> mneme::kv::geo_commands() { return geo::kGeoRows; }
