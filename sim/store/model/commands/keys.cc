// The model of the commands on keys of any type.
#include <algorithm>

#include "sim/store/model/commands/deadlines.h"

namespace mneme::sim::types {

namespace {

Expected time_to_live(Call& c) { return c.stored(1) != nullptr ? shown_deadline(c, c.stored(1)->deadline) : -2; }

Expected type_of_key(Call& c) { return Expected::status(c.stored(1) != nullptr ? c.stored(1)->type() : "none"); }

Expected count_keys(Call& c) {
  return std::ranges::count_if(c.from(1), [&](const std::string& key) { return c.keys.contains(key); });
}

Expected delete_keys(Call& c) {
  size_t deleted = 0;
  for (size_t at = 1; at < c.size(); ++at) deleted += c.erase(at) ? 1 : 0;
  return deleted;
}

Expected expire_key(Call& c) {
  if (c.stored(1) == nullptr) return 0;
  const Moment wanted = deadline_from(c, c[0], 2);
  const bool differs = certainly_differ(c.stored(1)->deadline, wanted);
  const Range reply = change_deadline(c, c.stored(1)->deadline, wanted);
  if (reply.max_value == 0) return 0;
  if (has_passed(c, wanted)) return c.erase(1, "expired");
  c.notify(1, "expire").changes_key = differs;
  return reply;
}

Expected persist_key(Call& c) {
  if (c.stored(1) == nullptr || !c.stored(1)->deadline) return 0;
  c.stored(1)->deadline.reset();
  c.notify(1, "persist");
  return 1;
}

Expected rename_key(Call& c) {
  if (c.stored(1) == nullptr) return Expected::error("ERR no such key");
  if (c.name_has("NX") && c.stored(2) != nullptr) return 0;
  if (c[1] != c[2]) {
    c.receive(c.state.selected, 2, moved(c, std::move(*c.stored(1))), "rename_to");
    c.erase(1, "rename_from");
  }
  return c.name_has("NX") ? 1 : Expected::status();
}

Expected copy_key(Call& c) {
  const int64_t database = c.option("DB", c.state.selected);
  const Keys& target = c.state.databases[database];
  if (c[1] == c[2] && &target == &c.keys) return Expected::error("ERR source and destination objects are the same");
  if (c.stored(1) == nullptr || (target.contains(c[2]) && !c.has("REPLACE"))) return 0;
  c.receive(database, 2, moved(c, *c.stored(1)), "copy_to");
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
  c.store_result(c.after("STORE"), elements, "sortstore");
  return elements.size();
}

}  // namespace

Rows key_rows() {
  static constexpr Row kRows[] = {
      {kReads, 4, "[P](TTL|TTL|TTL|EXPIRETIME) <key>", time_to_live},
      {kWrites, 1, "PEXPIRE <key> <ms>", expire_key},
      {kReads, 1, "TYPE <key>", type_of_key},
      {kReads, 1, "(EXISTS|TOUCH) {<key>}", count_keys},
      {kReads, 1, "SORT_RO <key> ALPHA [ASC|DESC] [<limit>]", sort_as_text},
      {kWrites, 2, "SORT <key> ALPHA [DESC] [<limit>] [STORE <tag>any]", sort_as_text},
      {kWrites, 1, "(DEL|UNLINK) [<key>] <tag>any", delete_keys},
      {kWrites, 1, "(EXPIRE|EXPIREAT) <key> <-1..0>", expire_key},
      {kWrites, 2, "(EXPIRE <key> <seconds>|PEXPIRE <key> <ms>) [<condition>]", expire_key},
      {kWrites, 1, "(EXPIREAT <key> <date>|PEXPIREAT <key> <date>500) [<condition>]", expire_key},
      {kWrites, 2, "PERSIST <key>", persist_key},
      {kWrites, 2, "RENAME[NX] <own key> <key>", rename_key},
      {kWrites, 3, "COPY <own key> <key> (||DB <database>) (|REPLACE|REPLACE)", copy_key},
  };
  return kRows;
}

}  // namespace mneme::sim::types
