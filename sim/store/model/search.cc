#include "sim/store/model/search.h"

#include <fmt/format.h>
#include <fmt/ranges.h>

#include <algorithm>
#include <bit>
#include <climits>

#include "sim/store/model/finding.h"
#include "sim/store/model/history.h"

namespace mneme::sim::searches {

namespace {

// Each word with its stem.
constexpr std::pair<std::string_view, std::string_view> kVocabulary[] = {
    {"run", "run"}, {"running", "run"}, {"rung", "rung"}, {"cats", "cat"}, {"cat", "cat"}, {"ups", "up"}, {"up", "up"}};
constexpr uint64_t kTags = 4;
constexpr uint64_t kNumbers = 20;  // The count of different numbers, also for each coordinate of a point.

std::string_view stem_of(std::string_view word) {
  return std::ranges::find(kVocabulary, word, &std::pair<std::string_view, std::string_view>::first)->second;
}

// A word of fewer than four letters is found only as it stands.
bool finds(std::string_view asked, std::string_view word) {
  return word == asked || word == stem_of(asked) || (word.size() >= 4 && stem_of(word) == stem_of(asked));
}

std::string drawn_word(const Draw& draw) { return std::string(kVocabulary[draw(std::size(kVocabulary))].first); }
std::string drawn_tag(const Draw& draw) { return fmt::format("t{}", draw(kTags)); }
int drawn_number(const Draw& draw) { return static_cast<int>(draw(kNumbers)) - static_cast<int>(kNumbers / 4); }
Record::Point drawn_point(const Draw& draw) { return {drawn_number(draw), drawn_number(draw)}; }

std::string bytes_of(const Record::Point& point) {
  const auto bytes =
      std::bit_cast<std::array<char, 8>>(std::array{static_cast<float>(point[0]), static_cast<float>(point[1])});
  return {bytes.begin(), bytes.end()};
}

}  // namespace

Words Schema::create(const std::string& index) const {
  Words command{"FT.CREATE", index, "ON", is_json ? "JSON" : "HASH", "PREFIX", "1", prefix, "SCHEMA"};
  const auto add = [&](const std::string& name, std::string_view in_path, const Words& type) {
    if (is_json) command.append_range(Words{fmt::format("$.{}{}", name, in_path), "AS"});
    command.push_back(name);
    command.append_range(type);
  };
  add("version", "", {"TAG"});
  add("number", "", {"NUMERIC", "SORTABLE"});
  add("tags", "[*]", {"TAG"});
  add("text", "", {"TEXT"});
  add("point", "",
      {"VECTOR", has_graph ? "HNSW" : "FLAT", "6", "TYPE", "FLOAT32", "DIM", "2", "DISTANCE_METRIC", "L2"});
  return command;
}

Record Record::drawn(const Draw& draw, std::string version) {
  Record record{std::move(version), drawn_number(draw)};
  for (uint64_t left = 1 + draw(2); left > 0; --left) record.tags.push_back(drawn_tag(draw));
  for (uint64_t left = 1 + draw(3); left > 0; --left) record.text.push_back(drawn_word(draw));
  record.point = drawn_point(draw);
  return record;
}

Words Record::write(const Schema& schema, const std::string& key) const {
  const std::string sentence = fmt::to_string(fmt::join(text, " "));
  if (schema.is_json)
    return {"JSON.SET", key, "$",
            fmt::format(R"({{"version":"{}","number":{},"tags":["{}"],"text":"{}","point":[{}]}})", version, *number,
                        fmt::join(tags, R"(",")"), sentence, fmt::join(point, ","))};
  return {"HSET",    key,
          "version", version,
          "number",  std::to_string(*number),
          "tags",    fmt::to_string(fmt::join(tags, ",")),
          "text",    sentence,
          "point",   bytes_of(point)};
}

SearchCase::Condition SearchCase::drawn_leaf(const Draw& draw) {
  const uint64_t type = draw(7);
  if (type < 2) {
    const Words tags{drawn_tag(draw), drawn_tag(draw)};
    return {fmt::format("@tags:{{{}}}", fmt::join(tags, "|")),
            [=](const Record& record) { return std::ranges::find_first_of(record.tags, tags) != record.tags.end(); }};
  }
  if (type < 4) {
    const int low = drawn_number(draw);
    const int high = low + static_cast<int>(draw(kNumbers));
    const bool is_open = draw(2) == 0;
    return {fmt::format("@number:[{}{} {}]", is_open ? "(" : "", low, high), [=](const Record& record) {
              return record.number && *record.number >= low + (is_open ? 1 : 0) && *record.number <= high;
            }};
  }
  if (type == 6) {
    Words phrase{drawn_word(draw), drawn_word(draw)};
    const std::string text = fmt::format("\"{}\"", fmt::join(phrase, " "));
    if (phrase[0] == phrase[1]) phrase.pop_back();  // As in Redis, one word of a key stands for both.
    return {text, [=](const Record& record) { return std::ranges::contains_subrange(record.text, phrase); }};
  }
  const bool is_prefix = type == 4;
  const std::string word = is_prefix ? drawn_word(draw).substr(0, 2) : drawn_word(draw);
  return {fmt::format("{}{}{}", draw(2) == 0 ? "@text:" : "", word, is_prefix ? "*" : ""), [=](const Record& record) {
            return std::ranges::any_of(record.text, [&](const std::string& one) {
              return is_prefix ? one.starts_with(word) : finds(word, one);
            });
          }};
}

SearchCase::Condition SearchCase::drawn_condition(const Draw& draw, int depth, int dialect) {
  const uint64_t way = depth == 0 ? 0 : draw(7);
  if (way < 2) return drawn_leaf(draw);
  const Condition a = drawn_condition(draw, depth - 1, dialect);
  if (way == 2) return {"-(" + a.text + ")", [=](const Record& record) { return !a.holds(record); }};
  const Condition b = drawn_condition(draw, depth - 1, dialect);
  if (way < 5)
    return {fmt::format("({}){}({})", a.text, way == 3 ? " " : "|", b.text), [=](const Record& record) {
              return way == 3 ? a.holds(record) && b.holds(record) : a.holds(record) || b.holds(record);
            }};
  // The dialects read the last two forms differently.
  if (way == 5)
    return {fmt::format("-({}) ({})", a.text, b.text), [=](const Record& record) {
              return dialect == 1 ? !(a.holds(record) && b.holds(record)) : !a.holds(record) && b.holds(record);
            }};
  const Condition c = drawn_leaf(draw);
  return {fmt::format("({}) ({})|({})", a.text, b.text, c.text), [=](const Record& record) {
            return dialect == 1 ? a.holds(record) && (b.holds(record) || c.holds(record))
                                : (a.holds(record) && b.holds(record)) || c.holds(record);
          }};
}

SearchCase SearchCase::drawn(const Draw& draw) {
  SearchCase search;
  if (draw(2) != 0)
    search.order_ = std::array{Order::kRising, Order::kFalling, Order::kNearest, Order::kNearest}[draw(4)];
  if (search.order_ != Order::kNearest && draw(2) == 0) search.dialect_ = 1;
  if (draw(4) != 0) search.condition_ = drawn_condition(draw, 2, search.dialect_);
  if (search.order_ == Order::kAny) return search;
  search.limit_ = 1 + draw(8);
  search.centre_ = drawn_point(draw);
  return search;
}

Words SearchCase::command(const std::string& index) const {
  Words command{"FT.SEARCH", index, condition_.text, "RETURN", "1", "version", "LIMIT", "0", std::to_string(limit_)};
  if (order_ == Order::kNearest) {
    command[2] = fmt::format("({})=>[KNN {} @point $centre AS distance]", condition_.text, limit_);
    command.append_range(Words{"SORTBY", "distance", "PARAMS", "2", "centre", bytes_of(centre_)});
  } else if (order_ != Order::kAny) {
    command.append_range(Words{"SORTBY", "number", order_ == Order::kRising ? "ASC" : "DESC"});
  }
  command.append_range(Words{"DIALECT", std::to_string(dialect_)});
  return command;
}

int SearchCase::rank_of(const Record& record) const {
  const int across = record.point[0] - centre_[0];
  const int up = record.point[1] - centre_[1];
  if (order_ == Order::kAny) return 0;
  if (order_ == Order::kNearest) return across * across + up * up;
  return !record.number ? INT_MAX : order_ == Order::kRising ? *record.number : -*record.number;
}

std::vector<std::optional<int>> SearchCase::ranks_of(const Candidates& candidates) const {
  std::vector<std::optional<int>> ranks;
  for (const std::optional<Record>& record : candidates)
    ranks.push_back(record && condition_.holds(*record) ? std::optional(rank_of(*record)) : std::nullopt);
  return ranks;
}

Result<void> SearchCase::judge(const protocol::Reply& reply, const Schema& schema, const Records& records) const {
  const auto wrong = [&](const std::string& how) {
    return corrupt("the reply to {} on {}* {}", shown_command(command("...")), schema.prefix, how);
  };
  if (reply.elements.size() % 2 != 1) return wrong("is not a total and pairs");
  types::Set found;
  int last_rank = INT_MIN;
  for (size_t at = 1; at < reply.elements.size(); at += 2) {
    const std::string& key = reply.elements[at].text;
    const std::vector<protocol::Reply>& fields = reply.elements[at + 1].elements;
    if (!found.insert(key).second) return wrong(fmt::format("has {} twice", key));
    if (!records.contains(key) || fields.size() != 2) return wrong(fmt::format("has {}, which is no record", key));
    Candidates shown = records.at(key);
    std::erase_if(shown, [&](const auto& record) { return !record || record->version != fields[1].text; });
    if (shown.empty()) return wrong(fmt::format("has {} as written by {}, which is gone", key, fields[1].text));
    std::vector<std::optional<int>> ranks = ranks_of(shown);
    if (std::erase(ranks, std::nullopt) == shown.size()) return wrong(fmt::format("has {}, which does not match", key));
    std::erase_if(ranks, [&](std::optional<int> rank) { return rank < last_rank; });
    if (ranks.empty()) return wrong(fmt::format("has {} too late", key));
    last_rank = *std::ranges::min(ranks);
  }
  size_t sure = 0;
  size_t possible = 0;
  const bool may_miss = order_ == Order::kNearest && schema.has_graph;
  for (const auto& [key, candidates] : records) {
    const std::vector<std::optional<int>> ranks = ranks_of(candidates);
    possible += std::ranges::max(ranks) ? 1 : 0;
    if (!std::ranges::min(ranks)) continue;
    ++sure;
    const bool is_due = found.size() < limit_ || (!may_miss && std::ranges::max(ranks) < last_rank);
    if (is_due && !found.contains(key)) return wrong(fmt::format("lacks {}, whose write was acknowledged", key));
  }
  const size_t max_count = order_ == Order::kNearest ? limit_ : SIZE_MAX;
  const auto total = static_cast<size_t>(reply.elements[0].integer);
  if (total < std::min(sure, max_count) || total > std::min(possible, max_count) ||
      found.size() != std::min(total, limit_))
    return wrong(fmt::format("counts {} keys and has {}, but {} to {} match", total, found.size(), sure, possible));
  return {};
}

}  // namespace mneme::sim::searches
