// The model of hashes.
#include <optional>
#include <utility>

#include "sim/store/model/commands/deadlines.h"

namespace mneme::sim::types {

namespace {

// The field deadlines of the hash at position 1. They stay empty for a key of another type, whose hash is empty.
std::map<std::string, Moment>& field_deadlines(Call& c) {
  c.open<Hash>(1);
  return c.stored(1)->field_deadlines;
}

Expected delete_fields(Call& c) {
  for (const std::string& name : c.from(2)) field_deadlines(c).erase(name);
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
  const size_t before = c.open<Hash>(1).size();
  Array values;
  for (const std::string& name : c.from(4)) {
    const auto field = c.open<Hash>(1).extract(name);
    values.push_back(field ? field.mapped() : Expected());
    field_deadlines(c).erase(name);
  }
  if (c.open<Hash>(1).size() < before) c.notify(1, "hdel");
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
    field_deadlines(c).erase(c[at]);
  }
  if (c[0] != "HSETNX" || hash.size() > before) c.notify(1, "hset");
  return c[0] == "HMSET" ? Expected::status() : hash.size() - before;
}

Expected add_to_field(Call& c) {
  std::string& value = c.open<Hash>(1).emplace(c[2], "0").first->second;
  c.notify(1, c.lower_name());
  return c[0] == "HINCRBY" ? add_integer(value, c.number(3), "ERR hash value is not an integer")
                           : add_decimal(value, c[3]);
}

std::span<const std::string> listed_fields(const Call& c) { return c.from(c.after("FIELDS") + 1); }

Deadline deadline_of_field(Call& c, const std::string& name) {
  return field_deadlines(c).contains(name) ? field_deadlines(c).at(name) : Deadline();
}

Expected field_times_to_live(Call& c) {
  Array replies;
  for (const std::string& name : listed_fields(c))
    replies.push_back(c.open<Hash>(1).contains(name) ? shown_deadline(c, deadline_of_field(c, name)) : -2);
  return replies;
}

// Returns the reply of HEXPIRE or HPERSIST for the field, which is positive after a change.
Range expire_field(Call& c, const std::string& name, const Deadline& wanted) {
  if (!c.open<Hash>(1).contains(name)) return {-2, -2};
  if (!wanted) return field_deadlines(c).erase(name) > 0 ? Range{1, 1} : Range{-1, -1};
  Deadline deadline = c[0] == "HSETEX" ? wanted : deadline_of_field(c, name);  // there, NX and XX concern the key
  const Range reply = c[0] == "HSETEX" ? Range{1, 1} : change_deadline(c, deadline, *wanted);
  if (reply.max_value == 0) return reply;
  field_deadlines(c)[name] = *deadline;
  if (!has_passed(c, *wanted)) return reply;
  field_deadlines(c).erase(name);
  c.open<Hash>(1).erase(name);
  return {2, 2};
}

// HEXPIRE, HPERSIST, HGETEX and their relatives
Expected expire_fields(Call& c) {
  const Deadline wanted = c.name_has("EXPIRE") ? deadline_from(c, c[0], 2) : deadline_option(c);
  const bool gets = c[0] == "HGETEX";
  const Hash& hash = c.open<Hash>(1);
  Array replies;
  bool has_changed = false;
  for (const std::string& name : listed_fields(c)) {
    replies.push_back(hash.contains(name) ? hash.at(name) : Expected());
    if (gets && c[2] == "FIELDS") continue;
    const Range reply = expire_field(c, name, wanted);
    has_changed |= reply.max_value > 0;
    if (!gets) replies.back() = reply;
  }
  if (has_changed) c.notify(1, !wanted ? "hpersist" : has_passed(c, *wanted) ? "hexpired" : "hexpire");
  return replies;
}

Expected set_and_expire(Call& c) {
  Hash& hash = c.open<Hash>(1);
  const auto pairs = listed_fields(c);
  if (c.wrong_type || c.has(hash.empty() ? "XX" : "NX")) return 0;
  for (size_t at = 0; at < pairs.size(); at += 2)
    if (c.has(hash.contains(pairs[at]) ? "FNX" : "FXX")) return 0;
  const Deadline deadline = deadline_option(c);
  // The store sends no `new` for a key that the same command deletes, and does not count that as a change.
  if (deadline && has_passed(c, *deadline)) c.state.effects.are_known &= hash.contains(pairs[0]);
  for (size_t at = 0; at < pairs.size(); at += 2) {
    hash[pairs[at]] = pairs[at + 1];
    if (!c.has("KEEPTTL")) expire_field(c, pairs[at], deadline);
  }
  c.notify(1, "hset");
  if (deadline) c.notify(1, "hexpire");
  if (deadline && has_passed(c, *deadline)) c.notify(1, "hexpired");
  return 1;
}

}  // namespace

Rows field_expiry_rows() {
  static constexpr Row kRows[] = {
      {kReads, 4, "H[P](TTL|TTL|TTL|EXPIRETIME) <key> <fields>", field_times_to_live, kCurrent},
      {kWrites, 3, "(HEXPIRE <key> <field seconds>|HPEXPIRE <key> <ms>) [<condition>] <fields>", expire_fields,
       kCurrent},
      {kWrites, 1, "(HEXPIREAT <key> <date>|HPEXPIREAT <key> (1|<date>500)) [<condition>] <fields>", expire_fields,
       kCurrent},
      {kWrites, 2, "HPERSIST <key> <fields>", expire_fields, kCurrent},
      {kWrites, 2, "HGETEX <key> (|PERSIST|EX <field seconds>|<expiry>|<expiry>) <fields>", expire_fields, kCurrent},
      {kWrites, 4,
       "HSETEX <key> (||||NX|XX) (||||FNX|FXX) (|KEEPTTL|EX <field seconds>|<expiry>|<expiry>) FIELDS (1|2 <member> "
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
