// The model's clock and events, and the explanation of a wrong reply.
#include "sim/store/clients/mixer/counterexample.h"
#include "sim/store/model/event_ledger.h"
#include "sim/store/oracles/feed_spec.h"
#include "tests/test.h"

using namespace mneme;
using namespace mneme::sim;

namespace {

bool allows(types::Model& model, const types::Words& command, int64_t reply) {
  return model.check(command, {protocol::Reply::Kind::kInteger, reply}).has_value();
}

}  // namespace

TEST_CASE("a time to live is exact in its transaction, and later as exact as the requests' times", "[model]") {
  types::Model model;
  const types::Words pttl{"PTTL", "k"};
  REQUIRE(model.set_clock({.now = {{10, 14}, 1}}));
  model.execute({"SET", "k", "v", "PX", "500"});
  CHECK((allows(model, pttl, 500) && !allows(model, pttl, 499) && !allows(model, pttl, 501)));
  REQUIRE(model.set_clock({.now = {{100, 101}}}));
  CHECK((allows(model, pttl, 409) && allows(model, pttl, 414)));
  CHECK((!allows(model, pttl, 408) && !allows(model, pttl, 415)));
  CHECK_FALSE(model.set_clock({.now = {{509, 510}}}));
  REQUIRE(model.set_clock({.now = {{514, 520}}}));
  CHECK(allows(model, pttl, -2));
  CHECK(model.effects().all.back().event == "expired");
}

TEST_CASE("events that are missing, swapped, repeated or in another database are wrong", "[model]") {
  types::Model model;
  model.execute({"RPUSH", "l", "a"});
  model.execute({"LPOP", "l"});
  const auto accepts = [&](const types::Words& events, const char* channel = "__keyspace@0__:l") {
    EventLedger ledger(model.effects());
    return std::ranges::none_of(events,
                                [&](const auto& one) { return ledger.take(event_of(channel, one)).has_value(); }) &&
           ledger.missing() == nullptr;
  };
  CHECK(accepts({"new", "rpush", "lpop", "del"}));
  CHECK_FALSE(accepts({"new", "rpush", "lpop"}));
  CHECK_FALSE(accepts({"new", "rpush", "del", "lpop"}));
  CHECK_FALSE(accepts({"new", "rpush", "lpop", "del", "del"}));
  CHECK_FALSE(accepts({"new", "rpush", "lpop", "del"}, "__keyspace@5__:l"));
}

TEST_CASE("a replay in memory blames no command of a correct store", "[model]") {
  for (uint64_t seed = 1; seed <= 40; ++seed) {
    const types::Release release = seed % 4 == 0 ? types::kVersion3 : types::kCurrent;
    types::Generator generator("{t}", mix(seed),
                               {.is_private = true, .has_documents = release == types::kCurrent, .release = release});
    generator.lifetimes.has_brief = true;
    SentCommands commands;
    for (int64_t step = 0; step < 20; ++step) {
      generator.begin_step(fold(seed, step));
      for (types::Words& words : generator.draw(types::kBlocks))
        if (words[0] != "SELECT") commands.push_back({std::move(words), 0, 10 * step});
    }
    const std::string told = explain_wrong_reply(commands, "{t}", kRealTuning, release);
    INFO(told);
    CHECK_FALSE(told.contains("without any fault"));
  }
}

TEST_CASE("feeds may be confirmed only when they have reported each earlier change, or a loss", "[model]") {
  using Change = kv::ChangeList::Change;
  const auto may_confirm = [](int64_t time, std::initializer_list<const Change*> reports) {
    FeedSpec spec;
    spec.changed(GroupId(2), LogIndex(7), "a", Instant(100));
    for (const Change* change : reports) spec.reported(change);
    return !spec.confirmed(Instant(time));
  };
  const Change right{LogIndex(7), 0, "a"}, earlier{LogIndex(6), 0, "a"}, other{LogIndex(7), 0, "b"};
  CHECK(may_confirm(100, {}));
  CHECK(may_confirm(101, {&right}));
  CHECK(may_confirm(101, {nullptr}));
  CHECK_FALSE(may_confirm(101, {&earlier, &other}));
}

TEST_CASE("shrinking takes commands out of scripts, and members out of commands", "[model]") {
  // As if the store lost the member b.
  const Replay replay = [](const SentCommands& commands) -> std::optional<WrongReply> {
    for (size_t at = 0, added = 0; at < commands.size(); ++at) {
      added += std::ranges::count(commands[at].words, "b");
      if (added > 0 && commands[at].words[0] == "ZCARD") return WrongReply{at};
    }
    return {};
  };
  SentCommands commands(50, {{"INCR", "n"}});
  commands[20] = {{"EVAL", types::kRunCommandsLua, "1", "k", "returns", "2", "GET", "n", "9", "ZADD", "z", "NX", "1",
                   "a", "2", "b", "3", "c"}};
  commands[40] = {{"ZCARD", "z"}};
  const SentCommands few = shrink_commands(commands, replay);
  REQUIRE(few.size() == 2);
  CHECK(few[0].words == types::Words{"ZADD", "z", "NX", "2", "b"});
}

TEST_CASE("the history of a key follows its value through RENAME", "[model]") {
  const SentCommands commands{{{"SET", "{t}a", "1"}, 0, 0, true},
                              {{"SET", "{t}other", "2"}, 0, 0, true},
                              {{"RENAME", "{t}a", "{t}b"}, 0, 0, true}};
  const std::string history = history_of_keys(commands, "{t}", {"{t}b"});
  CHECK((history.contains("SET {t}a 1") && history.contains("RENAME") && !history.contains("other")));
}
