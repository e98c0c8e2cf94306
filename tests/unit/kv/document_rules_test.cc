// What cluster version 7 changes about documents, and that entries of version 6 keep their results.
#include "core/kv/commands/dump/document_format.h"
#include "core/kv/commands/indexes/schema.h"
#include "tests/test.h"
#include "tests/unit/forms.h"
#include "tests/unit/kv/heap.h"
#include "tests/unit/kv/host.h"

using namespace mneme;
using namespace mneme::kv;
using namespace mneme::kv::testing;

namespace {

constexpr uint32_t kBefore = first_version_with(&Rules::redis_8_paths) - 1;

std::string times(size_t count, std::string_view text) {
  std::string all;
  for (; count > 0; --count) all += text;
  return all;
}

// A bulk string without its framing; any other reply as it is.
std::string content(const std::string& reply) {
  const size_t begin = reply.starts_with('$') ? reply.find('\n') + 1 : 0;
  return reply.substr(begin, reply.size() - begin - 2);
}

// Runs a command on the document `k` in a script, so also a read follows the version of the entry. Returns the reply
// and, if it has changed, the document.
std::string outcome(uint32_t version, const std::string& document, const Words& command) {
  Driver d;
  d.cluster_version = version;
  REQUIRE(d.run({"JSON.SET", "k", "$", document}) == kOk);
  Words script{"EVAL", "return redis.pcall(unpack(ARGV))", "1", "k"};
  script.append_range(command);
  const std::string reply = content(d.run(script));
  const std::string after = content(d.read({"JSON.GET", "k"}));
  return after == document ? reply : reply + " " + after;
}

struct Change {
  std::string document;
  Words command;
  std::string now;  // The result under version 7. For an error, a part of the message.
  std::string before;
};

uint32_t version_for(const Words& words) {
  std::string error;
  return needed_version(*store_commands().check(views(words), error), views(words));
}

}  // namespace

