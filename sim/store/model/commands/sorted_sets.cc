// The model of sorted sets. Ranges by name are defined only for equal scores, so they have a key of their own.
#include <algorithm>
#include <cmath>

#include "sim/store/model/commands/call.h"

namespace mneme::sim::types {

namespace {

List in_order(const SortedSet& set, bool descending) {
  std::set<std::pair<double, std::string_view>> sorted;
  for (const auto& [member, score] : set) sorted.emplace(score, member);
  List members;
  for (const auto& [score, member] : sorted) members.emplace_back(member);
  if (descending) std::ranges::reverse(members);
  return members;
}

Array scored_reply(const Call& c, const SortedSet& set, const List& members) {
  Array reply;
  for (const std::string& member : members) {
    reply.emplace_back(member);
    if (c.has("WITHSCORES")) reply.emplace_back(number_text(set.at(member)));
  }
  return reply;
}

Expected set_scores(Call& c) {
  auto& set = c.open<SortedSet>(1);
  const bool adds = c[0] == "ZINCRBY" || c.has("INCR");
  const bool nx = c.has("NX"), xx = c.has("XX"), gt = c.has("GT"), lt = c.has("LT"), ch = c.has("CH");
  int64_t count = 0;
  bool has_changed = false;
  for (size_t at = 2 + nx + xx + gt + lt + ch + c.has("INCR"); at < c.size(); at += 2) {
    const std::string& member = c[at + 1];
    const bool is_new = !set.contains(member);
    if (is_new ? xx : nx) continue;
    const double old = set[member], score = std::stod(c[at]) + (adds ? old : 0);
    if (std::isnan(score)) return Expected::error("ERR resulting score is not a number");
    if (!is_new && ((gt && score <= old) || (lt && score >= old))) continue;
    set[member] = score;
    if ((is_new || score != old) && !has_changed) {
      has_changed = true;
      c.notify(1, adds ? "zincr" : "zadd");
    }
    if (adds) return number_text(score);
    if (is_new || (ch && score != old)) ++count;
  }
  return adds ? Expected() : count;
}

Expected get_scores(Call& c) {
  const auto& set = c.open<SortedSet>(1);
  Array scores;
  for (const std::string& member : c.from(2))
    scores.push_back(set.contains(member) ? number_text(set.at(member)) : Expected());
  return c[0] == "ZSCORE" ? scores[0] : scores;
}

Expected get_rank(Call& c) {
  const List members = in_order(c.open<SortedSet>(1), c.name_has("REV"));
  const auto found = std::ranges::find(members, c[2]);
  if (found == members.end()) return {};
  if (c.has("WITHSCORE")) return Array{found - members.begin(), number_text(c.open<SortedSet>(1).at(c[2]))};
  return found - members.begin();
}

std::partial_ordering compare_to_bound(const SortedSet::value_type& member, const std::string& bound, bool by_name) {
  if (!by_name) return member.second <=> std::stod(bound.substr(bound[0] == '(' ? 1 : 0));
  if (bound == "-") return std::partial_ordering::greater;
  if (bound == "+") return std::partial_ordering::less;
  return member.first <=> bound.substr(1);
}

// `at` is the position of the first bound.
List members_in_range(const Call& c, const SortedSet& set, size_t at) {
  auto says = [&](std::string_view word) { return c.name_has(word) || c.has(word); };
  const bool by_name = says("BYLEX") || c[0] == "ZLEXCOUNT", by_score = says("BYSCORE") || c[0] == "ZCOUNT";
  const std::string& low = c[says("REV") ? at + 1 : at];
  const std::string& high = c[says("REV") ? at : at + 1];
  const List all = in_order(set, says("REV"));
  auto is_selected = [&](int64_t i) {
    if (!by_name && !by_score) return is_between(i, std::ssize(all), c.number(at), c.number(at + 1));
    const auto& member = *set.find(all[i]);
    const auto to_low = compare_to_bound(member, low, by_name), to_high = compare_to_bound(member, high, by_name);
    return (low[0] == '(' ? to_low > 0 : to_low >= 0) && (high[0] == '(' ? to_high < 0 : to_high <= 0);
  };
  List selected;
  for (int64_t i = 0; i < std::ssize(all); ++i)
    if (is_selected(i)) selected.push_back(all[i]);
  return limited(c, selected);
}

Expected read_range(Call& c) {
  const auto& set = c.open<SortedSet>(1);
  const List members = members_in_range(c, set, 2);
  return c.name_has("COUNT") ? Expected(members.size()) : scored_reply(c, set, members);
}

Expected remove_range(Call& c) {
  auto& set = c.open<SortedSet>(1);
  const List members = members_in_range(c, set, 2);
  for (const std::string& member : members) set.erase(member);
  if (!members.empty()) c.notify(1, c.lower_name());
  return members.size();
}

Expected store_range(Call& c) {
  const auto& set = c.open<SortedSet>(2);
  SortedSet part;
  for (const std::string& member : members_in_range(c, set, 3)) part[member] = set.at(member);
  c.store_result(1, part, c.lower_name());
  return part.size();
}

Expected pop_scored(Call& c) {
  const bool has_one_key = c[0].starts_with("ZPOP");
  const size_t at = has_one_key ? 1 : key_to_pop<SortedSet>(c);
  if (at == 0) return {};
  auto& set = c.open<SortedSet>(at);
  const bool takes_highest = c.name_has("MAX") || c.has("MAX");
  List members = in_order(set, takes_highest);
  members.resize(std::min(std::ssize(members), has_one_key && c.size() == 3 ? c.number(2) : c.option("COUNT", 1)));
  if (!members.empty()) c.notify(at, takes_highest ? "zpopmax" : "zpopmin");
  List flat;
  Array pairs;
  if (!has_one_key) flat.push_back(c[at]);
  for (const std::string& member : members) {
    flat.push_back(member);
    flat.push_back(number_text(set.extract(member).mapped()));
    pairs.emplace_back(Array{member, flat.back()});
  }
  return c.name_has("MPOP") ? Array{c[at], pairs} : array_of(flat);
}

// The operands with their weighted scores. A sum with both infinities depends on the order: smaller operands first.
std::multimap<size_t, SortedSet> operands_of(Call& c) {
  const size_t first = c.name_has("STORE") ? 3 : 2;
  std::multimap<size_t, SortedSet> operands;
  for (int64_t i = 0; i < c.number(first - 1); ++i) {
    SortedSet operand;
    if (const Stored* stored = c.stored(first + i); stored != nullptr && std::holds_alternative<Set>(stored->value))
      for (const std::string& member : c.open<Set>(first + i)) operand[member] = 1;
    else
      operand = c.open<SortedSet>(first + i);
    const double weight = c.has("WEIGHTS") ? std::stod(c[c.after("WEIGHTS") + i]) : 1;
    for (auto& [member, score] : operand) score *= weight;
    operands.emplace(c.name_has("DIFF") ? i : operand.size(), operand);
  }
  return operands;
}

double aggregate(const Call& c, const std::vector<double>& scores) {
  auto or_zero = [](double score) { return std::isnan(score) ? 0 : score; };
  double total = or_zero(scores[0]);
  for (double score : std::span(scores).subspan(1)) {
    if (c.name_has("UNION")) score = or_zero(score);
    total = c.has("MIN") ? std::fmin(total, score) : c.has("MAX") ? std::fmax(total, score) : or_zero(total + score);
  }
  return total;
}

Expected combine_sorted_sets(Call& c) {
  const auto operands = operands_of(c);
  std::map<std::string, std::vector<double>> scores_of;
  for (const auto& [order, operand] : operands)
    for (const auto& [member, score] : operand) scores_of[member].push_back(score);
  SortedSet result;
  for (const auto& [member, scores] : scores_of) {
    if (c.name_has("INTER") && scores.size() < operands.size()) continue;
    if (c.name_has("DIFF") && (scores.size() > 1 || !operands.begin()->second.contains(member))) continue;
    result[member] = aggregate(c, scores);
  }
  if (c.name_has("CARD")) return std::min(std::ssize(result), c.bound("LIMIT"));
  if (!c.name_has("STORE")) return scored_reply(c, result, in_order(result, false));
  c.store_result(1, result, c.lower_name());
  return result.size();
}

}  // namespace

Rows sorted_set_rows() {
  static constexpr Row kRows[] = {
      {kReads, 1, "ZRANGE <key> 0 -1 WITHSCORES", read_range},
      {kReads, 4, "ZRANGE <key> <range> [WITHSCORES]|ZREVRANGE <key> <index> <index> [WITHSCORES]", read_range},
      {kReads, 4, "Z[REV]RANGEBYSCORE <key> <scores> [WITHSCORES] [<limit>]|ZCOUNT <key> <scores>", read_range},
      {kReads, 4, "Z[REV]RANGEBYLEX <names> [<limit>]|ZRANGE <names> BYLEX [REV] [<limit>]|ZLEXCOUNT <names>",
       read_range},
      {kReads, 1, "ZCARD <key>", [](Call& c) -> Expected { return c.open<SortedSet>(1).size(); }},
      {kReads, 2, "ZSCORE <key> <member>|ZMSCORE <key> {<member>}", get_scores},
      {kReads, 3, "Z[REV]RANK <key> <member>", get_rank},
      {kReads, 1, "Z[REV]RANK <key> <member> WITHSCORE", get_rank, kCurrent},
      {kReads, 1, "ZRANDMEMBER <key> (|<signed count>|<signed count> WITHSCORES)",
       [](Call& c) -> Expected { return random_members(c, pairs_of(c.open<SortedSet>(1))); }},
      {kReads, 4, "Z(UNION|INTER) <weighted keys> (|WITHSCORES|WITHSCORES)", combine_sorted_sets},
      {kReads, 2, "ZDIFF <keys> [WITHSCORES]|ZINTERCARD <keys> [LIMIT <count>]", combine_sorted_sets},
      {kWrites, 14, "ZADD <key> [<condition>] [CH] {+<score> <member>}", set_scores},
      {kWrites, 3, "ZADD <tag>names {+7 <member>}", set_scores},
      {kWrites, 5, "(ZADD <key> <condition> INCR|ZINCRBY <key>) <score> <member>", set_scores},
      {kWrites, 1, "SADD <tag>unsorted {<member>}", add_members},
      {kWrites, 4, "ZREM <key> {+<member>}", remove_members<SortedSet>},
      {kWrites, 4, "ZREMRANGEBY(RANK <key> <index> <index>|SCORE <key> <scores>|LEX <names>)", remove_range},
      {kWrites, 1, "ZRANGESTORE <key> (<key> <range>|<names> BYLEX [REV])", store_range},
      {kWrites, 2, "Z(UNION|INTER)STORE <key> <weighted keys>|Z<operation>STORE <key> <keys>", combine_sorted_sets},
      {kWrites, 3, "ZPOP(MIN|MAX) <key> [<count>]|ZMPOP <keys> (MIN|MAX) [COUNT <1..4>]", pop_scored},
      {kBlocks, 2, "BZPOP(MIN|MAX) {<key>} 0|BZMPOP 0 <keys> (MIN|MAX) [COUNT <1..4>]", pop_scored},
  };
  return kRows;
}

}  // namespace mneme::sim::types
