#include "sim/store/model/commands/call.h"

#include <fmt/format.h>

#include <algorithm>
#include <cstdlib>

#include "core/base/text.h"

namespace mneme::sim::types {

size_t Call::after(std::string_view option) const {
  for (size_t at = 1; at < size(); ++at)
    if (words_[at] == option) return at + 1;
  return 0;
}

Stored& Call::create(size_t at) {
  if (stored(at) == nullptr) created_.insert(words_[at]);
  return keys[words_[at]];
}

void Call::store(size_t at, Stored::Value value, Deadline deadline) {
  if (!wrong_type) create(at) = {std::move(value), deadline};
}

void Call::store_result(size_t at, Stored::Value value, std::string event) {
  if (wrong_type) return;
  if (std::visit([]<class T>(const T& result) { return result != T(); }, value)) {
    store(at, std::move(value));
    notify(at, std::move(event));
  } else if (!created_.contains(words_[at])) {
    erase(at);
  }
}

bool Call::erase(size_t at, std::string event) {
  if (keys.erase(words_[at]) == 0) return false;
  notify(at, event == "expired" && state.has_old_replies ? "del" : std::move(event));
  return true;
}

Effect& Call::notify(size_t at, std::string event) {
  if (created_.erase(words_[at]) > 0) notify(at, "new");
  return state.effects.all.emplace_back(Effect{state.selected, words_[at], std::move(event)});
}

void Call::receive(int64_t database, size_t at, Stored stored, std::string event) {
  state.databases[database][words_[at]] = std::move(stored);
  notify(at, "new").database = database;
  notify(at, std::move(event)).database = database;
}

std::string Call::lower_name() const {
  std::string name = words_[0];
  for (char& letter : name) letter = to_lower(letter);
  return name;
}

std::vector<Words> commands_in(std::span<const std::string> script) {
  std::vector<Words> commands;
  for (size_t at = 5; at < script.size() && script[1] == kRunCommandsLua; at += 1 + commands.back().size()) {
    const auto words = script.subspan(at + 1, std::stoul(script[at]));
    commands.emplace_back(words.begin(), words.end());
  }
  return commands;
}

bool is_between(int64_t position, int64_t size, int64_t first, int64_t last) {
  return (first < 0 ? position - size : position) >= first && (last < 0 ? position - size : position) <= last;
}

std::pair<size_t, size_t> part_of_string(int64_t size, int64_t first, int64_t last) {
  auto is_within = [&](int64_t position) { return is_between(position, size, first, std::max(last, -size)); };
  int64_t begin = 0;
  while (begin < size && !is_within(begin)) ++begin;
  int64_t end = begin;
  while (end < size && is_within(end)) ++end;
  return {begin, end};
}

List limited(const Call& c, const List& all) {
  const int64_t count = c.has("LIMIT") ? c.number(c.after("LIMIT") + 1) : -1;
  List some;
  for (size_t i = c.option("LIMIT", 0); i < all.size() && std::ssize(some) != count; ++i) some.push_back(all[i]);
  return some;
}

Pairs pairs_of(const Stored::Value& value) {
  Pairs pairs;
  if (const auto* hash = std::get_if<Hash>(&value)) pairs.assign(hash->begin(), hash->end());
  if (const auto* set = std::get_if<Set>(&value))
    for (const std::string& member : *set) pairs.emplace_back(member, "");
  if (const auto* sorted = std::get_if<SortedSet>(&value))
    for (const auto& [member, score] : *sorted) pairs.emplace_back(member, number_text(score));
  return pairs;
}

std::string number_text(double number) { return fmt::format("{:.17g}", number); }

Expected add_integer(std::string& text, int64_t amount, const char* error_if_no_integer) {
  const int64_t old = std::strtoll(text.c_str(), nullptr, 10);
  if (std::to_string(old) != text) return Expected::error(error_if_no_integer);
  if (amount > 0 ? old > INT64_MAX - amount : old < INT64_MIN - amount)
    return Expected::error("ERR increment or decrement would overflow");
  text = std::to_string(old + amount);
  return old + amount;
}

// Generated amounts are small multiples of 1/4, so their sums are exact.
Expected add_decimal(std::string& text, const std::string& amount) {
  text = number_text((text.empty() ? 0 : std::stod(text)) + std::stod(amount));
  return text;
}

Expected random_members(Call& c, Pairs members) {
  if (c.size() == 2) return members.empty() ? Expected() : Selection{.from = std::move(members), .is_single = true};
  const bool may_repeat = c.number(2) < 0 && !members.empty();
  const size_t wanted = std::abs(c.number(2));
  const size_t count = may_repeat ? wanted : std::min(wanted, members.size());
  return Selection{std::move(members), c.size() == 4, count, may_repeat};
}

}  // namespace mneme::sim::types
