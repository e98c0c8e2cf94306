// The model of strings and counters.
#include <algorithm>

#include "sim/store/model/commands/deadlines.h"

namespace mneme::sim::types {

namespace {

Expected get_string(Call& c) { return c.find<std::string>(1) != nullptr ? c.text(1) : Expected(); }

// The value follows the key, unless `value_at` says otherwise.
void put_string(Call& c, size_t at, const Deadline& deadline, size_t value_at = 0) {
  const bool keeps = c.has("KEEPTTL") && c.stored(at) != nullptr;
  c.store(at, c[value_at != 0 ? value_at : at + 1], keeps ? c.stored(at)->deadline : deadline);
  c.notify(at, "set");
  if (deadline) c.notify(at, "expire");
}

Expected set_string(Call& c) {
  const Stored* old = c.stored(1);
  const bool differs = c.has("IFEQ") && (c.find<std::string>(1) == nullptr || c.text(1) != c[c.after("IFEQ")]);
  const bool is_refused = differs || c.has(old != nullptr ? "NX" : "XX");
  Expected reply = c.has("GET") || c.name_has("GET") ? get_string(c) : is_refused ? Expected() : Expected::status();
  if (!is_refused) put_string(c, 1, deadline_option(c));
  return reply;
}

Expected set_with_ttl(Call& c) {
  put_string(c, 1, deadline_from(c, c[0], 2), 3);
  return Expected::status();
}

Expected set_strings(Call& c) {
  for (size_t at = 1; at < c.size(); at += 2)
    if (c.name_has("NX") && c.stored(at) != nullptr) return 0;
  for (size_t at = 1; at < c.size(); at += 2) put_string(c, at, {});
  return c.name_has("NX") ? 1 : Expected::status();
}

Expected set_strings_with_ttl(Call& c) {
  const size_t end = 2 + 2 * c.number(1);
  for (size_t at = 2; at < end; at += 2)
    if (c.has(c.stored(at) != nullptr ? "NX" : "XX")) return 0;
  for (size_t at = 2; at < end; at += 2) put_string(c, at, deadline_option(c));
  return 1;
}

Expected delete_if_equal(Call& c) { return c.find<std::string>(1) != nullptr && c.text(1) == c[2] && c.erase(1); }

Expected get_strings(Call& c) {
  Array values;
  for (size_t at = 1; at < c.size(); ++at)
    values.push_back(c.find<std::string>(at) != nullptr ? c.text(at) : Expected());
  c.wrong_type = false;
  return values;
}

Expected get_and_change(Call& c) {
  if (c.find<std::string>(1) == nullptr) return {};
  Expected old = c.text(1);
  const Deadline deadline = deadline_option(c);
  const bool differs = certainly_differ(c.stored(1)->deadline, deadline);
  if (c[0] == "GETDEL" || (deadline && has_passed(c, *deadline))) {
    c.erase(1, deadline ? "expired" : "del");
  } else if (c.size() > 2) {
    const bool had_deadline = c.stored(1)->deadline.has_value();
    c.stored(1)->deadline = deadline;
    if (had_deadline || deadline) c.notify(1, deadline ? "expire" : "persist").changes_key = differs;
  }
  return old;
}

Expected set_part(Call& c) {
  if (c[3].empty()) return c.text(1).size();
  auto& text = c.open<std::string>(1);
  if (std::ssize(text) < c.number(2)) text.resize(c.number(2));
  c.notify(1, "setrange");
  return text.replace(c.number(2), c[3].size(), c[3]).size();
}

Expected change_counter(Call& c) {
  const int64_t amount = c.size() == 3 ? c.number(2) : 1;
  if (c.stored(1) == nullptr) c.store(1, "0");
  c.notify(1, "incrby");
  return add_integer(c.open<std::string>(1), c.name_has("DECR") ? -amount : amount,
                     "ERR value is not an integer or out of range");
}

Expected add_to_string(Call& c) {
  auto& text = c.open<std::string>(1);
  c.notify(1, c.lower_name());
  return c[0] == "APPEND" ? text.append(c[2]).size() : add_decimal(text, c[2]);
}

Expected common_length(Call& c) {
  const std::string a = c.text(1), b = c.text(2);
  if (c.wrong_type) {
    c.wrong_type = false;
    return Expected::error("ERR The specified keys must contain string values");
  }
  std::vector<int> lengths(b.size() + 1);  // for the part of `a` so far, and each beginning of `b`
  for (const char byte : a) {
    const std::vector<int> before = lengths;
    for (size_t i = 0; i < b.size(); ++i)
      lengths[i + 1] = std::max({lengths[i], before[i + 1], before[i] + (byte == b[i] ? 1 : 0)});
  }
  return lengths.back();
}

Expected compare_and_set(Call& c) {
  auto* text = c.find<std::string>(1);
  if (text == nullptr || *text != c[2]) return 0;
  *text = c[3];
  c.notify(1, "set");
  return 1;
}

}  // namespace

Expected get_part(Call& c) {
  const std::string text = c.text(1);
  if (c.number(3) < c.number(2) && c.number(2) < 0) return "";
  const auto [begin, end] = part_of_string(std::ssize(text), c.number(2), c.number(3));
  return text.substr(begin, end - begin);
}

Rows string_rows() {
  static constexpr Row kRows[] = {
      {kReads, 3, "GET <key>", get_string},
      {kReads, 1, "MGET {<key>}", get_strings},
      {kReads, 1, "STRLEN <key>", [](Call& c) -> Expected { return c.text(1).size(); }},
      {kReads, 4, "(GETRANGE|SUBSTR) <key> <index> <index>", get_part},
      {kReads, 2, "LCS <key> <tag>short LEN", common_length},
      {kWrites, 1, "SET <tag>short m<0..99999999>", set_string},
      {kWrites, 6, "SET <key> <value> [NX|XX] [GET] [KEEPTTL|<expiry>|<expiry>]", set_string},
      {kWrites, 0, "CAS <key> <value> <value>", compare_and_set},  // Redis lacks it, so only plans have it
      {kWrites, 2, "SET <key> m<0..1> IFEQ m<0..1> [GET] [KEEPTTL|<expiry>]", set_string, kCurrent},
      {kWrites, 1, "DELIFEQ <key> m<0..1>", delete_if_equal, kCurrent},
      {kWrites, 2, "MSETEX (1|2 <key> <value>) <key> <value> [NX|XX] [KEEPTTL|<expiry>]", set_strings_with_ttl,
       kCurrent},
      {kWrites, 1, "GETSET <key> <value>", set_string},
      {kWrites, 2, "(SETEX <key> <seconds>|PSETEX <key> <ms>) <value>", set_with_ttl},
      {kWrites, 2, "(MSET|MSETNX) {<key> <value>}|SETNX <key> <value>", set_strings},
      {kWrites, 3, "GETDEL <key>|GETEX <key> (|PERSIST|<expiry>|<expiry>|PXAT 1)", get_and_change},
      {kWrites, 2, "APPEND <key> <value>", add_to_string},
      {kWrites, 2, "SETRANGE <key> <n> (<value>|<member>|'')", set_part},
      {kWrites, 5, "(INCR|DECR) <key>|(INCRBY|DECRBY) <key> <integer>", change_counter},
      {kWrites, 1, "INCRBYFLOAT <tag>decimal <decimal>", add_to_string},
  };
  return kRows;
}

}  // namespace mneme::sim::types
