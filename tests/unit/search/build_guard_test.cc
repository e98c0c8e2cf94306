#include "core/search/build_guard.h"

#include "tests/one_machine.h"
#include "tests/test.h"

namespace {

using namespace mneme;

// A process that begins the builds of the indexes a and b. Returns those that it may begin, and then dies or ends.
std::string begin_builds(testing::OneMachine& one, bool ends_orderly = false) {
  std::string allowed;
  const Result<void> ended = one.process([&](Env& env) -> Result<void> {
    search::BuildGuard guard(env, 1s);
    guard.review({{"a", false}, {"b", false}}, /*has_replayed=*/true);
    for (const char* name : {"a", "b"})
      allowed += guard.allows(name, /*has_keys=*/true) ? name : guard.pause_of(name) ? "-" : "";
    if (ends_orderly) guard.close();
    return {};
  });
  REQUIRE(ended.has_value());
  return allowed;
}

}  // namespace

TEST_CASE("after two deaths indexes are built one at a time, and after three one is paused", "[search]") {
  testing::OneMachine one;
  one.run([&] {
    CHECK(begin_builds(one) == "ab");
    CHECK(begin_builds(one) == "ab");
    CHECK(begin_builds(one) == "a");
    CHECK(begin_builds(one) == "-b");
    CHECK(begin_builds(one) == "--");
  });
}

TEST_CASE("an orderly end during a build is no death", "[search]") {
  testing::OneMachine one;
  one.run([&] {
    for (int start = 0; start < 5; ++start) CHECK(begin_builds(one, /*ends_orderly=*/true) == "ab");
  });
}

TEST_CASE("an index is on trial until the log is replayed, whose keys may end the process", "[search]") {
  const bool has_replayed = GENERATE(false, true);
  testing::OneMachine one;
  one.run([&] {
    bool is_paused = false;
    for (int start = 0; start < 4; ++start)
      std::ignore = one.process([&](Env& env) -> Result<void> {
        search::BuildGuard guard(env, 1s);
        guard.review({{"a", false}}, false);
        is_paused = guard.pause_of("a").has_value();
        guard.review({{"a", true}}, has_replayed);
        return {};
      });
    CHECK(is_paused == !has_replayed);
  });
}
