#include "sim/store/model/collection_model.h"

#include <fmt/format.h>

#include <algorithm>
#include <utility>

namespace mneme::sim {

namespace collection_model {
namespace {

using Collection = CollectionModel::Collection;
using Command = CollectionModel::Command;
using Element = CollectionModel::Element;
using Elements = std::vector<Element>;
using Reply = std::optional<std::string>;

constexpr const char* kNull = "_\r\n";
std::string count(std::integral auto number) { return fmt::format(":{}\r\n", number); }
std::string bulk(std::string_view text) { return fmt::format("${}\r\n{}\r\n", text.size(), text); }
std::string array(size_t size) { return fmt::format("*{}\r\n", size); }
std::string with_score(const Element& element) { return bulk(element.second) + bulk(std::to_string(element.first)); }
std::string stream_id(int64_t id) { return bulk(fmt::format("{}-0", id)); }
int64_t number_in(std::string_view text) { return std::stoll(std::string(text)); }

bool has_arguments(Command command, std::initializer_list<std::string_view> after_key) {
  return std::ranges::equal(command.subspan(2), after_key);
}
auto find_member(Elements& elements, std::string_view member) {
  return std::ranges::find(elements, member, &Element::second);
}
size_t erase_member(Elements& elements, std::string_view member) {
  return std::erase_if(elements, [&](const Element& element) { return element.second == member; });
}
Element pop_first(Elements& elements) {
  Element first = elements.front();
  elements.erase(elements.begin());
  return first;
}

Reply on_list(Elements& list, Command command) {
  const std::string_view name = command[0];
  if (name == "RPUSH") {
    for (const std::string_view value : command.subspan(2)) list.emplace_back(0, value);
    return count(list.size());
  }
  if (name == "LPOP" && has_arguments(command, {})) return list.empty() ? kNull : bulk(pop_first(list).second);
  if (name == "LREM" && command[2] == "0") return count(erase_member(list, command[3]));
  if (name == "LINSERT" && command[2] == "BEFORE") {
    const auto pivot = find_member(list, command[3]);
    if (pivot == list.end()) return count(list.empty() ? 0 : -1);
    list.emplace(pivot, 0, command[4]);
    return count(list.size());
  }
  if (name != "LRANGE" || !has_arguments(command, {"0", "-1"})) return {};
  std::string reply = array(list.size());
  for (const Element& element : list) reply += bulk(element.second);
  return reply;
}

Reply on_set(Elements& set, Command command) {
  const std::string_view name = command[0];
  const Command members = command.subspan(2);
  const size_t before = set.size();
  if (name == "SADD") {
    for (const std::string_view member : members)
      if (find_member(set, member) == set.end()) set.emplace_back(0, member);
    return count(set.size() - before);
  }
  if (name == "SREM") {
    for (const std::string_view member : members) erase_member(set, member);
    return count(before - set.size());
  }
  if (name == "SCARD") return count(set.size());
  if (name != "SMISMEMBER") return {};
  std::string reply = array(members.size());
  for (const std::string_view member : members) reply += count(find_member(set, member) == set.end() ? 0 : 1);
  return reply;
}

Reply on_sorted_set(Elements& set, Command command) {
  const std::string_view name = command[0];
  if (name == "ZADD") {
    const size_t before = set.size();
    for (size_t i = 2; i + 1 < command.size(); i += 2) {
      erase_member(set, command[i + 1]);
      set.emplace_back(number_in(command[i]), command[i + 1]);
    }
    std::ranges::sort(set);
    return count(set.size() - before);
  }
  if (name == "ZPOPMIN" && has_arguments(command, {}))
    return set.empty() ? array(0) : array(2) + with_score(pop_first(set));
  if (name == "ZRANK") {
    const auto found = find_member(set, command[2]);
    return found == set.end() ? kNull : count(found - set.begin());
  }
  if (name != "ZRANGE" || !has_arguments(command, {"0", "-1", "WITHSCORES"})) return {};
  std::string reply = array(2 * set.size());
  for (const Element& element : set) reply += with_score(element);
  return reply;
}

// An element has the entry's field and value as they stand in a reply.
Reply on_stream(Collection& stream, Command command) {
  const std::string_view name = command[0];
  Elements& entries = stream.elements;
  if (name == "XADD" && command.size() == 5) {
    if (number_in(command[2]) <= stream.last_id)
      return "-ERR The ID specified in XADD is equal or smaller than the target stream top item\r\n";
    stream.last_id = number_in(command[2]);
    entries.emplace_back(stream.last_id, array(2) + bulk(command[3]) + bulk(command[4]));
    return stream_id(stream.last_id);
  }
  if (name == "XTRIM" && command.size() == 4 && command[2] == "MAXLEN") {
    const int64_t excess = std::max<int64_t>(std::ssize(entries) - number_in(command[3]), 0);
    entries.erase(entries.begin(), entries.begin() + excess);
    return count(excess);
  }
  if (name == "XLEN") return count(entries.size());
  if (name != "XRANGE" || !has_arguments(command, {"-", "+"})) return {};
  std::string reply = array(entries.size());
  for (const auto& [id, fields] : entries) reply += array(2) + stream_id(id) + fields;
  return reply;
}

Reply on_any(Collection& collection, Command command) {
  if (command[0] == "DEL" && has_arguments(command, {})) return count(std::exchange(collection, {}).exists() ? 1 : 0);
  for (const auto on_type : {on_list, on_set, on_sorted_set})
    if (Reply reply = on_type(collection.elements, command)) return reply;
  return on_stream(collection, command);
}

}  // namespace
}  // namespace collection_model

CollectionModel::Collection CollectionModel::get(const Key& key, LogIndex at) const {
  const auto versions = keys_.find(key);
  if (versions == keys_.end()) return {};
  const auto after = versions->second.upper_bound(at);
  return after == versions->second.begin() ? Collection() : std::prev(after)->second;
}

std::optional<std::string> CollectionModel::execute(LogIndex index, uint8_t database, Command command) {
  const Key key(database, command[1]);
  Collection before = get(key, index);
  Collection& collection = keys_[key][index] = std::move(before);
  if (command[0] != "MOVE") return collection_model::on_any(collection, command);
  const Key target(static_cast<uint8_t>(collection_model::number_in(command[2])), command[1]);
  const bool moves = collection.exists() && !get(target, index).exists();
  if (moves) keys_[target][index] = std::exchange(collection, {});
  return collection_model::count(moves ? 1 : 0);
}

std::optional<std::string> CollectionModel::read(LogIndex at, uint8_t database, Command command) const {
  Collection copy = get(Key(database, command[1]), at);
  return collection_model::on_any(copy, command);
}

void CollectionModel::flush(LogIndex index, uint8_t database) {
  for (auto& [key, versions] : keys_)
    if (key.first == database) versions[index] = {};
}

CollectionModel CollectionModel::child() const {
  CollectionModel child;
  for (const auto& [key, versions] : keys_) child.keys_[key][LogIndex()] = versions.rbegin()->second;
  return child;
}

}  // namespace mneme::sim