TEST_CASE("paths select what Redis 8 selects, and older entries what they did", "[documents]") {
  const std::string tagged = R"([{"tags":["keep","new"]},{"tags":["keep"]},{"tags":["old"]}])";
  const auto get = [](const char* path) { return Words{"JSON.GET", "k", path}; };
  const Change kChanges[] = {
      {tagged, get(R"($[?(@.tags[*]=="keep")].tags)"), R"([["keep","new"],["keep"]])", R"([["keep"]])"},
      {tagged,
       {"JSON.DEL", "k", R"($[?(@.tags[*]!="keep")])"},
       R"(:1 [{"tags":["keep","new"]},{"tags":["keep"]}])",
       R"(:2 [{"tags":["keep"]}])"},
      {tagged, get(R"($[?@.tags[*]=~"^n"].tags[0])"), R"(["keep"])", "[]"},
      {tagged, get(R"($[?search(@.tags[*],"^n")])"), "[]", "[]"},
      {tagged, get("$[?length(@.tags[*])==4].tags"), R"([["keep"]])", R"([["keep"]])"},
      {"[[1,5],[2,3]]", get("$[?@[*]>4]"), "[[1,5]]", "[]"},
      {R"({"a":[1,2,3],"b":[2,3]})", get("$.a[?@==$.b[*]]"), "[2,3]", "[]"},
      {R"({"a":[1,2,3],"b":[2,3]})", get("$.a[?@!=$.none]"), "[1,2,3]", "[1,2,3]"},
      {"[false,true,null]", get("$[?@<true]"), "[false]", "[]"},
      {"[null,[1],1]", get("$[?@<=@]"), "[null,1]", "[null,[1],1]"},
      {"[18446744073709551615]", get("$[?@==18446744073709551614]"), "[18446744073709551615]", "[]"},
      {"9223372036854775807",
       {"JSON.NUMINCRBY", "k", ".", "1"},
       "-ERR numeric overflow",
       "9223372036854775808 9223372036854775808"},
      {"[1,2]", get("$[-5]"), "[1]", "[]"},
      {"[[1.0],[1]]", {"JSON.ARRINDEX", "k", ".", "[1]"}, ":1", ":0"},
      {R"({"b":[1],"a":[2]})", {"JSON.ARRPOP", "k", ".*"}, R"(1 {"b":[],"a":[]})", R"(2 {"b":[],"a":[]})"},
      {"[[1],[2]]", {"JSON.ARRPOP", "k", "[*]"}, "1 [[],[]]", "2 [[],[]]"},
      {"[1]", {"JSON.CLEAR", "k", "$[0,0]"}, ":2 [0]", ":1 [0]"},
      {R"(["é"])", get(R"($[?@=~"^\\w$"])"), R"(["é"])", "[]"},
      {R"(["a"])", get(R"($[?@=~"(a"])"), "[]", "[]"},
      {R"({"p":"^a","l":["ab","b"]})", get("$.l[?@=~$.p]"), R"(["ab"])", R"(["ab"])"},
      {R"({"a":{"a":1}})",
       {"JSON.MERGE", "k", "$..a", R"({"b":1})"},
       R"(+OK {"a":{"a":{"b":1},"b":1}})",
       R"(+OK {"a":{"a":{"b":1},"b":1}})"},
      {R"({"a":[1],"b":[2]})",
       {"JSON.MSET", "k", "$.a[*]", "3", "k", "$.b[-1]", "4"},
       R"(+OK {"a":[3],"b":[4]})",
       R"(+OK {"a":[3],"b":[4]})"}};
  for (const Change& change : kChanges) {
    INFO(change.command[0] << " " << change.command[2]);
    CHECK(outcome(kClusterVersion, change.document, change.command) == change.now);
    CHECK(outcome(kBefore, change.document, change.command) == change.before);
  }
  CHECK(outcome(kClusterVersion, R"(["a","b"])", {"JSON.DEL", "k", R"x($[?@=~"(?<n>a)"])x"}) == R"(:1 ["b"])");
}

TEST_CASE("what Redis 8 does differently is refused by name and without effect", "[documents]") {
  const auto get = [](const char* path) { return Words{"JSON.GET", "k", path}; };
  const Change kRefusals[] = {
      {R"({"a":{"b":1}})", get("$.a~"), "a '~' outside of quotes", "[]"},
      {R"({"a":1})", get("$ .a"), "a blank behind the first '$'", "[1]"},
      {R"({"a":1})", {"JSON.TYPE", "k", "-$.a"}, "arithmetic", "_"},
      {"[[1],1]", get("$[?@[?@==$[1]]]"), "a '$' inside of a query that begins with '@'", "[[1]]"},
      {R"(["a"])", get(R"($[?@=~"\\pL"])"), "'\\p'", R"(["a"])"},
      {R"(["a","\\pL"])", {"JSON.DEL", "k", "$[?@=~$[1]]"}, "'\\p'", ":2 _"},
      {"[1,2,3]", {"JSON.DEL", "k", "$[0,0]"}, "an element of an array twice", ":1 [2,3]"},
      {R"({"a":{"a":1}})",
       {"JSON.MERGE", "k", "$..a", R"({"a":2})"},
       "selects a further value",
       R"(+OK {"a":{"a":2}})"},
      {"[1]", {"JSON.MSET", "k", "$", "[1,2]", "k", "$[*]", "0"}, "the same JSON.MSET", "+OK [0,0]"}};
  for (const Change& change : kRefusals) {
    const std::string now = outcome(kClusterVersion, change.document, change.command);
    INFO(change.command[2] << ": " << now);
    CHECK((now.starts_with("-ERR") && now.contains(change.now) && now.contains("not supported")));
    CHECK_FALSE((now.ends_with("]") || now.ends_with("}") || now.ends_with("_")));
    CHECK(outcome(kBefore, change.document, change.command) == change.before);
  }
  for (const auto& [path, feature] : {std::pair{"$[?@ in [1]]", "the operator 'in'"},
                                      {"$[?@.a * 2 > 1]", "arithmetic"},
                                      {"$[?@ == [1]]", "an array or object as a literal"},
                                      {"$.a.length()", "this function or method"}})
    CHECK(json::parse_path(path).error().message.ends_with(fmt::format("; {} is not supported", feature)));
}

TEST_CASE("beside nodes of the last release, the paths that would harm them need the new version", "[documents]") {
  for (const char* harmless : {"$.a[*]", R"($[?(@.a=="x" && @.b[0]>1)])", R"($[?@.a=~"(?i)^ab+c"])", "$[?@.*]", "$[?"})
    CHECK(version_for({"JSON.DEL", "k", harmless}) == kBefore);
  for (const std::string& path : Words{"$[?@.a[*]!=1]", R"x($[?@=~"(?<n>a)"])x", R"($[?match(@,"\\pL")])", "$[?@=~$.p]",
                                       "$[?@=~'" + std::string(1000, '.') + "']"}) {
    CHECK(version_for({"JSON.DEL", "k", path}) == kBefore + 1);
    CHECK(version_for({"JSON.MSET", "a", "$", "1", "b", path, "1"}) == kBefore + 1);
    CHECK(version_for({"JSON.MGET", "a", "b", path}) == kBefore + 1);
    CHECK(version_for({"FT.CREATE", "i", "ON", "JSON", "SCHEMA", path, "TAG"}) == kBefore + 1);
  }
  Words get(150, "$" + times(32'000, ".a"));
  get.insert(get.begin(), {"JSON.GET", "k"});
  CHECK(version_for(get) == kBefore + 1);
}

TEST_CASE("a definition that only version 6 admits is replayed, restored and parsed", "[documents]") {
  const Words schema{"ON", "JSON", "SCHEMA", R"($.a[?@=~"\\pL"])", "AS", "a", "TAG", "$.b~c", "TAG"};
  const auto with = [&](Words words) {
    words.append_range(schema);
    return words;
  };
  Driver d;
  d.cluster_version = kBefore;
  CHECK(d.run(with({"FT.CREATE", "old"})) == kOk);
  d.cluster_version = kClusterVersion;
  CHECK(d.run(with({"FT.CREATE", "new"})).contains("'\\p' is not supported"));
  CHECK(d.run(with({"MNEME.RESTORE", "INDEX", "restored"})) == kOk);
  const auto all = indexes::all_definitions(d.machine().table().scripts->all());
  REQUIRE(all.size() == 2);
  for (const indexes::Definition& definition : all) {
    CHECK(definition.words() == views(schema));
    const json::Path path = indexes::parse_schema(definition.words()).value().attributes[0].path;
    Meter meter;
    CHECK(json::select(path, json::Document([](uint64_t) { return R"({"a":["é","1"]})"; }, meter)).size() == 1);
  }
}

TEST_CASE("a path holds no more than it says, and than its length is charged", "[documents]") {
  for (const std::string& text :
       Words{"$" + times(16'385, ".a"), "$[" + times(20'000, "*,") + "*]", "$[?" + times(8193, "@!=@||") + "@]",
             "$" + times(4097, "[?@.a]"), "$['" + times(30'000, "\\n") + "']",
             "$" + times(3000, "['abcdefghijklmnop']")}) {
    const int64_t before = heap_bytes();
    const json::Path path = json::parse_path(text).value();
    const int64_t held = heap_bytes() - before;
    CHECK(std::cmp_less_equal(held, path.bytes() + 16 * limits::kKiB));  // the allocator keeps some small blocks
    CHECK(std::cmp_less_equal(held, json::kBytesOfPathByte * text.size()));
  }
}

TEST_CASE("JSON.GET holds one of its paths at a time, also in an older entry", "[documents][budget]") {
  const uint32_t version = GENERATE(kBefore, kClusterVersion);
  Words script{"EVAL", "redis.call('JSON.SET', 'k', '$', '1') return #redis.call('JSON.GET', 'k', unpack(ARGV))", "0"};
  // All paths together would have 650 MiB (260 MiB in the quick form), or 65 MiB.
  const bool is_deep = GENERATE(true, false);
  const size_t count = is_deep ? quick_or_full(60, 150) : 20;
  const std::string steps = is_deep ? times(32'000, ".a") : "[" + times(31'998, "0,") + "10]";
  for (size_t path = 0; path < count; ++path) script.push_back(fmt::format("$.{:03}{}", path, steps));
  Host host;
  const int64_t before = heap_bytes();
  int64_t peak = 0;
  host.on_pause = [&] { peak = std::max(peak, heap_bytes() - before); };
  CHECK(host.run({{script}}, version)[0] == integer(static_cast<int64_t>(count) * (64'005 + 6) + 1));
  CHECK(host.pauses >= 15);
  CHECK(peak < (is_deep ? 100 : 30) << 20);
}

TEST_CASE("a path beyond the deepest document keeps its errors", "[documents]") {
  const std::string deepest = times(128, "[") + "7" + times(128, "]");
  const auto set = [&](const std::string& path) { return outcome(kBefore, deepest, {"JSON.SET", "k", path, "1"}); };
  CHECK(outcome(kBefore, deepest, {"JSON.GET", "k", "$" + times(128, "[0]")}) == "[7]");
  CHECK(set("$" + times(200, "[0]") + ".a") == "_");
  CHECK(set("$" + times(200, ".a") + "[0]") == "-ERR array index out of range");
  for (const size_t before : {128, 129, 130, 131, 150})
    CHECK(set("$" + times(before, "[0]") + ".*" + times(50, ".a")) == "-ERR wrong static path");
}

TEST_CASE("a long pattern on a long string is quick or pauses", "[documents][budget]") {
  std::string drawn;
  for (uint64_t at = 0; at < 20'000; ++at) drawn += "ab"[mix(at) % 2];
  Host host;
  host.run({{{"JSON.SET", "k", "$", fmt::format(R"({{"a":"{}","b":1}})", std::string(1'400'000, 'a'))}},
            {{"JSON.SET", "drawn", "$", fmt::format(R"(["{}"])", drawn)}}},
           kClusterVersion);
  const auto erase = [&](const char* key, const std::string& pattern) {
    return host.run({{{"JSON.DEL", key, "$[?@=~'" + pattern + "']"}}}, kClusterVersion)[0];
  };
  const uint64_t before = host.driver.machine().work();
  CHECK(erase("k", std::string(1000, '.') + "b") == integer(0));
  CHECK(erase("k", std::string(1000, '.')) == integer(1));
  CHECK(host.driver.machine().work() - before < 50'000'000);
  // No cache helps with this one.
  host.pauses = 0;
  host.limits.unit_kilowork = 50'000;
  CHECK(erase("drawn", "a" + std::string(1000, '.') + "c").starts_with(kOverrun));
  CHECK(host.pauses >= 20);
}

TEST_CASE("results that exceed the budget are refused before they are built", "[documents][budget]") {
  const uint32_t version = GENERATE(kBefore, kClusterVersion);
  Host host;
  host.limits.unit_kib = 64 * 1024;
  const std::string zeros = "[" + times(900, "0,") + "0]";
  const std::string nested = times(100, "[") + zeros + times(100, "]");
  host.run({{{"JSON.SET", "k", "$", zeros}}, {{"JSON.SET", "nested", "$", nested}}}, version);
  // These would have 9 GB and 90 GB.
  const std::string value = '"' + std::string(10'000'000, 'x') + '"';
  for (const char* command : {"JSON.SET", "JSON.MERGE"})
    CHECK(host.run({{{command, "k", "$[*]", value}}}, version)[0].starts_with(kOverrun));
  CHECK(host.driver.read({"JSON.GET", "k"}) == bulk(zeros));
  CHECK(host.driver.read({"JSON.GET", "nested", "INDENT", std::string(1'000'000, ' ')}) == error(kReplyTooLong));
}

TEST_CASE("RESTORE pays for parsing a document", "[documents][budget]") {
  std::string text = "{";
  for (size_t name = 0; name < 50'000; ++name) text += fmt::format(R"("{}":0,)", name);
  std::string body{static_cast<char>(dump::Encoding::kModule)};
  dump::put_document(body, text + R"("0":1})");  // the repeated name needs a table of all names
  const Words restore{"RESTORE", "k", "0", dump::with_footer(body, dump::kWrittenVersion)};
  Host host;
  host.limits.unit_kib = 4096;
  CHECK(host.run({{restore}}, kClusterVersion)[0].starts_with(kOverrun));
  CHECK(host.run({{restore}}, kBefore)[0] == kOk);
}

TEST_CASE("the parser pauses within a long value", "[documents][budget]") {
  Host host;
  const std::string unfinished = "[" + times(2'000'000, "0,");
  CHECK(host.run({{{"JSON.SET", "k", "$", unfinished}}}, kClusterVersion)[0].starts_with("-ERR invalid JSON"));
  CHECK(host.pauses >= 10);
}
