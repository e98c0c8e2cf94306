// Tests a node that cannot read a file which it needs to start: it ends with kCorrupt, and the error names the file and
// what to do. If it ended with kIo, a supervisor would start it again and again.
#include <set>

#include "core/cluster/identity.h"
#include "core/node/node.h"
#include "core/replica/observer.h"
#include "tests/one_machine.h"
#include "tests/test.h"

using namespace mneme;
using namespace mneme::node;
using mneme::testing::OneMachine;

namespace {

struct Started final : replica::Observer {
  void applied(NodeId, GroupId, const raft::Entry&, uint64_t) override { entries += 1; }
  int entries = 0;
};

}  // namespace

TEST_CASE("an unreadable identity file is read from its copy; two are reported, with what to do", "[node]") {
  OneMachine one;
  one.run([&] {
    auto save = [](Env& env) { return save_identity(env.disk, {NodeId(3), Incarnation(5), {}, {}}); };
    auto load = [](Env& env) -> Result<void> {
      TRY(load_identity(env.disk));
      return {};
    };
    for (uint64_t cause = 1; one.machine().disk().damaged_path() != "identity"; ++cause) {
      REQUIRE(one.process(save).has_value());
      one.machine().disk().make_unreadable(cause);
    }
    CHECK(one.process(load).has_value());
    one.machine().disk().make_unreadable(1, "identity-copy");
    auto loaded = one.process(load);
    REQUIRE_FALSE(loaded.has_value());
    CHECK(loaded.error().code == ErrorCode::kCorrupt);
    CHECK_THAT(loaded.error().message, Catch::Contains("identity") && Catch::Contains("input/output error") &&
                                           Catch::Contains("replace this node"));
  });
}

TEST_CASE("an identity file that is truncated or far too long is reported as damaged", "[node]") {
  for (size_t size : {0, 10, 100'000}) {
    OneMachine one;
    one.run([&] {
      auto loaded = one.process([&](Env& env) -> Result<void> {
        TRY(env::replace_file(env.disk, "", "identity", Bytes(size)));
        TRY(load_identity(env.disk));
        return {};
      });
      REQUIRE_FALSE(loaded.has_value());
      CHECK(loaded.error().code == ErrorCode::kCorrupt);
      CHECK_THAT(loaded.error().message, Catch::Contains("identity") && Catch::Contains("replace this node"));
    });
  }
}

TEST_CASE("a node with any unreadable sector starts, or names the damaged file and what to do", "[node]") {
  std::set<std::string> named;
  int went_on = 0;
  for (uint64_t cause = 1; cause <= 60; ++cause) {
    INFO("cause " << cause);
    OneMachine one;
    Started watched;
    Config config{.listen = {"m", 1}, .segment_bytes = 64 * limits::kKiB, .observer = &watched};
    config.checkpoint_log_bytes = 1;  // so that there is a checkpoint
    auto start = [&] {
      const int before = watched.entries;
      one.start([&](Env& env) { return run_node(env, config); });
      one.wait_until([&] { return watched.entries > before; });
    };
    one.run([&] {
      for (int life = 1; life <= 3; ++life) {
        start();
        REQUIRE_FALSE(one.ended());
        one.world().sleep_for(1'000'000'000);
        one.crash(sim::CrashKind::kPowerLoss);
      }
      one.machine().disk().make_unreadable(cause);
      start();
      if (!one.ended()) {
        ++went_on;
        return;
      }
      REQUIRE_FALSE(one.result().has_value());
      const Error& error = one.result().error();
      INFO(error.message);
      CHECK(error.code == ErrorCode::kCorrupt);
      CHECK_THAT(error.message, Catch::Contains("restore") && Catch::Contains("backup"));
      for (const char* file : {"identity", "wal/wal-", "group-2/checkpoint-"})
        if (error.message.find(file) != std::string::npos) named.insert(file);
    });
  }
  CHECK(named == std::set<std::string>{"wal/wal-", "group-2/checkpoint-"});  // the identity has a copy
  CHECK(went_on > 0);
}
