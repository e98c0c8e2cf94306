// Tests how a command over several slots or shards is cut into parts, and how their outcomes and replies are combined.
#include "core/service/routing/scatter.h"

#include <algorithm>
#include <map>
#include <string>
#include <vector>

#include "core/kv/replies/errors.h"
#include "core/kv/replies/refusal_messages.h"
#include "core/protocol/reply.h"
#include "core/protocol/reply_reader.h"
#include "core/store/limits.h"
#include "tests/unit/kv/support.h"
#include "tests/unit/shard/support.h"

using namespace mneme;
using namespace mneme::node;
using replica::Outcome;

namespace {

using Words = std::vector<std::string>;  // a command's name and arguments

// Slots of the keys `foo` and `bar`. A key like `{foo}1` has the slot of its hash tag `foo`.
constexpr uint16_t kFooSlot = 12182;
constexpr uint16_t kBarSlot = 5061;

std::vector<std::string_view> views(const Words& words) { return {words.begin(), words.end()}; }

// A command with its specification, as CommandTable::check() returns it.
struct Command {
  explicit Command(Words command) : words(std::move(command)), args(views(words)) {
    std::string error;
    spec = kv::store_commands().check(args, error);
    INFO(error);
    REQUIRE(spec != nullptr);
  }
  Command(const Command&) = delete;

  Words words;
  std::vector<std::string_view> args;
  const kv::CommandSpec* spec;
};

Route route(const Words& words) {
  Command command(words);
  return route_of(*command.spec, command.args, {});
}

// A command that is cut into parts.
struct Divided {
  explicit Divided(const Words& command) : whole(command), scatter(whole, shard::SlotRules()) {}
  Divided(const Words& command, const shard::Map& map) : whole(command), scatter(whole, map) {}

  std::vector<Words> parts() {
    std::vector<Words> parts;
    for (const Scatter::Part& part : scatter.parts()) parts.emplace_back(part.words.begin(), part.words.end());
    return parts;
  }
  // Returns the reply to the whole command, or "malformed" if a part's reply is.
  std::string gather(const std::vector<std::string>& replies, uint64_t pick = 0) {
    REQUIRE(replies.size() == scatter.parts().size());
    for (size_t i = 0; i < replies.size(); ++i) {
      scatter.parts()[i].settle(Outcome::kDone, replies[i]);
      scatter.parts()[i].refusal = kv::refusal_in_reply(replies[i]);
    }
    scatter.finish(pick);
    CHECK(whole.outcome == Outcome::kDone);
    return whole.text.find("reply to") == std::string::npos ? whole.text : "malformed";
  }

  replica::Request whole;
  Scatter scatter;
};

std::string execute(kv::testing::Driver& table, const kv::CommandSpec& spec, kv::Args args) {
  const kv::testing::Words words(args.begin(), args.end());
  return spec.is(kv::kRead) ? table.read(words) : table.run(words);
}

// Holds the same keys twice: in one table per shard, and in a single table whose replies are the expected ones.
struct ShardedAndSingle {
  explicit ShardedAndSingle(uint32_t shards) : map(shard::founded({.shards = shards})) {}

  std::string execute_sharded(const Command& command) {
    const Route where = route_of(*command.spec, command.args, {});
    if (where.spread == Spread::kSlot) return execute(sharded[map.owner_of(where.slot)], *command.spec, command.args);
    REQUIRE((where.spread == Spread::kSlots || where.spread == Spread::kShards));
    Divided divided = where.spread == Spread::kSlots ? Divided(command.words) : Divided(command.words, map);
    std::vector<std::string> replies;
    for (const Scatter::Part& part : divided.scatter.parts()) {
      const GroupId group = where.spread == Spread::kSlots ? map.owner_of(part.slot) : part.group;
      replies.push_back(execute(sharded[group], *command.spec, part.args()));
    }
    return divided.gather(replies);
  }

  shard::Map map;
  std::map<GroupId, kv::testing::Driver> sharded;  // by the group that owns the keys
  kv::testing::Driver single;
};

std::vector<std::string> sorted_texts(const std::string& reply) {
  std::vector<std::string> texts;
  const auto parsed = protocol::parse_reply(reply);
  REQUIRE(parsed);
  for (const protocol::Reply& element : parsed->elements) texts.push_back(element.text);
  std::sort(texts.begin(), texts.end());
  return texts;
}

}  // namespace

