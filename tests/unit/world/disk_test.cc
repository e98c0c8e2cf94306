// Tests what a simulated disk keeps after crashes and faults (fault model: sim/world/disk_state.h).
//
// Random decisions depend on the seed. So tests of what may happen run many seeds and check that every outcome occurs.
#include "sim/world/disk.h"

#include <fmt/format.h>

#include <set>

#include "sim/world/machine.h"
#include "sim/world/network.h"
#include "tests/test.h"

using namespace mneme;
using namespace mneme::sim;

namespace {

constexpr WorldTime kMs = 1'000'000;  // world time is in nanoseconds
constexpr size_t kMaxBytes = 4096;    // for read_file(); no file here is larger

// Runs `before` in a process, crashes the machine, applies `fault` to its disk, and runs `after` in a second process.
// `fault` may be null.
void crash_between(uint64_t seed, CrashKind kind, const Machine::Program& before,
                   const std::function<void(DiskState&)>& fault, const Machine::Program& after) {
  World world(seed, {}, nullptr);
  Machine& machine = world.add_machine("m", {});
  world.run([&] {
    auto result = fiber::with_scope(world.scheduler(), [&](fiber::Scope& scope) {
      auto run = [&](const Machine::Program& program) {
        bool ended = false;
        machine.boot(
            scope,
            [&](Env& env) -> Result<void> {
              Result<void> done = program(env);
              REQUIRE(done.has_value());
              return done;
            },
            [&](Result<void>) { ended = true; });
        while (!ended) world.sleep_for(kMs);
      };
      run(before);
      machine.crash(kind);
      if (fault) fault(machine.disk());
      run(after);
    });
    CHECK(result.has_value());
  });
}

// Four sectors of 512 bytes each.
const Bytes kOld(2048, 'o');
const Bytes kNew(2048, 'n');

// What write_then_overwrite() syncs, in addition to the old content.
struct Syncs {
  bool directory;
  bool overwrite;
};

// Creates the file "f" with kOld, syncs that, and overwrites it with kNew.
Result<void> write_then_overwrite(Env& env, Syncs syncs) {
  auto file = TRY(env.disk.open("f", env::OpenMode::kCreate));
  if (syncs.directory) TRY(env.disk.sync_dir(""));
  TRY(file->write_and_sync(0, kOld));
  TRY(file->write(0, kNew));
  if (syncs.overwrite) TRY(file->sync());
  return {};
}

}  // namespace

// Operations of different fibers have no order, so the write may take effect after the sync, although it began before.
TEST_CASE("a sync covers a write that another fiber has begun only if the write took effect in time", "[sim]") {
  std::set<char> kept;
  for (uint64_t seed = 1; seed <= 60; ++seed) {
    crash_between(
        seed, CrashKind::kPowerLoss,
        [](Env& env) -> Result<void> {
          const auto file = TRY(env.disk.open("f", env::OpenMode::kCreate));
          TRY(file->write_and_sync(0, ByteView(kOld).first(512)));
          TRY(env.disk.sync_dir(""));
          return fiber::with_scope(env.scheduler, [&](fiber::Scope& scope) {
            scope.spawn("writer", [&] { return file->write(0, ByteView(kNew).first(512)); });
            scope.spawn("syncer", [&] { return file->sync(); });
          });
        },
        nullptr,
        [&](Env& env) -> Result<void> {
          kept.insert(static_cast<char>(TRY(env::read_file(env.disk, "f", kMaxBytes))[0]));
          return {};
        });
  }
  CHECK(kept == std::set<char>{'n', 'o'});
}

TEST_CASE("synced data survives a power loss", "[sim][disk]") {
  for (uint64_t seed = 0; seed < 50; ++seed)
    crash_between(
        seed, CrashKind::kPowerLoss,
        [](Env& env) { return write_then_overwrite(env, {.directory = true, .overwrite = true}); }, nullptr,
        [](Env& env) -> Result<void> {
          CHECK(TRY(env::read_file(env.disk, "f", kMaxBytes)) == kNew);
          return {};
        });
}

TEST_CASE("a power loss keeps or drops each unsynced sector, and every subset occurs", "[sim][disk]") {
  std::set<std::string> seen;  // the first byte of each sector, such as "onno"
  for (uint64_t seed = 0; seed < 300; ++seed)
    crash_between(
        seed, CrashKind::kPowerLoss,
        [](Env& env) { return write_then_overwrite(env, {.directory = true, .overwrite = false}); }, nullptr,
        [&](Env& env) -> Result<void> {
          Bytes content = TRY(env::read_file(env.disk, "f", kMaxBytes));
          REQUIRE(content.size() == 2048);
          std::string pattern;
          for (size_t sector = 0; sector < 4; ++sector) {
            pattern += static_cast<char>(content[sector * 512]);
            for (size_t i = 0; i < 512; ++i) REQUIRE(content[sector * 512 + i] == content[sector * 512]);
          }
          seen.insert(pattern);
          return {};
        });
  CHECK(seen.size() == 16);  // each of the four sectors old or new
}

TEST_CASE("a kill keeps the page cache", "[sim][disk]") {
  crash_between(
      1, CrashKind::kKill, [](Env& env) { return write_then_overwrite(env, {.directory = true, .overwrite = false}); },
      nullptr,
      [](Env& env) -> Result<void> {
        CHECK(TRY(env::read_file(env.disk, "f", kMaxBytes)) == kNew);
        return {};
      });
}

