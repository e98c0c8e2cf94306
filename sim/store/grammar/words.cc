#include "sim/store/grammar/words.h"

#include <fmt/format.h>

#include <algorithm>
#include <utility>

#include "core/base/check.h"
#include "core/base/hash.h"
#include "core/kv/commands/dump/checksum.h"

namespace mneme::sim::grammar {

namespace {

using Role = WordKind::Role;
using Words = std::vector<std::string>;

constexpr size_t kSmallKeys = 4;  // For each type.
constexpr size_t kLargeKeys = 2;  // For each type, and each shape but kSmall.
constexpr size_t kManyKeys = 2000;
constexpr size_t kHeavyKeys = 400;
constexpr size_t kHeavyBytes = 25'000;
constexpr std::string_view kScript = "return redis.call('GET', KEYS[1] or 'none')";
constexpr std::string_view kLibrary =
    "#!lua name=library\nredis.register_function{function_name='stored', flags={'no-writes'}, "
    "callback=function(keys, words) return {keys, words} end}";

// Adds the footer with which DUMP and FUNCTION DUMP end a payload.
std::string payload_of(std::string body) {
  body.append("\x0a\0", 2);  // the version of the format
  const uint64_t checksum = kv::dump::crc64(body);
  for (int shift = 0; shift < 64; shift += 8) body += static_cast<char>(checksum >> shift);
  return body;
}

std::string length_of(size_t number) {
  std::string bytes = "\x80";
  for (int shift = 24; shift >= 0; shift -= 8) bytes += static_cast<char>(number >> shift);
  return bytes;
}

// An RDB string that LZF has compressed to a hundredth.
std::string compressed_string(size_t runs) {
  constexpr size_t kBytesOfRun = 264;
  std::string packed("\0x", 2);
  for (size_t run = 0; run < runs; ++run) packed.append("\xe0\xff\0", 3);
  return "\xc3" + length_of(packed.size()) + length_of(1 + kBytesOfRun * runs) + packed;
}

// `type` is 1 for a list, and 2 for a set.
std::string collection_payload(char type, size_t elements) {
  std::string body = type + length_of(elements);
  for (size_t nth = 0; nth < elements; ++nth) body += length_of(std::to_string(nth).size()) + std::to_string(nth);
  return payload_of(body);
}

std::vector<WordKind> all_kinds() {
  static const std::string kCompressed = payload_of('\0' + compressed_string(30'000));
  static const std::string kLongList = collection_payload(1, 50'000);
  static const std::string kLongSet = collection_payload(2, 50'000);
  std::vector<WordKind> kinds = {
      {"value", Role::kText, {"v#", "1"}},
      {"member", Role::kText, {"m#"}},  // also a field
      {"name", Role::kText, {"n%"}},
      {"consumer", Role::kText, {"c#"}},
      {"prose", Role::kProse, {"w# common"}},
      {"count", Role::kNumber, {"2", "1"}, "1000000000"},
      {"offset", Role::kNumber, {"0", "1"}, "390"},  // the last page of a heavy index
      {"position", Role::kNumber, {"#", "9"}, "8000000"},
      {"dimensions", Role::kNumber, {"2"}, "32768"},
      {"neighbours", Role::kNumber, {"16"}, "512"},
      {"string_payload", Role::kNumber, {payload_of({'\0', '\1', 'v'})}, kCompressed},
      {"list_payload", Role::kNumber, {collection_payload(1, 2)}, kLongList},
      {"set_payload", Role::kNumber, {collection_payload(2, 2)}, kLongSet},
      {"libraries", Role::kFixed, {payload_of("\xf5" + length_of(kLibrary.size()).append(kLibrary))}},
      {"integer", Role::kFixed, {"1", "-3"}},
      {"float", Role::kFixed, {"1.5", "-2"}},
      {"nth", Role::kFixed, {"#"}},
      {"unique", Role::kFixed, {"%"}},
      {"score", Role::kFixed, {"#", "1.5"}},
      {"first", Role::kFixed, {"0", "1", "-2"}},
      {"last", Role::kFixed, {"-1", "2"}},
      {"min", Role::kFixed, {"-inf", "0", "(1"}},
      {"max", Role::kFixed, {"+inf", "2", "(3"}},
      {"id", Role::kFixed, {"1-#"}},
      {"first_id", Role::kFixed, {"-", "1-1", "(1-0"}},
      {"last_id", Role::kFixed, {"+", "1-2"}},
      {"seconds", Role::kFixed, {"1000"}},
      {"ms", Role::kFixed, {"1000000"}},
      {"unix_seconds", Role::kFixed, {"4000000000", "1"}},
      {"unix_ms", Role::kFixed, {"4000000000000", "1"}},
      {"wait_seconds", Role::kFixed, {"0.001"}},
      {"wait_ms", Role::kFixed, {"1"}},
      {"database", Role::kFixed, {"1", "2"}},
      {"first_database", Role::kFixed, {"0"}},
      {"slot", Role::kFixed, {"0", "9000"}},
      {"degrees", Role::kFixed, {"1", "-20.5"}},
      {"distance", Role::kFixed, {"30000", "5"}},
      {"vector", Role::kFixed, {"AAAABBBB"}},
      {"digest", Role::kFixed, {"0c476692e761732acc1caf5425f88b01c24ec7a2"}},  // The SHA-1 of kScript.
      {"node", Role::kFixed, {"1", "2"}},
      {"shard", Role::kFixed, {"2"}},
      {"newline", Role::kFixed, {"\n"}},
      {"index", Role::kStored, {"index:~"}},
      {"prefix", Role::kStored, {"indexed:~:"}},
      {"string_pattern", Role::kStored, {"string:~:*"}},
      {"hash_pattern", Role::kStored, {"hash:~:*->m0"}},
      {"@new", Role::kNewKey, {"new:%"}},
  };
  for (const std::string_view type :
       {"@string", "@number", "@sketch", "@hash", "@indexed", "@list", "@set", "@zset", "@geo", "@stream", "@document"})
    kinds.push_back({type, Role::kKey, {fmt::format("{}:~:m#", type.substr(1))}});
  return kinds;
}

Elements elements_of(Shape shape) {
  constexpr size_t kStringBytes[] = {4, kLongBytes, 2000, kHeavyBytes};  // LCS accepts the third
  Elements elements(shape == Shape::kMany ? 10'000 : shape == Shape::kHeavy ? 100 : 4);
  elements.text = long_text(kStringBytes[std::to_underlying(shape)]);
  for (size_t nth = 0; nth < elements.values.size(); ++nth) {
    const size_t bytes = shape == Shape::kHeavy ? kHeavyBytes : shape == Shape::kWide && nth == 0 ? kLongBytes : 0;
    if (bytes > 0) elements.members.push_back(elements.values[nth].append(long_text(bytes)));
  }
  return elements;
}

std::string document_of(const Elements& elements) {
  std::string array;
  for (const std::string& value : elements.values)
    array += value.size() > kHeavyBytes ? fmt::format(R"(,"{}")", value) : fmt::format(R"(,{0},{{"a":[{0}]}})", value);
  return fmt::format(R"({{"a":[true{}],"s":"{}","n":1,"b":true,"o":{{"a":[1],"m0":null}}}})", array,
                     elements.values[0]);
}

std::vector<Words> commands_for_stream(const std::string& key, const Elements& elements) {
  std::vector<Words> commands;
  commands.reserve(elements.values.size());
  for (size_t at = 0; at < elements.values.size(); ++at)
    commands.push_back({"XADD", key, fmt::format("1-{}", at), "m0", elements.values[at]});
  commands.push_back({"XGROUP", "CREATE", key, "group", "0"});
  commands.push_back({"XGROUP", "CREATE", key, "unread", "0"});
  commands.push_back({"XREADGROUP", "GROUP", "group", "c0", "STREAMS", key, ">"});
  return commands;
}

void add_index(Shape shape, std::vector<Words>& commands) {
  const std::string prefix = fmt::format("indexed:{}:", name_of(shape));
  commands.push_back({"FT.CREATE", fmt::format("index:{}", name_of(shape)),
                      "PREFIX",    "1",
                      prefix,      "SCHEMA",
                      "text",      "TEXT",
                      "tag",       "TAG",
                      "n",         "NUMERIC",
                      "SORTABLE",  "v",
                      "VECTOR",    "FLAT",
                      "6",         "TYPE",
                      "FLOAT32",   "DIM",
                      "2",         "DISTANCE_METRIC",
                      "L2"});
  const size_t keys = shape == Shape::kMany ? kManyKeys : shape == Shape::kHeavy ? kHeavyKeys : kSmallKeys;
  for (size_t nth = 0; nth < keys; ++nth) {
    const size_t bytes = shape == Shape::kHeavy ? kHeavyBytes : shape == Shape::kWide && nth == 0 ? kLongBytes : 4;
    commands.push_back({"HSET", fmt::format("{}m{}", prefix, nth), "m0", std::string(long_text(bytes)), "text",
                        fmt::format("w{} common", nth), "tag", fmt::format("m{}", nth), "n", std::to_string(nth), "v",
                        fmt::format("{:04}AAAA", nth)});
  }
}

}  // namespace

std::string_view name_of(Shape shape) {
  constexpr std::string_view kNames[] = {"small", "wide", "many", "heavy"};
  return kNames[std::to_underlying(shape)];
}

const WordKind* find_kind(std::string_view name) {
  static const std::vector<WordKind> kKinds = all_kinds();
  const auto found = std::ranges::find(kKinds, name, &WordKind::name);
  return found != kKinds.end() ? &*found : nullptr;
}

std::string_view long_text(size_t bytes) {
  static const std::string kLetters = [] {
    std::string letters(kLongBytes, ' ');
    for (size_t at = 0; at < letters.size(); ++at) letters[at] = static_cast<char>('a' + mix(at) % 26);
    return letters;
  }();
  CHECK(bytes <= kLongBytes);
  return std::string_view(kLetters).substr(0, bytes);
}

std::string long_prose(size_t bytes) {
  std::string prose;
  for (size_t nth = 0; prose.size() < bytes; ++nth) prose += fmt::format("w{} ", nth);
  return prose;
}

Elements::Elements(size_t count) : text(long_text(count)) {
  for (size_t nth = 0; nth < count; ++nth) {
    names.push_back(fmt::format("m{}", nth));
    values.push_back(std::to_string(nth));
  }
  members = names;
}

std::vector<Words> commands_for_value(std::string_view type, const std::string& key, const Elements& elements) {
  if (type == "string") return {{"SET", key, elements.text}};
  if (type == "number") return {{"SET", key, "7"}};
  if (type == "document") return {{"JSON.SET", key, "$", document_of(elements)}};
  if (type == "stream") return commands_for_stream(key, elements);
  const auto adding = [&](const char* name, const Words& all, const auto& words_of) {
    Words command{name, key};
    for (size_t at = 0; at < all.size(); ++at) command.append_range(words_of(at, all[at]));
    return std::vector<Words>{std::move(command)};
  };
  const auto alone = [](size_t, const std::string& member) { return Words{member}; };
  if (type == "sketch") return adding("PFADD", elements.names, alone);
  if (type == "list") return adding("RPUSH", elements.members, alone);
  if (type == "set") return adding("SADD", elements.members, alone);
  if (type == "hash")
    return adding("HSET", elements.names,
                  [&](size_t at, const std::string& name) { return Words{name, elements.values[at]}; });
  if (type == "zset")
    return adding("ZADD", elements.members,
                  [](size_t at, const std::string& member) { return Words{std::to_string(at), member}; });
  CHECK(type == "geo");
  return adding("GEOADD", elements.members,
                [](size_t at, const std::string& member) { return Words{fmt::format("1.{}", at), "1", member}; });
}

std::vector<Words> commands_for_scripts_and_users() {
  return {{"SCRIPT", "LOAD", std::string(kScript)},
          {"FUNCTION", "LOAD", std::string(kLibrary)},
          {"ACL", "SETUSER", "user", "on", ">password", "+@all", "~*", "&*"}};
}

std::vector<Words> commands_for_data(Shape shape) {
  std::vector<Words> commands;
  const Elements elements = elements_of(shape);
  for (size_t nth = 0; nth < (shape == Shape::kSmall ? kSmallKeys : kLargeKeys); ++nth)
    for (const std::string_view type :
         {"string", "number", "sketch", "hash", "list", "set", "zset", "geo", "stream", "document"})
      commands.append_range(commands_for_value(type, fmt::format("{}:{}:m{}", type, name_of(shape), nth), elements));
  add_index(shape, commands);
  if (shape != Shape::kSmall) return commands;
  for (size_t nth = kSmallKeys; nth < kManyKeys; ++nth)
    commands.push_back({"SET", fmt::format("string:small:m{}", nth), "text"});
  commands.append_range(commands_for_scripts_and_users());
  return commands;
}

size_t PlainChooser::below(size_t bound) {
  state_ = mix(state_ + 1);
  return state_ % bound;
}

std::string PlainChooser::word(const Part& part, size_t nth) {
  const Words& plain = part.kind->plain;
  return fill(part, plain[below(plain.size())], nth, Shape::kSmall);
}

std::string PlainChooser::fill(const Part& part, std::string_view pattern, size_t nth, Shape shape) {
  if (pattern.contains('\0')) return std::string(pattern);  // a payload
  // Neighbouring keys of a command differ, so some are in different shards. Most small keys of a long list are absent.
  if (part.kind->role == Role::kKey && shape != Shape::kSmall) nth = (nth + part.id) % kLargeKeys;
  if (part.kind->role == Role::kKey && shape == Shape::kSmall && nth < kSmallKeys) nth = (nth + part.id) % kSmallKeys;
  std::string word;
  for (const char c : pattern) {
    if (c == '#')
      word += std::to_string(nth);
    else if (c == '%')
      word += std::to_string(++unique_numbers_);
    else if (c == '~')
      word += name_of(shape);
    else
      word += c;
  }
  return word;
}

}  // namespace mneme::sim::grammar