TEST_CASE("every command for the state machine has a route") {
  const std::set<std::string_view> kOfAnyShard = {"function|dump", "function|list", "function|stats", "script|show",
                                                  "ft._list"};
  size_t routed = 0;
  for (const kv::CommandSpec* row : kv::store_commands().all()) {
    const kv::CommandSpec& spec = *row;
    if (spec.is(kv::kLocal) || spec.is(kv::kInternal)) continue;
    // All arguments are "7", so all keys are in one slot.
    Words words(static_cast<size_t>(std::abs(spec.arity)), "7");
    const Route where = route_of(spec, views(words), {});
    // These may have no key, and then go to the owner of slot 0.
    const bool is_keyless = where.slot == kv::kNoSlot && (spec.is(kv::kNumKeys) || spec.traits.find_keys != nullptr ||
                                                          spec.group == "pubsub" || kOfAnyShard.contains(spec.name));
    CHECK((where.spread == Spread::kSlot) == (where.slot != kv::kNoSlot || is_keyless));
    ++routed;
  }
  CHECK(routed > 40);
}

TEST_CASE("a command whose keys are in one slot is sent to the owner of that slot unchanged") {
  CHECK(route({"GET", "foo"}) == Route{Spread::kSlot, kFooSlot});
  CHECK(route({"MGET", "{foo}1", "{foo}2", "foo"}) == Route{Spread::kSlot, kFooSlot});
  CHECK(route({"RENAME", "{foo}1", "{foo}2"}) == Route{Spread::kSlot, kFooSlot});
  CHECK(route({"MEMORY", "USAGE", "foo"}) == Route{Spread::kSlot, kFooSlot});
  CHECK(route({"MSET", "foo", "bar"}) == Route{Spread::kSlot, kFooSlot});  // `bar` is a value here
}

TEST_CASE("only a command that need not be atomic is cut into parts") {
  for (const char* name : {"MGET", "DEL", "UNLINK", "EXISTS", "TOUCH"})
    CHECK(route({name, "foo", "bar"}).spread == Spread::kSlots);
  CHECK(route({"MSET", "foo", "1", "bar", "2"}).spread == Spread::kSlots);
  CHECK(route({"MSETNX", "foo", "1", "bar", "2"}).spread == Spread::kAtomicOverSlots);
  for (const char* name : {"RENAME", "RENAMENX", "COPY"})
    CHECK(route({name, "foo", "bar"}).spread == Spread::kAtomicOverSlots);
  // The value of `bar` is missing, so the whole command is an error, and no part of it may be executed.
  CHECK(route({"MSET", "foo", "1", "bar"}).spread == Spread::kAtomicOverSlots);
  CHECK(route({"SESSION", "OPEN"}).spread == Spread::kMeta);
  CHECK(route({"SESSION", "CLOSE", "1"}).spread == Spread::kMeta);
  CHECK(route({"SCAN", "0"}).spread == Spread::kScan);
  for (const char* name : {"DBSIZE", "FLUSHALL", "FLUSHDB", "RANDOMKEY"})
    CHECK(route({name}).spread == Spread::kShards);
}

TEST_CASE("there is one part per slot, in the order of the slots, and each has its keys in the client's order") {
  Divided divided(Words{"MGET", "foo", "bar", "{foo}1", "foo"});
  CHECK(divided.parts() == std::vector<Words>{{"MGET", "bar"}, {"MGET", "foo", "{foo}1", "foo"}});
  CHECK(divided.scatter.parts()[0].slot == kBarSlot);
  CHECK(divided.scatter.parts()[1].slot == kFooSlot);
  CHECK(divided.gather({"*1\r\n_\r\n", "*3\r\n$1\r\nA\r\n_\r\n$1\r\nA\r\n"}) ==
        "*4\r\n$1\r\nA\r\n_\r\n_\r\n$1\r\nA\r\n");

  Divided sets(Words{"mset", "foo", "1", "bar", "2", "foo", "3"});
  CHECK(sets.parts() == std::vector<Words>{{"mset", "bar", "2"}, {"mset", "foo", "1", "foo", "3"}});
  CHECK(sets.gather({"+OK\r\n", "+OK\r\n"}) == "+OK\r\n");
}

