// A recovery that meets a crash or a full disk can be repeated, and then has the result of an undisturbed one.
#include "core/kv/stored/manifest.h"
#include "core/node/data_directory.h"
#include "core/node/recover/journal.h"
#include "core/node/verify.h"
#include "tests/one_machine.h"
#include "tests/unit/recover/directories.h"

using namespace mneme;
using namespace mneme::node;
using namespace mneme::node::recover;

namespace {

// Each survivor has one of two shards, partly in its log.
FilesByNode two_survivors() {
  FilesByNode survivors;
  LostCluster cluster(2);
  cluster.run([&] {
    REQUIRE(cluster.serves());
    cluster.reshape(1, {"MNEME.MOVE", "3", "FROM", "1", "TO", "4"});
    for (int i = 0; i < 100; ++i) cluster.answer(1, {"SET", std::to_string(i), "value"});
    cluster.sleep(1s);
    survivors = cluster.lose_all_but({1, 4});
  });
  return survivors;
}

// A machine with the directories of the survivors.
class RecoveryMachine : public testing::OneMachine {
 public:
  RecoveryMachine(uint64_t seed, const FilesByNode& survivors) : OneMachine(seed), old_(survivors) {}

  void fill() {
    with_mounts([&](Mounts& mounts) { return mounts.fill(old_); });
  }
  // Starts a recovery, and returns when it has ended or has made `calls` calls to the disks.
  void recover_until(size_t calls = SIZE_MAX) {
    calls_ = nullptr;
    start([this](Env& env) -> Result<void> {
      Mounts mounts(env, old_);
      calls_ = mounts.calls;
      TRY(recover_cluster(mounts.directories, {.segment_bytes = kTestSegmentBytes}));
      return {};
    });
    while (!ended() && (!calls_ || *calls_ < calls)) world().sleep_for(10'000);
  }
  FilesByNode files() {
    FilesByNode now = old_;
    with_mounts([&](Mounts& mounts) { return mounts.read(now); });
    return now;
  }
  // A directory on which a node would start is intact, and all such directories are of one cluster. Returns their
  // number.
  size_t check_startable() {
    std::vector<ClusterId> clusters;
    with_mounts([&](Mounts& mounts) -> Result<void> {
      auto ignore = [](std::string_view) {};
      for (DataDirectory& directory : mounts.directories) {
        const auto identity = open_identity(directory.env, {.id = NodeId()});
        if (error_of(identity).contains("repeat `mneme cluster recover`")) continue;
        clusters.push_back(TRY(identity).cluster);
        TRY(verify_directory(directory.env, {[](const Error& error) { FAIL_CHECK(error.message); }, ignore, ignore}));
      }
      return {};
    });
    for (const ClusterId cluster : clusters) CHECK(cluster == clusters.front());
    return clusters.size();
  }
  // Recovers without a fault, and loses power. Returns the digests of all slots with keys.
  std::map<uint16_t, uint64_t> finish() {
    recover_until();
    REQUIRE(error_of(result()) == "");
    crash(sim::CrashKind::kPowerLoss);
    CHECK(check_startable() == old_.size());
    std::map<uint16_t, uint64_t> digests;
    for (const auto& [node, directory] : files())
      for (const auto& [path, content] : directory) {
        if (!path.contains("checkpoint-")) continue;
        const kv::Manifest manifest = kv::decode_manifest(content).value();
        for (const kv::SlotTotals& slot : manifest.summary.slot_totals) digests[slot.slot] += slot.totals.digest;
      }
    return digests;
  }
  void with_mounts(const std::function<Result<void>(Mounts&)>& body) {
    const auto done = process([&](Env& env) {
      Mounts mounts(env, old_);
      return body(mounts);
    });
    REQUIRE(error_of(done) == "");
  }

 private:
  const FilesByNode& old_;
  std::shared_ptr<size_t> calls_;
};

// Calls disturb(machine, step) on a new machine for the steps 1, 2, ..., until it returns false. Returns that step.
size_t for_each_step(const std::function<bool(RecoveryMachine&, size_t)>& disturb) {
  const FilesByNode survivors = two_survivors();
  std::map<uint16_t, uint64_t> undisturbed;
  for (size_t step = 0;; ++step) {
    CAPTURE(step);
    bool goes_on = true;
    RecoveryMachine one(step, survivors);
    one.run([&] {
      one.fill();
      if (step > 0) goes_on = disturb(one, step);
      const auto digests = one.finish();
      if (step == 0) undisturbed = digests;
      REQUIRE(digests.size() == 100);
      REQUIRE(digests == undisturbed);
    });
    if (!goes_on) return step;
  }
}

}  // namespace

TEST_CASE("a recovery survives a crash at each of its steps, and another in the repetition", "[recover]") {
  const auto kind = GENERATE(sim::CrashKind::kPowerLoss, sim::CrashKind::kKill);
  const size_t steps = for_each_step([&](RecoveryMachine& one, size_t step) {
    one.recover_until(step);
    if (one.ended()) return false;
    one.world().sleep_for(static_cast<sim::WorldTime>(mix(step) % 100'000));
    one.crash(kind);
    if (kind == sim::CrashKind::kPowerLoss)
      one.check_startable();  // its syncs would hide what a kill has left unsynced
    one.recover_until(mix(step) % 100);
    one.crash(sim::CrashKind::kPowerLoss);
    one.check_startable();
    return true;
  });
  CHECK(steps > 100);
}

TEST_CASE("a recovery survives a disk that is full from any of its steps on", "[recover]") {
  const size_t steps = for_each_step([](RecoveryMachine& one, size_t step) {
    one.recover_until(3 * step);
    one.machine().disk().failures.full = true;
    REQUIRE(one.wait_until([] { return false; }));
    one.machine().disk().failures.full = false;
    if (one.result()) return false;
    CHECK(one.result().error().code == ErrorCode::kNoSpace);
    if (one.check_startable() == 0)
      one.with_mounts([](Mounts& mounts) -> Result<void> {
        const auto partly = recover_cluster({mounts.directories.front()}, {});
        CHECK_THAT(error_of(partly), Catch::Contains("exactly the directories of n1 n4"));
        return {};
      });
    return true;
  });
  CHECK(steps > 30);
}

TEST_CASE("a changed or shortened journal is refused", "[recover]") {
  const std::string bytes =
      encode_journal({.map = "map",
                      .manifests = {{GroupId(2), "manifest"}},
                      .report = {.nodes = {NodeId(1)}, .shards = {{GroupId(2), {3, 4}}}, .warnings = {"warning"}}});
  CHECK(encode_journal(decode_journal(bytes).value()) == bytes);
  for (size_t at = 0; at < bytes.size(); ++at) {
    std::string changed = bytes;
    changed[at] ^= 1;
    CHECK_FALSE(decode_journal(changed));
    std::string shortened = bytes.substr(0, at);
    Writer(shortened).u64(xxh3(shortened));
    CHECK(decode_journal(shortened).has_value() == (shortened == bytes));
  }
}
