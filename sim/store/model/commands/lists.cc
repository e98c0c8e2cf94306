// The model of lists.
#include <algorithm>

#include "sim/store/model/commands/call.h"

namespace mneme::sim::types {

namespace {

void push_to(List& list, bool left, const std::string& element) {
  list.insert(left ? list.begin() : list.end(), element);
}

List pop_from(List& list, bool left, int64_t count) {
  List popped;
  for (; count > 0 && !list.empty(); --count) {
    popped.push_back(left ? list.front() : list.back());
    list.erase(left ? list.begin() : list.end() - 1);
  }
  return popped;
}

Expected push_elements(Call& c) {
  List& list = c.open<List>(1);
  if (list.empty() && c.name_has("X")) return 0;
  for (const std::string& element : c.from(2)) push_to(list, c.name_has("LPUSH"), element);
  c.notify(1, c.name_has("LPUSH") ? "lpush" : "rpush");
  return list.size();
}

Expected pop_elements(Call& c) {
  const size_t at = key_to_pop<List>(c);
  if (at == 0) return {};
  auto pop = [&](int64_t count) {
    const bool left = c.name_has("LPOP") || c.has("LEFT");
    if (count > 0) c.notify(at, left ? "lpop" : "rpop");
    return array_of(pop_from(c.open<List>(at), left, count));
  };
  if (c.name_has("MPOP")) return Array{c[at], pop(c.option("COUNT", 1))};
  if (c.name_has("B")) return Array{c[at], pop(1)[0]};
  return c.size() == 3 ? pop(c.number(2)) : pop(1)[0];
}

Expected move_element(Call& c) {
  List& source = c.open<List>(1);
  if (source.empty()) return {};
  List& target = c.open<List>(2);
  if (c.wrong_type) return {};
  const bool from_left = c.name_has("MOVE") && c[3] == "LEFT", to_left = !c.name_has("MOVE") || c[4] == "LEFT";
  std::string element = pop_from(source, from_left, 1)[0];
  push_to(target, to_left, element);
  c.notify(2, to_left ? "lpush" : "rpush");
  c.notify(1, from_left ? "lpop" : "rpop");
  return element;
}

Expected on_list_range(Call& c) {
  List& list = c.open<List>(1);
  const int64_t first = c.number(2), last = c.number(3);
  List part;
  for (int64_t i = 0; i < std::ssize(list); ++i)
    if (is_between(i, std::ssize(list), first, last)) part.push_back(list[i]);
  if (c[0] == "LRANGE") return array_of(part);
  if (!list.empty()) c.notify(1, "ltrim").changes_key = part != list;
  list = part;
  return Expected::status();
}

Expected on_list_index(Call& c) {
  List& list = c.open<List>(1);
  const size_t index = c.number(2) + (c.number(2) < 0 ? list.size() : 0);
  if (c[0] == "LINDEX") return index < list.size() ? list[index] : Expected();
  if (index >= list.size()) return Expected::error(list.empty() ? "ERR no such key" : "ERR index out of range");
  list[index] = c[3];
  c.notify(1, "lset");
  return Expected::status();
}

Expected insert_element(Call& c) {
  List& list = c.open<List>(1);
  const auto pivot = std::ranges::find(list, c[3]);
  if (pivot == list.end()) return list.empty() ? 0 : -1;
  list.insert(c.has("AFTER") ? pivot + 1 : pivot, c[4]);
  c.notify(1, "linsert");
  return list.size();
}

Expected remove_elements(Call& c) {
  List& list = c.open<List>(1);
  const int64_t count = c.number(2);
  int64_t seen = 0;
  if (count < 0) std::ranges::reverse(list);
  const size_t removed = std::erase_if(
      list, [&](const std::string& one) { return one == c[3] && (count == 0 || ++seen <= std::abs(count)); });
  if (count < 0) std::ranges::reverse(list);
  if (removed > 0) c.notify(1, "lrem");
  return removed;
}

Expected find_elements(Call& c) {
  const List& list = c.open<List>(1);
  const int64_t rank = c.option("RANK", 1), count = c.bound("COUNT"), length = c.bound("MAXLEN");
  Array found;
  for (int64_t step = 0, matches = 0; step < std::ssize(list) && step < length; ++step) {
    const size_t index = rank > 0 ? step : list.size() - 1 - step;
    if (list[index] == c[2] && ++matches >= std::abs(rank) && std::ssize(found) < count) found.emplace_back(index);
  }
  if (c.has("COUNT")) return found;
  return found.empty() ? Expected() : found[0];
}

}  // namespace

Rows list_rows() {
  static constexpr Row kRows[] = {
      {kReads, 2, "LRANGE <key> 0 -1", on_list_range},
      {kReads, 4, "LRANGE <key> <index> <index>", on_list_range},
      {kReads, 1, "LLEN <key>", [](Call& c) -> Expected { return c.open<List>(1).size(); }},
      {kReads, 2, "LINDEX <key> <index>", on_list_index},
      {kReads, 5, "LPOS <key> <member> [RANK [-]<1..3>] [COUNT <0..3>] [MAXLEN <count>]", find_elements},
      {kWrites, 12, "(LPUSH|RPUSH)(|||X) <key> {+<member>} (|||u<last>)", push_elements},
      {kWrites, 4, "(LPOP|RPOP) <key> [<count>]|LMPOP <keys> <end> [COUNT <1..4>]", pop_elements},
      {kBlocks, 2, "(BLPOP|BRPOP) {<key>} 0|BLMPOP 0.5 <keys> <end> [COUNT <1..4>]", pop_elements},
      {kWrites, 3, "LMOVE <key> <key> <end> <end>|RPOPLPUSH <key> <key>", move_element},
      {kBlocks, 1, "BLMOVE <key> <key> <end> <end> 0|BRPOPLPUSH <key> <key> 1", move_element},
      {kWrites, 2, "LTRIM <key> (<index> <index>|<0..3> -<1..3>)", on_list_range},
      {kWrites, 2, "LSET <key> <signed count> <member>", on_list_index},
      {kWrites, 8, "LINSERT <key> (BEFORE|AFTER) (m<n>|u<last>|u<recent>) u<next>", insert_element},
      {kWrites, 4, "LREM <key> <-2..2> <member>", remove_elements},
  };
  return kRows;
}

}  // namespace mneme::sim::types