TEST_CASE("the first error of a part is the reply to the whole command") {
  Divided divided(Words{"DEL", "foo", "bar", "{x}"});
  CHECK(divided.gather({":1\r\n", "-ERR first\r\n", "-ERR second\r\n"}) == "-ERR first\r\n");
  CHECK(divided.gather({":1\r\n", ":0\r\n", ":1\r\n"}) == ":2\r\n");
}

TEST_CASE("a write is answered with EXPIRED only if no part was executed") {
  const std::string expired = "-EXPIRED session 7 is unknown\r\n";
  Divided divided(Words{"DEL", "foo", "bar"});
  CHECK(divided.gather({expired, expired}) == expired);
  divided.scatter.parts()[0].settle(Outcome::kDone, ":1\r\n");
  divided.scatter.finish(0);
  CHECK(divided.whole.outcome == Outcome::kUnknown);
  CHECK(divided.whole.text == "only some parts were executed: EXPIRED session 7 is unknown");
}

TEST_CASE("a malformed reply of a part gives an error, and no output") {
  Divided values(Words{"MGET", "foo", "bar"});
  Divided counts(Words{"DEL", "foo", "bar"});
  const std::string good = "*1\r\n$1\r\nA\r\n";
  CHECK(values.gather({good, good}) != "malformed");
  for (std::string bad : {"", "*", "*1\r\n", "*0\r\n", ":1\r\n", "*1\r\n$9\r\nA\r\n", "*1\r\n$-1\r\n\r\n",
                          "*1\r\n$1\r\nA", "*1\r\n:1\r\n", "*-1\r\n", "*2\r\n_\r\n_\r\n", "*1\r\n_\r\n_\r\n",
                          "*1\r\n$1\r\nAB\r\n", "*99999999999\r\n", "*1\r\n$99999999999999999999\r\nA\r\n"})
    CHECK(values.gather({good, bad}) == "malformed");
  for (std::string bad : {"", ":", ":x\r\n", ":-1\r\n", "+OK\r\n", ":1\r\n:1\r\n", ":1", ":9223372036854775807\r\n"})
    CHECK(counts.gather({":1\r\n", bad}) == "malformed");
}

TEST_CASE("the outcome of a command is kDone if all parts are done, and kNotDone only if no part can have written") {
  using enum Outcome;
  auto whole = [](std::vector<Outcome> parts, bool writes) { return whole_of(parts, writes); };
  for (bool writes : {false, true}) {
    CHECK(whole({kDone, kDone}, writes) == kDone);
    CHECK(whole({kNotDone, kNotDone}, writes) == kNotDone);
    CHECK(whole({kNotDone, kUnknown}, writes) == kUnknown);
    CHECK(whole({kDone, kUnknown}, writes) == kUnknown);
  }
  CHECK(whole({kDone, kNotDone}, true) == kUnknown);
  CHECK(whole({kDone, kNotDone}, false) == kNotDone);
}

TEST_CASE("RANGE merges the replies of the shards by key, up to its limit") {
  const shard::Map map = shard::founded({.shards = 3});
  Divided divided(Words{"RANGE", "a", "", "LIMIT", "3"}, map);
  REQUIRE(divided.scatter.parts().size() == 3);
  CHECK(divided.parts()[1] == Words{"RANGE", "a", "", "LIMIT", "3"});
  auto pairs = [](const Words& words) {
    std::string reply;
    protocol::put_array(reply, words.size());
    for (const std::string& word : words) protocol::put_bulk(reply, word);
    return reply;
  };
  CHECK(divided.gather({pairs({"b", "1", "e", "2"}), pairs({}), pairs({"a", "3", "c", "4", "d", "5"})}) ==
        pairs({"a", "3", "b", "1", "c", "4"}));
  CHECK(divided.gather({pairs({"b"}), pairs({}), pairs({})}) == "malformed");
}

TEST_CASE("RANDOMKEY chooses among the shards that have keys") {
  Divided divided(Words{"RANDOMKEY"}, shard::founded({.shards = 3}));
  const std::vector<std::string> replies{"$1\r\na\r\n", "_\r\n", "$1\r\nb\r\n"};
  CHECK(divided.gather(replies, 0) == replies[0]);
  CHECK(divided.gather(replies, 1) == replies[2]);
  CHECK(divided.gather(replies, 2) == replies[0]);
  CHECK(divided.gather({"_\r\n", "_\r\n", "_\r\n"}, 5) == "_\r\n");
}

