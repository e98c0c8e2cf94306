// The model of the commands on keys of any type.
#include <algorithm>

#include "sim/store/model/commands/call.h"

namespace mneme::sim::types {

namespace {

Expected time_to_live(Call& c) {
  if (c.stored(1) == nullptr) return -2;
  const int64_t ttl_ms = c.stored(1)->ttl_ms, unit = c[0] == "TTL" ? 1000 : 1;
  return ttl_ms == 0 ? -1 : Expected(ttl_ms / unit, kTimeToleranceMs / unit);
}

Expected type_of_key(Call& c) {
  constexpr const char* kNames[] = {"string", "hash", "list", "set", "zset", "stream"};
  return Expected::status(c.stored(1) != nullptr ? kNames[c.stored(1)->value.index()] : "none");
}

Expected count_keys(Call& c) {
  return std::ranges::count_if(c.from(1), [&](const std::string& key) { return c.keys.contains(key); });
}

Expected delete_keys(Call& c) {
  size_t deleted = 0;
  for (const std::string& key : c.from(1)) deleted += c.keys.erase(key);
  return deleted;
}

Expected expire_key(Call& c) {
  Stored* stored = c.stored(1);
  if (stored == nullptr || c.has(stored->ttl_ms == 0 ? "XX" : "NX")) return 0;
  if (c.number(2) <= 0) return c.keys.erase(c[1]);
  stored->ttl_ms = c.number(2) * (c[0] == "EXPIRE" ? 1000 : 1);
  return 1;
}

Expected persist_key(Call& c) { return c.stored(1) != nullptr && std::exchange(c.stored(1)->ttl_ms, 0) != 0; }

Expected rename_key(Call& c) {
  if (c.stored(1) == nullptr) return Expected::error("ERR no such key");
  if (c.name_has("NX") && c.stored(2) != nullptr) return 0;
  const auto old = c.keys.extract(c[1]);
  c.keys[c[2]] = old.mapped();
  return c.name_has("NX") ? 1 : Expected::status();
}

Expected copy_key(Call& c) {
  Keys& target = c.state.databases[c.option("DB", c.state.selected)];
  if (c[1] == c[2] && &target == &c.keys) return Expected::error("ERR source and destination objects are the same");
  if (c.stored(1) == nullptr || (target.contains(c[2]) && !c.has("REPLACE"))) return 0;
  target[c[2]] = *c.stored(1);
  return 1;
}

Expected sort_as_text(Call& c) {
  List elements;
  if (const Stored* stored = c.stored(1); stored != nullptr && !std::holds_alternative<Hash>(stored->value))
    for (const auto& [member, score] : pairs_of(stored->value)) elements.push_back(member);
  if (elements.empty()) elements = c.open<List>(1);
  std::ranges::sort(elements);
  if (c.has("DESC")) std::ranges::reverse(elements);
  elements = limited(c, elements);
  if (!c.has("STORE")) return array_of(elements);
  c.store(c.after("STORE"), elements);
  return elements.size();
}

}  // namespace

Rows key_rows() {
  static constexpr Row kRows[] = {
      {kReads, 4, "[P]TTL <key>", time_to_live},
      {kWrites, 1, "EXPIRE <key> <seconds>", expire_key},
      {kReads, 1, "TYPE <key>", type_of_key},
      {kReads, 1, "(EXISTS|TOUCH) {<key>}", count_keys},
      {kReads, 1, "SORT_RO <key> ALPHA [ASC|DESC] [<limit>]", sort_as_text},
      {kWrites, 2, "SORT <key> ALPHA [DESC] [<limit>] [STORE <tag>any]", sort_as_text},
      {kWrites, 1, "(DEL|UNLINK) [<key>] <tag>any", delete_keys},
      {kWrites, 1, "(EXPIRE|EXPIREAT) <key> <-1..0>", expire_key},
      {kWrites, 2, "(EXPIRE <key> <seconds>|PEXPIRE <key> <seconds>000) [NX|XX]", expire_key},
      {kWrites, 2, "PERSIST <key>", persist_key},
      {kWrites, 2, "RENAME[NX] <own key> <key>", rename_key},
      {kWrites, 3, "COPY <own key> <key> (||DB <database>) (|REPLACE|REPLACE)", copy_key},
  };
  return kRows;
}

}  // namespace mneme::sim::types
