#include "core/kv/transactions/private_listings.h"

#include <algorithm>
#include <map>

#include "core/base/check.h"
#include "core/base/text.h"
#include "core/kv/costs/work.h"
#include "core/kv/replies/errors.h"
#include "core/kv/rows/scan_options.h"
#include "core/kv/stored/scan_cursor.h"
#include "core/kv/table/reading.h"
#include "core/protocol/bulk_strings.h"
#include "core/protocol/reply.h"

namespace mneme::kv {

namespace {

constexpr std::string_view kNoKeys = "*0\r\n";

std::vector<std::string> words_of(Args args) { return {args.begin(), args.end()}; }

void put_names(const std::vector<std::string_view>& names, std::string& out) {
  protocol::put_array(out, names.size());
  for (const std::string_view name : names) protocol::put_bulk(out, name);
}

bool passes_always(std::string_view /*name*/, Kind /*kind*/) { return true; }

// Raises the limit, to leave room for the listed keys that the unit has deleted.
std::string raised_limit(int64_t limit, size_t own_keys) {
  return std::to_string(limit + std::min(static_cast<int64_t>(own_keys), INT64_MAX - limit));
}

}  // namespace

std::optional<uint8_t> PrivateListings::database_at_shards() const {
  const Space space = table_.contents.keys.spaces[table_.database];
  return is_first_space(space) ? std::optional(place_of_space(space)) : std::nullopt;
}

std::optional<PrivateListings::OwnKey> PrivateListings::own_key(std::string_view name) const {
  const Keyspaces& keys = table_.contents.keys;
  const Record* record = keys.record_of(HashedKey(name, keys.spaces[table_.database], table_.slot_rules));
  if (record == nullptr) return std::nullopt;
  OwnKey key{name};
  if (is_live(record, table_.clock)) key.now = record->kind();
  const std::optional<uint8_t> database = database_at_shards();
  const auto copy = database ? fetched_.values.find({std::string(name), *database}) : fetched_.values.end();
  if (copy != fetched_.values.end() && copy->second.exists()) key.before = copy->second.kind();
  return key;
}

std::vector<PrivateListings::OwnKey> PrivateListings::own_keys() const {
  const Space selected = table_.contents.keys.spaces[table_.database];
  std::vector<std::string_view> names;
  table_.journal.for_each_written_name([&](std::string_view name, Space space) {
    if (space == selected) names.push_back(name);
  });
  table_.meter.spend(kWorkOfMember * names.size());
  table_.meter.check();
  std::ranges::sort(names);
  names.erase(std::ranges::unique(names).begin(), names.end());
  std::vector<OwnKey> keys;
  keys.reserve(names.size());
  for (const std::string_view name : names) keys.push_back(own_key(name).value());
  return keys;
}

std::optional<std::string_view> PrivateListings::ask_shards(std::vector<std::string> words, std::string_view if_flushed,
                                                            std::string& out, size_t repetition) {
  const std::optional<uint8_t> database = database_at_shards();
  if (!database) return if_flushed;
  OutsideCall call{.database = *database, .words = std::move(words), .repetition = repetition};
  const auto known = unit_.answers.find(call);
  if (known == unit_.answers.end()) {
    if (!wanted_) wanted_ = std::move(call);
    return std::nullopt;
  }
  table_.meter.spend(work_of_keeping(known->second.size()));
  if (!known->second.starts_with('-')) return known->second;
  out += known->second;
  return std::nullopt;
}

std::vector<std::string_view> PrivateListings::corrected(const std::vector<std::string_view>& listed,
                                                         const Filter& passes, bool adds_new) const {
  const auto passes_now = [&](const OwnKey& key) { return key.now && passes(key.name, *key.now); };
  const auto has_passed = [&](const OwnKey& key) { return key.before && passes(key.name, *key.before); };
  std::vector<std::string_view> names;
  for (const std::string_view name : listed)
    if (const std::optional<OwnKey> key = own_key(name); !key || (has_passed(*key) && passes_now(*key)))
      names.push_back(name);
  if (!adds_new) return names;
  for (const OwnKey& key : own_keys())
    if (passes_now(key) && !has_passed(key)) names.push_back(key.name);
  return names;
}

void PrivateListings::count(Args args, const Filter& passes, std::string& out) {
  const std::optional<std::string_view> reply = ask_shards(words_of(args), ":0\r\n", out);
  if (!reply) return;
  int64_t keys = parse_integer(reply->substr(1, reply->size() - 3)).value_or(0);
  for (const OwnKey& key : own_keys()) {
    if (key.before && passes(key.name, *key.before)) --keys;
    if (key.now && passes(key.name, *key.now)) ++keys;
  }
  protocol::put_integer(out, keys);
}

// KEYS pattern
void PrivateListings::list_matching(Args args, std::string& out) {
  const std::optional<std::string_view> reply = ask_shards(words_of(args), kNoKeys, out);
  if (!reply) return;
  GlobBudget glob = glob_budget(*table_.tuning);
  const auto matches = [&](std::string_view name, Kind /*kind*/) { return glob_matches(args[1], name, &glob); };
  const std::vector<std::string_view> names = corrected(protocol::bulk_strings_in(*reply), matches, /*adds_new=*/true);
  table_.meter.spend(glob.steps);
  if (glob.is_spent())
    protocol::put_error(out, kPatternTooSlow);
  else
    put_names(names, out);
}

// CLUSTER COUNTKEYSINSLOT slot, and CLUSTER GETKEYSINSLOT slot count
void PrivateListings::list_slot(Args args, std::string& out) {
  const bool counts = args.size() == 3;
  const std::optional<int64_t> slot = parse_integer(args[2]);
  const std::optional<int64_t> max_keys = counts ? 0 : parse_integer(args[3]);
  if (!slot || !max_keys) return protocol::put_error(out, kNotAnInteger);
  if (*slot < 0 || *slot >= kSlots || *max_keys < 0)
    return protocol::put_error(out, counts ? "ERR Invalid slot" : "ERR Invalid slot or number of keys");
  const auto is_in_slot = [&](std::string_view name, Kind /*kind*/) { return unit_.slot_rules.slot_of(name) == *slot; };
  if (counts) return count(args, is_in_slot, out);

  std::vector<std::string> words = words_of(args);
  words.back() = raised_limit(*max_keys, own_keys().size());
  const std::optional<std::string_view> reply = ask_shards(std::move(words), kNoKeys, out);
  if (!reply) return;
  std::vector<std::string_view> names = corrected(protocol::bulk_strings_in(*reply), is_in_slot, /*adds_new=*/true);
  std::ranges::sort(names);
  names.resize(std::min(names.size(), static_cast<size_t>(*max_keys)));
  put_names(names, out);
}

// The first page has all keys that the unit has created.
void PrivateListings::scan(Args args, std::string& out) {
  const Result<ScanCursor> cursor = parse_scan_cursor(args[1], unit_.layout);
  if (!cursor) return protocol::put_error(out, cursor.error().message);
  ScanOptions options;
  if (const auto wrong = parse_scan_options(args.subspan(2), options)) return protocol::put_error(out, *wrong);
  const std::optional<std::string_view> reply = ask_shards(words_of(args), "*2\r\n$1\r\n0\r\n*0\r\n", out);
  if (!reply) return;
  const ScanReply page = ScanReply::parse(*reply).value_or(ScanReply{.cursor = "0"});
  GlobBudget glob = glob_budget(*table_.tuning);
  const auto matches = [&](std::string_view name, Kind kind) {
    return (!options.type || equals_ignoring_case(*options.type, type_name(kind))) &&
           glob_matches(options.pattern, name, &glob);
  };
  const std::vector<std::string_view> names =
      corrected(protocol::bulk_strings_in(page.keys), matches, *cursor == ScanCursor());
  table_.meter.spend(glob.steps);
  if (glob.is_spent()) return protocol::put_error(out, kPatternTooSlow);
  protocol::put_array(out, 2);
  protocol::put_bulk(out, page.cursor);
  put_names(names, out);
}

// RANDOMKEY
void PrivateListings::pick(Args args, std::string& out) {
  constexpr size_t kMaxTries = 4;
  for (size_t tries = 0; tries < kMaxTries; ++tries) {
    const std::optional<std::string_view> reply = ask_shards(words_of(args), "_\r\n", out, picks_++);
    if (!reply) return;
    const std::vector<std::string_view> listed = protocol::bulk_strings_in(*reply);
    if (listed.empty()) break;
    if (const std::optional<OwnKey> key = own_key(listed.front()); !key || key->now)
      return protocol::put_bulk(out, listed.front());
  }
  // The shards have no keys, or the unit has deleted most of them.
  const std::optional<std::string_view> reply = ask_shards({"keys", "*"}, kNoKeys, out);
  if (!reply) return;
  const std::vector<std::string_view> names =
      corrected(protocol::bulk_strings_in(*reply), passes_always, /*adds_new=*/true);
  if (names.empty())
    protocol::put_null(out);
  else
    protocol::put_bulk(out, names[table_.pick % names.size()]);
}

void PrivateListings::range(Args args, std::string& out) {
  RangeOptions options;
  if (const auto wrong = options.parse(args)) return protocol::put_error(out, *wrong);
  std::vector<OwnKey> own = own_keys();
  std::erase_if(own, [&](const OwnKey& key) { return key.name < options.start || options.ends_before(key.name); });
  std::vector<std::string> words = words_of(args);
  words.insert(words.end(), {"limit", raised_limit(options.limit, own.size())});
  const std::optional<std::string_view> reply = ask_shards(std::move(words), kNoKeys, out);
  if (!reply) return;

  // A key without a value here is read from the table.
  std::map<std::string_view, std::optional<std::string_view>> values;
  const std::vector<std::string_view> listed = protocol::bulk_strings_in(*reply);
  for (size_t at = 0; at + 1 < listed.size(); at += 2)
    if (!own_key(listed[at])) values[listed[at]] = listed[at + 1];
  for (const OwnKey& key : own)
    if (key.now && is_string(*key.now)) values[key.name] = std::nullopt;
  while (std::ssize(values) > options.limit) values.erase(std::prev(values.end()));

  const CommandSpec& get = *store_commands().find("get");
  Reading reading{.store = table_, .now_ms = table_.log_time_ms()};
  protocol::put_array(out, 2 * values.size());
  for (const auto& [name, value] : values) {
    protocol::put_bulk(out, name);
    if (value)
      protocol::put_bulk(out, *value);
    else
      std::get<ReadFunction>(get.execute)(std::array{get.name, name}, reading, out);
  }
}

void PrivateListings::answer(const CommandSpec& spec, Args args, std::string& out) {
  if (spec.is(kNamesSlot)) return list_slot(args, out);
  switch (spec.traits.gather) {
    case Gather::kSum: return count(args, passes_always, out);
    case Gather::kConcatenated: return list_matching(args, out);
    case Gather::kCursor: return scan(args, out);
    case Gather::kAny: return pick(args, out);
    case Gather::kByKey: return range(args, out);
    default: CHECK(!"each listing of clients has one of these ways to gather");
  }
}

}  // namespace mneme::kv
