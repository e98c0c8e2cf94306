#include "core/search/index_room.h"

#include "tests/one_machine.h"
#include "tests/test.h"

namespace {

using namespace mneme;
using search::IndexRoom;

// A room of 1,000 bytes whose garbage nobody frees.
struct Tenants {
  explicit Tenants(Env& env) : room(std::make_shared<IndexRoom>(env, 1ms)) { room->limit = 1000; }

  IndexRoom::Share& add(const char* name, size_t bytes, bool is_ready, uint64_t layout = 0) {
    const auto claim = room->claim_of({name, std::make_shared<const std::string>(name)}, layout);
    IndexRoom::Share& share = shares.emplace_back(*room, claim, bytes);
    if (is_ready) share.set_ready();
    return share;
  }
  bool grow(IndexRoom::Share& share, size_t bytes) {
    search::Footprint footprint = share.footprint(pace);
    footprint.grow(bytes);
    return !footprint.is_exceeded();
  }
  std::string discarded() const {
    std::string names;
    for (const IndexRoom::Share& share : shares) names += share.is_discarded() ? share.claim->name : "";
    return names;
  }

  std::shared_ptr<IndexRoom> room;
  std::list<IndexRoom::Share> shares;
  storage::Pace pace;
};

// `story` returns what the test compares.
std::string in_room(const std::function<std::string(Tenants&, Env&)>& story) {
  std::string told;
  testing::OneMachine one;
  one.run([&] {
    REQUIRE(one.process([&](Env& env) -> Result<void> {
      Tenants tenants(env);
      told = story(tenants, env);
      return {};
    }));
  });
  return told;
}

}  // namespace

TEST_CASE("the index that has grown most is given up on all its shards, whichever fills the room", "[search]") {
  CHECK(in_room([](Tenants& all, Env&) {
          IndexRoom::Share& large = all.add("a", 600, true);
          IndexRoom::Share& growing = all.add("b", 10, true);
          all.add("b", 10, true);
          all.grow(growing, 380);
          return all.grow(large, 1) ? all.discarded() : "the large one has stopped";
        }) == "bb");
}

TEST_CASE("a build may use the whole room, and gives way to an index that answers", "[search]") {
  CHECK(in_room([](Tenants& all, Env&) {
          IndexRoom::Share& ready = all.add("a", 10, true);
          const bool has_fitted = all.grow(all.add("b", 0, false), 990);
          return has_fitted && all.grow(ready, 500) ? all.discarded() : "one has stopped";
        }) == "b");
}

TEST_CASE("the indexes of shards that serve no clients give way to a build", "[search]") {
  CHECK(in_room([](Tenants& all, Env&) {
          all.add("a", 100, true, /*layout=*/1);
          return all.grow(all.add("b", 0, false), 950) ? all.discarded() : "the build has stopped";
        }) == "a");
}

TEST_CASE("an index that has lost its keys is built again before another is given up", "[search]") {
  CHECK(in_room([](Tenants& all, Env&) {
          IndexRoom::Share& emptied = all.add("a", 400, true);
          emptied.unused_bytes = 390;
          return all.grow(all.add("b", 0, false), 900) && !emptied.claim->is_given_up ? all.discarded() : "given up";
        }) == "a");
}

TEST_CASE("an index that was given up is tried again only for a reason", "[search]") {
  const std::string reason = GENERATE("none", "time", "time and writes", "less data", "more room", "its key");
  const std::string outcome = in_room([&](Tenants& all, Env& env) {
    IndexRoom::Conditions conditions{.data_bytes = 1000};
    all.room->review(conditions);
    const std::shared_ptr<IndexRoom::Claim> claim = all.add("a", 0, false).claim;
    all.grow(all.shares.back(), 1001);
    all.room->blame(*claim, "key");
    all.shares.clear();
    all.room->note_change(reason == "its key" ? "key" : "other");
    if (reason.starts_with("time")) env.clock.sleep_for(env.scheduler, 2s);
    if (reason != "time") conditions.written_bytes = 1;
    if (reason == "less data") conditions.data_bytes = 890;
    if (reason == "more room") all.room->limit = 1200;
    all.room->review(conditions);
    return claim->is_given_up ? "stays" : claim->lacks_room() ? "quietly" : "at once";
  });
  CHECK(outcome == (reason == "none" || reason == "time" ? "stays"
                    : reason == "time and writes"        ? "quietly"
                                                         : "at once"));
}