TEST_CASE("a file whose directory was not synced may or may not survive a power loss", "[sim][disk]") {
  int survived = 0;
  for (uint64_t seed = 0; seed < 100; ++seed)
    crash_between(
        seed, CrashKind::kPowerLoss,
        [](Env& env) { return write_then_overwrite(env, {.directory = false, .overwrite = true}); }, nullptr,
        [&](Env& env) -> Result<void> {
          survived += env.disk.open("f", env::OpenMode::kRead).has_value();
          return {};
        });
  CHECK(survived > 20);
  CHECK(survived < 80);
}

TEST_CASE("an unsynced rename survives a power loss as a whole or not at all", "[sim][disk]") {
  int renamed = 0;
  for (uint64_t seed = 0; seed < 100; ++seed)
    crash_between(
        seed, CrashKind::kPowerLoss,
        [](Env& env) -> Result<void> {
          TRY(env::replace_file(env.disk, "", "f", kOld));
          auto file = TRY(env.disk.open("g", env::OpenMode::kCreate));
          TRY(file->write_and_sync(0, kNew));
          TRY(env.disk.sync_dir(""));
          return env.disk.rename("g", "f");
        },
        nullptr,
        [&](Env& env) -> Result<void> {
          Bytes content = TRY(env::read_file(env.disk, "f", kMaxBytes));
          bool g_exists = env.disk.open("g", env::OpenMode::kRead).has_value();
          CHECK(content == (g_exists ? kOld : kNew));
          renamed += !g_exists;
          return {};
        });
  CHECK(renamed > 20);
  CHECK(renamed < 80);
}

TEST_CASE("after a failed sync the next sync succeeds without making the data durable", "[sim][disk]") {
  int lost = 0;
  for (uint64_t seed = 0; seed < 50; ++seed) {
    World world(seed, {}, nullptr);
    Machine& machine = world.add_machine("m", {});
    world.run([&] {
      auto result = fiber::with_scope(world.scheduler(), [&](fiber::Scope& scope) {
        int ended = 0;  // number of processes that have ended
        machine.boot(
            scope,
            [&](Env& env) -> Result<void> {
              auto file = TRY(env.disk.open("f", env::OpenMode::kCreate));
              TRY(env.disk.sync_dir(""));
              TRY(file->write_and_sync(0, kOld));
              machine.disk().failures.next_sync = true;
              CHECK_FALSE(file->write_and_sync(0, kNew).has_value());
              CHECK(file->sync().has_value());
              Bytes seen(2048);
              TRY(env::read_exactly(*file, 0, seen));
              CHECK(seen == kNew);
              return {};
            },
            [&](Result<void> r) {
              CHECK(r.has_value());
              ++ended;
            });
        while (ended < 1) world.sleep_for(kMs);
        machine.crash(CrashKind::kPowerLoss);
        machine.boot(
            scope,
            [&](Env& env) -> Result<void> {
              lost += TRY(env::read_file(env.disk, "f", kMaxBytes)) != kNew;
              return {};
            },
            [&](Result<void>) { ++ended; });
        while (ended < 2) world.sleep_for(kMs);
      });
      CHECK(result.has_value());
    });
  }
  CHECK(lost > 30);
}

TEST_CASE("bit rot changes a durable sector, and a latent error makes one unreadable", "[sim][disk]") {
  auto before = [](Env& env) { return write_then_overwrite(env, {.directory = true, .overwrite = true}); };
  crash_between(
      1, CrashKind::kPowerLoss, before,
      [](DiskState& disk) {
        CHECK_FALSE(disk.rot(1).empty());
        disk.evict();  // reads show the damage only now
      },
      [](Env& env) -> Result<void> {
        CHECK(TRY(env::read_file(env.disk, "f", kMaxBytes)) != kNew);
        return {};
      });
  crash_between(
      1, CrashKind::kPowerLoss, before, [](DiskState& disk) { CHECK_FALSE(disk.make_unreadable(1).empty()); },
      [](Env& env) -> Result<void> {
        auto content = env::read_file(env.disk, "f", kMaxBytes);
        REQUIRE_FALSE(content.has_value());
        CHECK(content.error().code == ErrorCode::kIo);
        return {};
      });
}

TEST_CASE("a rename across directories is atomic, and a sync of either directory makes it durable", "[sim][disk]") {
  std::set<bool> outcomes;  // without a sync: whether the file has moved
  for (uint64_t seed = 0; seed < 60; ++seed) {
    const uint64_t synced = seed % 3;  // 0: neither directory, 1: a, the old one, 2: b, the new one
    crash_between(
        seed, CrashKind::kPowerLoss,
        [&](Env& env) -> Result<void> {
          TRY(env.disk.make_dir("a"));
          TRY(env.disk.make_dir("b"));
          TRY(env.disk.sync_dir(""));
          TRY(env.disk.open("a/f", env::OpenMode::kCreate));
          // Without this sync, the sync after the rename makes the creation durable, too.
          if (synced == 0) TRY(env.disk.sync_dir("a"));
          TRY(env.disk.rename("a/f", "b/f"));
          if (synced != 0) TRY(env.disk.sync_dir(synced == 1 ? "a" : "b"));
          return {};
        },
        nullptr,
        [&](Env& env) -> Result<void> {
          const bool in_b = TRY(env.disk.list("b")).size() == 1;
          const bool in_a = TRY(env.disk.list("a")).size() == 1;
          CHECK(in_b != in_a);
          if (synced != 0) CHECK(in_b);
          if (synced == 0) outcomes.insert(in_b);
          return {};
        });
  }
  CHECK(outcomes.size() == 2);
}
