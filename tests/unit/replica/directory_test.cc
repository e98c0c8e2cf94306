// Tests that the directories that a replica creates survive a power loss. If the parent of a directory was not synced,
// the directory may vanish with everything in it, even with synced files.
#include "tests/unit/replica/support.h"

using namespace mneme;
using namespace mneme::replica;
using namespace mneme::replica::testing;

namespace {

// A power loss keeps or loses each unsynced entry at random. In so many worlds, each is lost in some.
constexpr uint64_t kWorlds = 40;

template <class F>
void in_many_worlds(F fn) {
  for (uint64_t seed = 1; seed <= kWorlds; ++seed) {
    INFO("seed " << seed);
    OneMachine one(seed);
    one.run([&] { fn(one); });
  }
}

bool there(OneMachine& one, const std::string& directory) {
  return one
      .process([&](Env& env) -> Result<void> {
        TRY(env.disk.list(directory));
        return {};
      })
      .has_value();
}

kv::Checkpoint empty_checkpoint() {
  return {std::make_shared<const kv::Summary>(), std::make_shared<const storage::Version>()};
}

Result<void> write_checkpoint(Env& env, const std::string& directory) {
  CheckpointStore store(env, directory);
  TRY(store.open(0));
  return store.write(*store.keep(1), empty_checkpoint());
}

}  // namespace

TEST_CASE("a directory may be lost in a power loss if its parent was not synced", "[replica]") {
  uint64_t lost = 0;
  in_many_worlds([&](OneMachine& one) {
    REQUIRE(one.process([](Env& env) { return env.disk.make_dir("group-1"); }).has_value());
    one.crash(sim::CrashKind::kPowerLoss);
    lost += !there(one, "group-1");
  });
  CHECK(lost > kWorlds / 5);
}

TEST_CASE("a group's directory survives a power loss once it has a checkpoint", "[replica]") {
  for (const std::string directory : {"group-1", "data/group-1"})
    in_many_worlds([&](OneMachine& one) {
      REQUIRE(one.process([&](Env& env) -> Result<void> {
                   if (directory.starts_with("data")) {
                     TRY(env.disk.make_dir("data"));
                     TRY(env.disk.sync_dir(""));
                   }
                   return write_checkpoint(env, directory);
                 })
                  .has_value());
      one.crash(sim::CrashKind::kPowerLoss);
      CHECK(there(one, directory));
    });
}

TEST_CASE("a group's directory from a killed process survives a power loss once it has a checkpoint", "[replica]") {
  in_many_worlds([&](OneMachine& one) {
    REQUIRE(one.process([](Env& env) { return env.disk.make_dir("group-1"); }).has_value());
    one.crash(sim::CrashKind::kKill);
    REQUIRE(one.process([](Env& env) { return write_checkpoint(env, "group-1"); }).has_value());
    one.crash(sim::CrashKind::kPowerLoss);
    CHECK(there(one, "group-1"));
  });
}

TEST_CASE("a finished checkpoint survives a power loss", "[replica]") {
  in_many_worlds([&](OneMachine& one) {
    std::string path;
    REQUIRE(one.process([&](Env& env) -> Result<void> {
                 CheckpointStore store(env, "group-1");
                 TRY(store.open(0));
                 path = store.path(3);
                 return store.write(*store.keep(3), empty_checkpoint());
               })
                .has_value());
    one.crash(sim::CrashKind::kPowerLoss);
    CHECK(one.process([&](Env& env) -> Result<void> {
               const Bytes content = TRY(env::read_file(env.disk, path, 1000));
               return as_text(content) == empty_checkpoint().manifest() ? Result<void>()
                                                                        : fail(ErrorCode::kCorrupt, "it is cut short");
             })
              .has_value());
  });
}

TEST_CASE("the log's directory survives a power loss once the log is open", "[replica]") {
  in_many_worlds([&](OneMachine& one) {
    REQUIRE(one.process([](Env& env) -> Result<void> {
                 TRY(open_log(env));
                 return {};
               })
                .has_value());
    one.crash(sim::CrashKind::kPowerLoss);
    CHECK(there(one, "wal"));
  });
}

TEST_CASE("an open replica has a durable log, and no directory before its first checkpoint", "[replica]") {
  in_many_worlds([&](OneMachine& one) {
    bool open = false;
    one.start([&](Env& env) {
      return with_replica(env, config_of(1), nullptr, [&](Replica&, Others&) -> Result<void> {
        open = true;
        env.clock.sleep_until(env.scheduler, kNever);
        return {};
      });
    });
    one.wait_until([&] { return open; });
    REQUIRE(open);
    one.crash(sim::CrashKind::kPowerLoss);
    CHECK(there(one, "wal"));
    CHECK_FALSE(there(one, "group-1"));
  });
}

TEST_CASE("two fibers can remove a group's old checkpoints at the same time", "[replica]") {
  OneMachine one(1);
  one.run([&] {
    auto done = one.process([](Env& env) -> Result<void> {
      CheckpointStore store(env, "group-1");
      TRY(env.disk.make_dir("group-1"));
      TRY(store.open(0));
      for (uint64_t id = 1; id <= 3; ++id) {
        auto file = TRY(env.disk.open(fmt::format("group-1/checkpoint-{:016x}", id), env::OpenMode::kCreate));
        TRY(file->write(0, as_bytes("old")));
      }
      TRY(fiber::with_scope(env.scheduler, [&](fiber::Scope& scope) {
        for (int i = 0; i < 2; ++i) scope.spawn("clears", [&] { return store.remove_others(); });
      }));
      const auto left = TRY(env.disk.list("group-1"));
      CHECK(left.empty());
      return {};
    });
    CHECK(done.has_value());
  });
}
