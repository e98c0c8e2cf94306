#include "core/cluster/identity.h"

#include "tests/one_machine.h"
#include "tests/test.h"

using namespace mneme;
using namespace mneme::node;

TEST_CASE("an identity that was loaded survives a power loss, even if its writer did not sync the directory",
          "[node]") {
  // A power loss keeps or loses each unsynced entry at random. In so many worlds, the identity's entry is lost in some.
  for (uint64_t seed = 1; seed <= 40; ++seed) {
    INFO("seed " << seed);
    mneme::testing::OneMachine one(seed);
    one.run([&] {
      const Identity identity{.incarnation = Incarnation(7)};
      REQUIRE(one.process([&](Env& env) -> Result<void> {
                   TRY(save_identity(env.disk, identity));
                   // The state between the rename and the sync that makes it durable.
                   TRY(env.disk.rename("identity", "identity.tmp"));
                   TRY(env.disk.sync_dir(""));
                   return env.disk.rename("identity.tmp", "identity");
                 })
                  .has_value());
      one.crash(sim::CrashKind::kKill);
      REQUIRE(one.process([&](Env& env) -> Result<void> {
                   TRY(load_identity(env.disk));
                   return {};
                 })
                  .has_value());
      one.crash(sim::CrashKind::kPowerLoss);
      auto again = one.process([&](Env& env) -> Result<void> {
        CHECK(TRY(load_identity(env.disk)).incarnation == identity.incarnation);
        return {};
      });
      CHECK(again.has_value());
    });
  }
}

TEST_CASE("a data directory of a newer format is refused, with what to do", "[node]") {
  const auto decoded = decode_identity(encode({.incarnation = Incarnation(7), .data_format = kDataFormat + 1}));
  REQUIRE_FALSE(decoded.has_value());
  CHECK(decoded.error().code == ErrorCode::kUnsupported);
  CHECK_THAT(decoded.error().message, Catch::Contains("format " + std::to_string(kDataFormat + 1)) &&
                                          Catch::Contains("start the newer release again"));
}
