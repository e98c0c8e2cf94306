// The model of hashes.
#include <optional>
#include <utility>

#include "sim/store/model/commands/call.h"

namespace mneme::sim::types {

namespace {

// Of the hash at position 1. For a key of another type they stay empty, because its hash is.
std::map<std::string, int64_t>& field_ttls(Call& c) {
  c.open<Hash>(1);
  return c.stored(1)->field_ttls_ms;
}

Expected delete_fields(Call& c) {
  for (const std::string& name : c.from(2)) field_ttls(c).erase(name);
  return remove_members<Hash>(c);
}

Expected whole_hash(Call& c) {
  Pairs pairs = pairs_of(c.open<Hash>(1));
  if (c[0] == "HVALS")
    for (auto& [name, value] : pairs) std::swap(name, value);
  return Selection{std::move(pairs), c[0] == "HGETALL"};
}

Expected get_fields(Call& c) {
  const Hash& hash = c.open<Hash>(1);
  Array values;
  for (const std::string& name : c.from(2)) values.push_back(hash.contains(name) ? hash.at(name) : Expected());
  return c[0] == "HGET" ? values[0] : values;
}

Expected take_fields(Call& c) {
  Array values;
  for (const std::string& name : c.from(4)) {
    const auto field = c.open<Hash>(1).extract(name);
    values.push_back(field ? field.mapped() : Expected());
    field_ttls(c).erase(name);
  }
  return values;
}

Expected field_length(Call& c) {
  const Hash& hash = c.open<Hash>(1);
  return hash.contains(c[2]) ? hash.at(c[2]).size() : 0;
}

Expected set_fields(Call& c) {
  Hash& hash = c.open<Hash>(1);
  const size_t before = hash.size();
  for (size_t at = 2; at < c.size() && (c[0] != "HSETNX" || !hash.contains(c[at])); at += 2) {
    hash[c[at]] = c[at + 1];
    field_ttls(c).erase(c[at]);
  }
  return c[0] == "HMSET" ? Expected::status() : hash.size() - before;
}

Expected add_to_field(Call& c) {
  std::string& value = c.open<Hash>(1).emplace(c[2], "0").first->second;
  return c[0] == "HINCRBY" ? add_integer(value, c.number(3), "ERR hash value is not an integer")
                           : add_decimal(value, c[3]);
}

std::span<const std::string> listed_fields(const Call& c) { return c.from(c.after("FIELDS") + 1); }

Expected field_times_to_live(Call& c) {
  const int64_t unit = c[0] == "HTTL" ? 1000 : 1;
  Array replies;
  for (const std::string& name : listed_fields(c)) {
    if (field_ttls(c).contains(name))
      replies.emplace_back(field_ttls(c).at(name) / unit, kTimeToleranceMs / unit);
    else
      replies.emplace_back(c.open<Hash>(1).contains(name) ? -1 : -2);
  }
  return replies;
}

// For a field that exists. Without a time it persists. Returns the reply of HEXPIRE or HPERSIST.
int give_ttl(Call& c, const std::string& name, std::optional<int64_t> ttl_ms) {
  const bool had_ttl = field_ttls(c).erase(name) > 0;
  if (!ttl_ms) return had_ttl ? 1 : -1;
  if (*ttl_ms == 0) return 2 * static_cast<int>(c.open<Hash>(1).erase(name));
  field_ttls(c)[name] = *ttl_ms;
  return 1;
}

// GT and LT come with a time that no field has, because the model cannot compare two equal ones.
Expected expire_fields(Call& c) {
  std::optional<int64_t> ttl_ms;
  if (c[0] != "HPERSIST") ttl_ms = c.number(2) * (c[0] == "HEXPIRE" ? 1000 : 1);
  Array replies;
  for (const std::string& name : listed_fields(c)) {
    const int64_t old_ms = field_ttls(c).contains(name) ? field_ttls(c).at(name) : INT64_MAX;
    const bool is_refused = c.has(old_ms == INT64_MAX ? "XX" : "NX") || c.has(ttl_ms < old_ms ? "GT" : "LT");
    replies.emplace_back(!c.open<Hash>(1).contains(name) ? -2 : is_refused ? 0 : give_ttl(c, name, ttl_ms));
  }
  return replies;
}

std::optional<int64_t> optional_ttl(const Call& c) {
  if (c.has("EX")) return 1000 * c.option("EX", 0);
  return c.has("PX") ? std::optional(c.option("PX", 0)) : std::nullopt;
}

Expected get_and_expire(Call& c) {
  const Hash& hash = c.open<Hash>(1);
  Array values;
  for (const std::string& name : listed_fields(c)) {
    values.push_back(hash.contains(name) ? hash.at(name) : Expected());
    if (hash.contains(name) && c[2] != "FIELDS") give_ttl(c, name, optional_ttl(c));
  }
  return values;
}

Expected set_and_expire(Call& c) {
  Hash& hash = c.open<Hash>(1);
  const auto pairs = listed_fields(c);
  if (c.wrong_type || c.has(hash.empty() ? "XX" : "NX")) return 0;
  for (size_t at = 0; at < pairs.size(); at += 2)
    if (c.has(hash.contains(pairs[at]) ? "FNX" : "FXX")) return 0;
  for (size_t at = 0; at < pairs.size(); at += 2) {
    hash[pairs[at]] = pairs[at + 1];
    if (!c.has("KEEPTTL")) give_ttl(c, pairs[at], optional_ttl(c));
  }
  return 1;
}

}  // namespace

Rows field_expiry_rows() {
  static constexpr Row kRows[] = {
      {kReads, 4, "H[P]TTL <key> <fields>", field_times_to_live, kCurrent},
      {kWrites, 3, "(HEXPIRE <key> <field seconds>|HPEXPIRE <key> <seconds>000) (||NX|XX) <fields>", expire_fields,
       kCurrent},
      {kWrites, 1, "HEXPIRE <key> (50000000 GT <fields>|950000000 XX LT <fields>|0 LT <fields>)", expire_fields,
       kCurrent},
      {kWrites, 2, "HPERSIST <key> <fields>", expire_fields, kCurrent},
      {kWrites, 2, "HGETEX <key> (|PERSIST|EX <field seconds>|PX <seconds>000) <fields>", get_and_expire, kCurrent},
      {kWrites, 4,
       "HSETEX <key> (||||NX|XX) (||||FNX|FXX) (|KEEPTTL|EX <field seconds>|PX <seconds>000) FIELDS (1|2 <member> "
       "<value>) <member> <value>",
       set_and_expire, kCurrent},
  };
  return kRows;
}

Rows hash_rows() {
  static constexpr Row kRows[] = {
      {kReads, 1, "HGETALL <key>", whole_hash},
      {kReads, 1, "(HKEYS|HVALS) <key>", whole_hash},
      {kReads, 3, "HGET <key> <member>|HMGET <key> {<member>}", get_fields},
      {kReads, 1, "HEXISTS <key> <member>", [](Call& c) -> Expected { return c.open<Hash>(1).contains(c[2]); }},
      {kReads, 1, "HLEN <key>", [](Call& c) -> Expected { return c.open<Hash>(1).size(); }},
      {kReads, 1, "HSTRLEN <key> <member>", field_length},
      {kReads, 2, "HRANDFIELD <key> (|<signed count>|<signed count> WITHVALUES)",
       [](Call& c) -> Expected { return random_members(c, pairs_of(c.open<Hash>(1))); }},
      {kWrites, 7, "(HSET|HSET|HMSET) <key> {+<member> <value>}", set_fields},
      {kWrites, 2, "HSETNX <key> <member> <value>", set_fields},
      {kWrites, 6, "HDEL <key> {+<member>} [decimal]", delete_fields},
      {kWrites, 2, "HGETDEL <key> FIELDS (1|3 <member> <member>) <member>", take_fields, kCurrent},
      {kWrites, 4, "HINCRBY <key> <member> <integer>|HINCRBYFLOAT <key> decimal <decimal>", add_to_field},
  };
  return kRows;
}

}  // namespace mneme::sim::types
