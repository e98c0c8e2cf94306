// The model of hashes.
#include <utility>

#include "sim/store/model/commands/call.h"

namespace mneme::sim::types {

namespace {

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
  for (size_t at = 2; at < c.size(); at += 2)
    if (c[0] != "HSETNX" || !hash.contains(c[at])) hash[c[at]] = c[at + 1];
  return c[0] == "HMSET" ? Expected::status() : hash.size() - before;
}

Expected add_to_field(Call& c) {
  std::string& value = c.open<Hash>(1).emplace(c[2], "0").first->second;
  return c[0] == "HINCRBY" ? add_integer(value, c.number(3), "ERR hash value is not an integer")
                           : add_decimal(value, c[3]);
}

}  // namespace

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
      {kWrites, 6, "HDEL <key> {+<member>} [decimal]", remove_members<Hash>},
      {kWrites, 2, "HGETDEL <key> FIELDS (1|3 <member> <member>) <member>", take_fields, kCurrent},
      {kWrites, 4, "HINCRBY <key> <member> <integer>|HINCRBYFLOAT <key> decimal <decimal>", add_to_field},
  };
  return kRows;
}

}  // namespace mneme::sim::types
