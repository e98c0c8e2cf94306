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

// The elements of a value. The first has the name m0.
struct Elements {
  explicit Elements(Shape shape) {
    const size_t count = shape == Shape::kMany ? 10'000 : shape == Shape::kHeavy ? 100 : 4;
    for (size_t nth = 0; nth < count; ++nth) {
      const size_t bytes = shape == Shape::kHeavy ? kHeavyBytes : shape == Shape::kWide && nth == 0 ? kLongBytes : 0;
      names.push_back(fmt::format("m{}", nth));
      values.push_back(bytes == 0 ? std::to_string(nth) : std::to_string(nth).append(long_text(bytes)));
    }
    members = names;
    for (const std::string& value : values)
      if (value.size() > kHeavyBytes) members.push_back(value);
  }

  Words names;
  Words values;
  Words members;  // The members of sets: the names and the long values.
};

std::string document_of(const Elements& elements) {
  std::string array;
  for (const std::string& value : elements.values)
    array += value.size() > kHeavyBytes ? fmt::format(R"(,"{}")", value) : fmt::format(R"(,{0},{{"a":[{0}]}})", value);
  return fmt::format(R"({{"a":[true{}],"s":"{}","n":1,"b":true,"o":{{"a":[1],"m0":null}}}})", array,
                     elements.values[0]);
}

void add_values(Shape shape, size_t nth, const Elements& elements, std::vector<Words>& commands) {
  const auto key = [&](std::string_view type) { return fmt::format("{}:{}:m{}", type, name_of(shape), nth); };
  const auto add = [&](Words words, size_t count, const auto& words_of) {
    for (size_t at = 0; at < count; ++at) words.append_range(words_of(at));
    commands.push_back(std::move(words));
  };
  const Words& members = elements.members;
  const size_t count = elements.names.size();
  constexpr size_t kStringBytes[] = {4, kLongBytes, 2000, kHeavyBytes};  // LCS accepts the third
  commands.push_back({"SET", key("string"), std::string(long_text(kStringBytes[std::to_underlying(shape)]))});
  commands.push_back({"SET", key("number"), "7"});
  add({"PFADD", key("sketch")}, count, [&](size_t at) { return Words{elements.names[at]}; });
  add({"HSET", key("hash")}, count, [&](size_t at) { return Words{elements.names[at], elements.values[at]}; });
  add({"RPUSH", key("list")}, members.size(), [&](size_t at) { return Words{members[at]}; });
  add({"SADD", key("set")}, members.size(), [&](size_t at) { return Words{members[at]}; });
  add({"ZADD", key("zset")}, members.size(), [&](size_t at) { return Words{std::to_string(at), members[at]}; });
  add({"GEOADD", key("geo")}, members.size(),
      [&](size_t at) { return Words{fmt::format("1.{}", at), "1", members[at]}; });
  for (size_t at = 0; at < count; ++at)
    commands.push_back({"XADD", key("stream"), fmt::format("1-{}", at), "m0", elements.values[at]});
  commands.push_back({"XGROUP", "CREATE", key("stream"), "group", "0"});
  commands.push_back({"XGROUP", "CREATE", key("stream"), "unread", "0"});
  commands.push_back({"XREADGROUP", "GROUP", "group", "c0", "STREAMS", key("stream"), ">"});
  commands.push_back({"JSON.SET", key("document"), "$", document_of(elements)});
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

std::vector<Words> commands_for_data(Shape shape) {
  std::vector<Words> commands;
  const Elements elements(shape);
  for (size_t nth = 0; nth < (shape == Shape::kSmall ? kSmallKeys : kLargeKeys); ++nth)
    add_values(shape, nth, elements, commands);
  add_index(shape, commands);
  if (shape != Shape::kSmall) return commands;
  for (size_t nth = kSmallKeys; nth < kManyKeys; ++nth)
    commands.push_back({"SET", fmt::format("string:small:m{}", nth), "text"});
  commands.push_back({"SCRIPT", "LOAD", std::string(kScript)});
  commands.push_back({"FUNCTION", "LOAD", std::string(kLibrary)});
  commands.push_back({"ACL", "SETUSER", "user", "on", ">password", "+@all", "~*", "&*"});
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
