#include "core/shard/slot_rules.h"

#include <regex>

#include "tests/test.h"
#include "tests/unit/shard/support.h"

using namespace mneme;
using namespace mneme::shard;

TEST_CASE("a hash tag wins over placement rules, and then the first rule", "[shard]") {
  const SlotRules rules = SlotRules::parse("bull:*:,bull:,*/").value();
  CHECK(rules.slot_of("bull:mail:job:1") == slot_of("bull:mail:"));
  CHECK(rules.slot_of("bull:mail") == slot_of("bull:"));
  CHECK(rules.slot_of("bull:mail:{a}") == slot_of("a"));
  CHECK(rules.slot_of("bull:mail:{}") == slot_of("bull:mail:"));
  CHECK(rules.slot_of("a/b/c") == slot_of("a/"));
  CHECK(rules.slot_of("other") == slot_of("other"));
}

TEST_CASE("a placement rule hashes the shortest prefix that a regular expression matches", "[shard]") {
  uint64_t draws = 0;
  const auto word = [&](std::string_view letters, size_t longest) {
    std::string text(1 + mix(++draws) % longest, ' ');
    for (char& c : text) c = letters[mix(++draws) % letters.size()];
    return text;
  };
  for (int round = 0; round < 300; ++round) {
    const std::string rule = word("ab:*", 5);
    const auto rules = SlotRules::parse(rule);
    REQUIRE(rules.has_value() == !rule.ends_with('*'));
    const std::regex pattern(std::regex_replace(rule, std::regex("[*]"), ".*"));
    for (int left = rules ? 20 : 0; left > 0; --left) {
      const std::string key = word("ab:", 10);
      size_t length = 1;
      while (length < key.size() && !std::regex_match(key.substr(0, length), pattern)) ++length;
      INFO(rule << " " << key);
      REQUIRE(rules->slot_of(key) == slot_of(key.substr(0, length)));
    }
  }
}

TEST_CASE("a likely mistake in a placement rule is named", "[shard]") {
  const auto error = [](const std::string& text) { return SlotRules::parse(text).error().message; };
  CHECK(error("bull:*").contains("ends with *"));
  CHECK(error("'bull:*:'").contains("the character '"));
  CHECK(error("{bull}:").contains("the character {"));
  CHECK(error("a: b:").contains("without spaces"));
  CHECK(error("a:,").contains("empty"));
  CHECK(error(std::string(129, 'a')).contains("limit is 128"));
  CHECK(error(std::string(32, ',')).contains("limit is 32"));
}

TEST_CASE("a map and its founding command keep their placement rules", "[shard]") {
  FoundCluster found = founding({});
  found.rules = SlotRules::parse("a:*:").value();
  std::string bytes;
  encode(found, bytes);
  Map map;
  REQUIRE(map.apply(decode_command(bytes).value()));
  bytes.clear();
  map.encode(bytes);
  CHECK(Map::decode(bytes).value().founding().rules.text() == "a:*:");
}
