// The model of JSON documents. Each command parses the whole text, and prints it again.
#include <functional>
#include <nlohmann/json.hpp>
#include <ranges>

#include "sim/store/model/commands/call.h"

namespace mneme::sim::types {

namespace {

using Json = nlohmann::ordered_json;
using Place = Json::json_pointer;
using Places = std::vector<Place>;

// An index before the beginning of an array stands for its first element.
int64_t position_at(int64_t index, size_t size) {
  return index >= 0 ? index : std::max<int64_t>(index + static_cast<int64_t>(size), 0);
}

// One step of a path: a name, "*", an index, or a filter "?@>N".
void add_children(const Json& root, const Place& parent, const std::string& step, bool is_name, Places& found) {
  const Json& value = root[parent];
  if (!value.is_structured()) return;
  int64_t position = 0;
  for (const auto& child : value.items()) {
    const bool matches = step == "*"      ? true
                         : is_name        ? value.is_object() && child.key() == step
                         : step[0] == '?' ? child.value().is_number() && child.value() > std::stoll(step.substr(3))
                                          : value.is_array() && position_at(std::stoll(step), value.size()) == position;
    if (matches) found.push_back(parent / child.key());
    ++position;
  }
}

void add_with_descendants(const Json& root, const Place& place, Places& found) {
  found.push_back(place);
  Places children;
  add_children(root, place, "*", false, children);
  for (const Place& child : children) add_with_descendants(root, child, found);
}

Places places_at(const Json& root, std::string_view path) {
  Places places{Place()};
  for (path.remove_prefix(1); !path.empty();) {
    if (path.starts_with("..")) {
      for (const Place& place : std::exchange(places, {})) add_with_descendants(root, place, places);
      path.remove_prefix(1);
    }
    const bool is_name = path[0] == '.';
    const size_t end = std::min(path.find_first_of(is_name ? ".[" : "]", 1), path.size());
    const std::string step(path.substr(1, end - 1));
    for (const Place& place : std::exchange(places, {})) add_children(root, place, step, is_name, places);
    path.remove_prefix(is_name ? end : end + 1);
  }
  return places;
}

std::string listed(const Document& document, std::string_view path) {
  const Json root = Json::parse(document.text);
  Json values = Json::array();
  for (const Place& place : places_at(root, path)) values.push_back(root[place]);
  return values.dump();
}

void save(Call& c, const Json& root) {
  std::string& text = c.open<Document>(1).text;
  const bool differs = std::exchange(text, root.dump()) != root.dump();
  c.notify(1, c.lower_name()).changes_key = differs;
}

Expected get(Call& c) { return c.find<Document>(1) != nullptr ? listed(c.open<Document>(1), c[2]) : Expected(); }

Expected get_of_keys(Call& c) {
  Array replies;
  for (size_t at = 1; at + 1 < c.size(); ++at) {
    const Document* document = c.stored(at) != nullptr ? std::get_if<Document>(&c.stored(at)->value) : nullptr;
    replies.push_back(document != nullptr ? listed(*document, c[c.size() - 1]) : Expected());
  }
  return replies;
}

// JSON.SET and JSON.MERGE
Expected put(Call& c) {
  const Json given = Json::parse(c[3]);
  const Document* document = c.find<Document>(1);
  if (c.wrong_type || (document == nullptr && c.has("XX"))) return {};
  if (document == nullptr && c[2] != "$") return Expected::error("ERR new objects must be created at the root");
  Json root = document != nullptr ? Json::parse(document->text) : Json();
  const Places places = places_at(root, c[2]);
  if (document != nullptr && c.has(places.empty() ? "XX" : "NX")) return {};
  for (const Place& place : places) {
    if (c.name_has("MERGE"))
      root[place].merge_patch(given);
    else
      root[place] = given;
  }
  if (places.empty()) {
    if (c[2].contains('*')) return Expected::error("ERR wrong static path");
    if (c[2].ends_with(']')) return Expected::error("ERR array index out of range");
    const size_t dot = c[2].rfind('.');
    const Places parents = places_at(root, c[2].substr(0, dot));
    if (parents.empty() || !root[parents[0]].is_object()) return {};
    root[parents[0]][c[2].substr(dot + 1)] = given;
  }
  save(c, root);
  return Expected::status();
}

Expected erase(Call& c) {
  if (c.find<Document>(1) == nullptr) return 0;
  Json root = Json::parse(c.open<Document>(1).text);
  const Places places = places_at(root, c[2]);
  for (const Place& place : places | std::views::reverse) {
    Json& parent = root[place.parent_pointer()];
    if (parent.is_array())
      parent.erase(std::stoul(place.back()));
    else
      parent.erase(place.back());
  }
  if (!places.empty()) {
    if (root.empty())
      c.erase(1, "json.del");
    else
      save(c, root);
  }
  return places.size();
}

// The commands that answer for each match, with null if it has another type. `change` returns that answer.
Expected for_matches(Call& c, bool (Json::*has_type)() const noexcept, bool writes,
                     const std::function<Expected(Json&)>& change) {
  if (c.find<Document>(1) == nullptr) return Expected::error("ERR could not perform this operation on a key");
  Json root = Json::parse(c.open<Document>(1).text);
  Array replies;
  bool has_found = false;
  for (const Place& place : places_at(root, c[2])) {
    const bool fits = (root[place].*has_type)();
    const bool pops_nothing = c.name_has("POP") && root[place].empty();  // Popping from an empty array is no write.
    replies.push_back(fits ? change(root[place]) : Expected());
    has_found |= fits && !pops_nothing;
  }
  if (writes && has_found) save(c, root);
  return replies;
}

Expected count_elements(Call& c) {
  const auto has_type = c.name_has("ARR") ? &Json::is_array : &Json::is_object;
  return for_matches(c, has_type, false, [](Json& value) { return value.size(); });
}

Expected list_names(Call& c) {
  return for_matches(c, &Json::is_object, false, [](Json& object) {
    Array names;
    for (const auto& member : object.items()) names.emplace_back(member.key());
    return names;
  });
}

// JSON.ARRAPPEND, and JSON.ARRINSERT at the front
Expected add_elements(Call& c) {
  const bool appends = c.name_has("APPEND");
  return for_matches(c, &Json::is_array, true, [&](Json& array) {
    Json added = Json::array();
    for (const std::string& element : c.from(appends ? 3 : 4)) added.push_back(Json::parse(element));
    array.insert(appends ? array.end() : array.begin(), added.begin(), added.end());
    return array.size();
  });
}

Expected pop_element(Call& c) {
  return for_matches(c, &Json::is_array, true, [&](Json& array) -> Expected {
    const auto size = static_cast<int64_t>(array.size());
    if (size == 0) return {};
    const auto at = static_cast<size_t>(std::clamp<int64_t>(c.number(3) + (c.number(3) < 0 ? size : 0), 0, size - 1));
    std::string popped = array[at].dump();
    array.erase(at);
    return popped;
  });
}

// In generated commands, the first index is not negative, and the last one is -1 or not negative.
Expected trim(Call& c) {
  return for_matches(c, &Json::is_array, true, [&](Json& array) {
    Json kept = Json::array();
    for (int64_t at = 0, size = static_cast<int64_t>(array.size()); at < size; ++at)
      if (is_between(at, size, c.number(3), c.number(4))) kept.push_back(array[at]);
    array = kept;
    return array.size();
  });
}

Expected append_to_strings(Call& c) {
  return for_matches(c, &Json::is_string, true, [&](Json& text) {
    return text.get_ref<std::string&>().append(Json::parse(c[3]).get<std::string>()).size();
  });
}

Expected toggle(Call& c) {
  return for_matches(c, &Json::is_boolean, true, [](Json& flag) { return (flag = !flag.get<bool>()).get<int>(); });
}

Expected add_to_numbers(Call& c) {
  Expected outcome = for_matches(c, &Json::is_number, true, [&](Json& number) {
    number = number.is_number_float() ? Json(number.get<double>() + std::stod(c[3]))
                                      : Json(number.get<int64_t>() + c.number(3));
    return Expected();
  });
  if (outcome.is_error("")) return outcome;
  Json sums = Json::parse(listed(c.open<Document>(1), c[2]));
  for (Json& sum : sums) sum = sum.is_number() ? sum : Json();
  return sums.dump();
}

}  // namespace

Rows document_rows() {
  static constexpr Row kRows[] = {
      {kReads, 3, "JSON.GET <key> $", get, kCurrent},
      {kReads, 4, "JSON.GET <key> <any path>", get, kCurrent},
      {kReads, 1, "JSON.MGET {<key>} <any path>", get_of_keys, kCurrent},
      {kReads, 1, "JSON.(ARRLEN|OBJLEN) <key> <any path>", count_elements, kCurrent},
      {kReads, 1, "JSON.OBJKEYS <key> <any path>", list_names, kCurrent},
      {kWrites, 4, "JSON.SET <key> $ <document> (NX|NX|NX|NX|NX|NX|XX|)", put, kCurrent},
      {kWrites, 6, "JSON.SET <key> (<path>|$.map.m<next>) <json> (|||NX|XX)", put, kCurrent},
      {kWrites, 2, R"(JSON.MERGE <key> $.map \{"m<n>":(null|<json>),"other":<json>\})", put, kCurrent},
      {kWrites, 2, "JSON.DEL <key> (<inner path>|<inner path>|<path>|<filter>)", erase, kCurrent},
      {kWrites, 4, "JSON.(ARRAPPEND <key> <list path>|ARRINSERT <key> <list path> 0) {+<json>}", add_elements,
       kCurrent},
      {kWrites, 2, "JSON.ARRPOP <key> <list path> <signed count>", pop_element, kCurrent},
      {kWrites, 1, "JSON.ARRTRIM <key> <list path> <0..2> (-1|<n>)", trim, kCurrent},
      {kWrites, 1, R"(JSON.STRAPPEND <key> <any path> ("m<n>"|"<long>"))", append_to_strings, kCurrent},
      {kWrites, 1, "JSON.TOGGLE <key> <any path>", toggle, kCurrent},
      {kWrites, 2, "JSON.NUMINCRBY <key> ($.n|<path>|$..m<n>) <-9..9>", add_to_numbers, kCurrent},
  };
  return kRows;
}

}  // namespace mneme::sim::types
