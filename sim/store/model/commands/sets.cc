// The model of sets.
#include <algorithm>

#include "sim/store/model/commands/call.h"

namespace mneme::sim::types {

Expected add_members(Call& c) {
  Set& set = c.open<Set>(1);
  const size_t before = set.size();
  for (const std::string& member : c.from(2)) set.insert(member);
  if (set.size() > before) c.notify(1, "sadd");
  return set.size() - before;
}

namespace {

Expected has_members(Call& c) {
  Array found;
  for (const std::string& member : c.from(2)) found.emplace_back(c.open<Set>(1).contains(member));
  return c[0] == "SISMEMBER" ? found[0] : found;
}

Expected move_member(Call& c) {
  Set& source = c.open<Set>(1);
  if (source.empty()) return 0;
  Set& target = c.open<Set>(2);
  if (c.wrong_type || !source.contains(c[3])) return 0;
  if (c[1] == c[2]) return 1;
  source.erase(c[3]);
  c.notify(1, "srem");
  if (target.insert(c[3]).second) c.notify(2, "sadd");
  return 1;
}

Expected pop_members(Call& c) {
  Set& set = c.open<Set>(1);
  Expected expected = random_members(c, pairs_of(set));
  if (!set.empty() && (c.size() == 2 || c.number(2) > 0)) c.notify(1, "spop");
  if (c.size() == 2) set.erase(c.seen.text);
  for (const protocol::Reply& member : c.seen.elements) set.erase(member.text);
  return expected;
}

Expected combine_sets(Call& c) {
  const size_t first = c.name_has("STORE") || c.name_has("CARD") ? 2 : 1;
  Set result = c.open<Set>(first);
  for (size_t at = first + 1; at < c.size() && c[at] != "LIMIT"; ++at) {
    const Set& other = c.open<Set>(at);
    if (c.name_has("UNION"))
      result.insert(other.begin(), other.end());
    else
      std::erase_if(result, [&](const std::string& member) { return other.contains(member) == c.name_has("DIFF"); });
  }
  if (first == 1) return Selection{pairs_of(result)};
  if (c.name_has("STORE")) c.store_result(1, result, c.lower_name());
  return std::min(std::ssize(result), c.bound("LIMIT"));
}

}  // namespace

Rows set_rows() {
  static constexpr Row kRows[] = {
      {kReads, 1, "SMEMBERS <key>", combine_sets},
      {kReads, 1, "SCARD <key>", [](Call& c) -> Expected { return c.open<Set>(1).size(); }},
      {kReads, 2, "SISMEMBER <key> <member>|SMISMEMBER <key> {<member>}", has_members},
      {kReads, 2, "SRANDMEMBER <key> [<signed count>]",
       [](Call& c) -> Expected { return random_members(c, pairs_of(c.open<Set>(1))); }},
      {kReads, 4, "S<operation> {<key>}", combine_sets},
      {kReads, 1, "SINTERCARD <keys> [LIMIT <count>]", combine_sets},
      {kWrites, 10, "SADD <key> {+(<member>|<member>|<signed count>)}", add_members},
      {kWrites, 5, "SREM <key> {+(<member>|<member>|<signed count>)}", remove_members<Set>},
      {kWrites, 4, "SMOVE <key> <key> <member>", move_member},
      {kWrites, 3, "S<operation>STORE <key> {<key>}", combine_sets},
      {kChooses, 3, "SPOP <key> [<count>]", pop_members},
  };
  return kRows;
}

}  // namespace mneme::sim::types