TEST_CASE("a part whose shard was split is followed by parts for all shards that have its slots now") {
  shard::Map map = shard::founded({.shards = 2});
  Divided divided(Words{"FLUSHALL"}, map);
  REQUIRE(divided.scatter.parts().size() == 2);
  const GroupId first = divided.scatter.parts()[0].group;
  const GroupId second = divided.scatter.parts()[1].group;
  // Splits the first shard twice.
  for (uint16_t at : {2000, 1000}) {
    shard::accept(map, shard::begin(map, first, {.kind = shard::ActionKind::kSplit, .at = at}));
    shard::accept(map, shard::advance(map, first));
  }
  divided.scatter.follow_split(0, map);
  REQUIRE(divided.scatter.parts().size() == 4);
  CHECK(divided.scatter.parts()[0].group == first);
  CHECK(divided.scatter.parts()[1].group == second);
  shard::SlotSet all;
  for (const Scatter::Part& part : divided.scatter.parts()) {
    CHECK(map.shard(part.group)->slots == part.slots);
    all.add(part.slots);
  }
  for (const Words& words : divided.parts()) CHECK(words == Words{"FLUSHALL"});
  CHECK(all == shard::SlotSet::all());
  CHECK(divided.gather({"+OK\r\n", "+OK\r\n", "+OK\r\n", "+OK\r\n"}) == "+OK\r\n");
}

TEST_CASE("a combined reply above the size limit is refused, like that of a single shard") {
  Divided divided(Words{"KEYS", "*"}, shard::founded({.shards = 2}));
  std::string half;
  protocol::put_array(half, 1);
  protocol::put_bulk(half, std::string(limits::kMaxReplyBytes / 2, 'x'));
  CHECK(divided.gather({half, "*0\r\n"}).size() > limits::kMaxReplyBytes / 2);
  CHECK(divided.gather({half, half}).starts_with("-ERR reply exceeds maximum allowed size"));
}

TEST_CASE("commands over several shards have the same replies as on a single table") {
  for (uint32_t shards : {1, 2, 7}) {
    ShardedAndSingle tables(shards);
    uint64_t state = shards;  // of a random number generator
    auto below = [&](uint64_t bound) { return mix(state += 0x9e3779b97f4a7c15u) % bound; };
    auto key = [&] { return "k" + std::to_string(below(40)); };
    for (int round = 0; round < 2000; ++round) {
      Words words;
      const uint64_t kind = below(10);
      const char* const names[] = {"MGET",   "MSET",   "DEL",   "EXISTS", "TOUCH",
                                   "UNLINK", "DBSIZE", "RANGE", "KEYS",   "FLUSHALL"};
      words.push_back(names[kind]);
      // FLUSHALL and FLUSHDB are rare, so that the tables have keys most of the time.
      if (kind == 9 && !below(20)) words[0] = "FLUSHDB";
      if (kind == 9 && below(20)) words[0] = "RANDOMKEY";
      if (kind < 6) {  // the commands with a list of keys
        for (uint64_t n = 1 + below(8); n > 0; --n) {
          words.push_back(key());
          if (kind == 1) words.push_back(std::to_string(round));  // MSET: a value
        }
      } else if (kind == 7) {  // RANGE: from, to, perhaps a limit
        words.push_back(key());
        words.push_back(below(2) ? key() : "");
        if (below(2)) words.insert(words.end(), {"LIMIT", std::to_string(below(12))});
      } else if (kind == 8) {  // KEYS: a pattern
        words.push_back("k1*");
      }
      Command command(words);
      const std::string reply = tables.execute_sharded(command);
      const std::string expected = execute(tables.single, *command.spec, command.args);
      INFO(words[0] << " with " << words.size() << " words");
      if (command.spec->name == "keys")
        CHECK(sorted_texts(reply) == sorted_texts(expected));  // KEYS has no order
      else if (command.spec->name == "randomkey")
        CHECK((reply == "_\r\n") == (expected == "_\r\n"));
      else
        CHECK(reply == expected);
    }
  }
}
