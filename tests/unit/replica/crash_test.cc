// Crashes the storage engine before every disk operation of a script, and checks what the next processes find.
//
// The test plays the log: it keeps the entries and the record of the last checkpoint outside the machine. A state
// machine that has all keys in memory is the model.
#include <fstream>

#include "core/store/sites.h"
#include "tests/unit/kv/old_checkpoint.h"
#include "tests/unit/kv/stream.h"
#include "tests/unit/replica/support.h"

using namespace mneme;
using namespace mneme::replica;
using namespace mneme::replica::testing;
using kv::testing::Words;

namespace {

// Counts the operations on the disk and its files. The operation with the number `stop_at` waits for the crash.
class Stopping final : public Passing {
 public:
  struct Plan {
    uint64_t stop_at = UINT64_MAX;
    uint64_t operations = 0;
    bool has_stopped() const { return operations > stop_at; }
  };
  Stopping(Env& env, Plan& plan) : Passing(env), plan_(plan) {}

  Result<std::unique_ptr<env::File>> open(const std::string& path, env::OpenMode mode) override {
    return std::make_unique<File>(*this, TRY(next().open(path, mode)));
  }
  Result<std::vector<std::string>> list(const std::string& directory) override { return next().list(directory); }
  Result<void> make_dir(const std::string& path) override { return next().make_dir(path); }
  Result<void> rename(const std::string& from, const std::string& to) override { return next().rename(from, to); }
  Result<void> remove(const std::string& path) override { return next().remove(path); }
  Result<void> sync_dir(const std::string& directory) override { return next().sync_dir(directory); }

 private:
  // A read changes nothing, so a crash before it equals a crash before the next operation that counts.
  class File final : public env::File {
   public:
    File(Stopping& disk, std::unique_ptr<env::File> file) : disk_(disk), file_(std::move(file)) {}
    Result<size_t> read(uint64_t offset, std::span<uint8_t> into) override { return file_->read(offset, into); }
    Result<uint64_t> size() override { return file_->size(); }
    Result<void> write(uint64_t offset, ByteView data) override { return next().write(offset, data); }
    Result<void> sync() override { return next().sync(); }
    Result<void> truncate(uint64_t size) override { return next().truncate(size); }
    Result<void> write_and_sync(uint64_t offset, ByteView data) override {
      TRY(write(offset, data));
      return sync();
    }

   private:
    env::File& next() {
      disk_.next();
      return *file_;
    }
    Stopping& disk_;
    std::unique_ptr<env::File> file_;
  };

  env::Disk& next() {
    if (plan_.operations++ == plan_.stop_at) env_.clock.sleep_until(env_.scheduler, kNever);
    return env_.disk;
  }

  Plan& plan_;
};

Tuning engine_tuning() {
  Tuning tuning = kv::testing::tiny_tuning();
  tuning.file_bytes = 600;
  tuning.open_files = 100;
  return tuning;
}

// The record of a checkpoint in the log.
struct Recorded {
  uint64_t id = 0;
  raft::LogPosition position;
};

// The log entries, and what the model has made of them.
struct Script {
  Script(uint64_t seed, size_t entries) {
    kv::testing::Stream stream(seed);
    kv::testing::Driver model(Tuning{.packed_fields = engine_tuning().packed_fields});
    while (payloads.size() < entries) {
      payloads.push_back(stream.next());
      const kv::testing::Collected collected = model.apply(payloads.back());
      stream.note(collected);
      replies.push_back(collected.replies);
      digests.push_back(model.machine().digest());
    }
  }

  std::vector<std::string> payloads;  // These three are indexed by log index minus one.
  std::vector<Words> replies;
  std::vector<uint64_t> digests;
};

// The engine in one process, with the steps of a replica and its checkpointer.
class Process {
 public:
  Process(Env& real, Stopping::Plan& plan, Recorded& recorded)
      : disk_(real, plan),
        env_{real.scheduler, real.clock, real.network, disk_, real.random, real.trace, tuning_},
        storage_(env_,
                 {.identity_seed = real.random.draw(Site::kFileIdentities, 0, 0), .open_files = tuning_.open_files}),
        recorded_(recorded) {
    storage_.cache->limit = tuning_.cache_bytes;
  }

  // Loads the recorded checkpoint, and removes all files that do not belong to it.
  Result<void> open() {
    TRY(storage_.files.open());
    if (recorded_.id == 0) {
      machine_ = std::make_unique<kv::StateMachine>(storage_.resources, kv::ShardState::whole());
    } else {
      machine_ = TRY(store_.load(recorded_.id, recorded_.position, storage_, kGroup));
      current_ = store_.keep(recorded_.id);
      current_->content = {machine_->table().summary(), machine_->table().files()};
    }
    TRY(store_.open(recorded_.id));
    storage_.files.remove_unclaimed([](GroupId) { return true; });
    return remove_unused();
  }

  // Applies the next entry, and compares the result with the model's.
  Result<void> apply(const Script& script) {
    const LogIndex index = machine_->applied().next();
    kv::testing::Collected collected;
    for (;;) {
      TRY(machine_->apply(index, script.payloads.at(index.value - 1), collected));
      storage_.cache->tidy();
      const std::shared_ptr<kv::Demand> demand = machine_->waiting();
      if (!demand) break;
      for (kv::Demand::Job& job : demand->take_jobs()) TRY(demand->run(job, machine_->table(), pace_));
    }
    if (collected.replies != script.replies[index.value - 1] || machine_->digest() != script.digests[index.value - 1])
      return fail(ErrorCode::kInvalid, fmt::format("entry {} differs from the model", index.value));
    return {};
  }

  Result<void> take_checkpoint() {
    const auto next = store_.keep_next();
    TRY(store_.write(*next, TRY(kv::flush(*machine_, Term(3), storage_.files, kGroup, pace_))));
    recorded_ = {next->id(), {machine_->applied(), Term(3)}};
    current_ = next;
    TRY(store_.remove_others());
    return remove_unused();
  }

  // Makes up to `steps` steps of compaction after a checkpoint, and replaces the manifest after each.
  Result<void> compact(int steps) {
    kv::Table& table = machine_->table();
    while (steps-- > 0 && TRY(kv::compact(table, compactor_, storage_.files, kGroup, pace_))) {
      TRY(remove_unused());  // Removes no file that the old manifest names.
      TRY(store_.write(*current_, {table.summary(), table.files()}));
      TRY(remove_unused());
    }
    return {};
  }

  // After open() or a checkpoint: the files have exactly the entries of the manifest, and no other file is left.
  Result<void> verify() {
    if (!current_) return {};
    const kv::Checkpoint& checkpoint = current_->content;
    const auto names = env_.disk.list(std::string(storage::kSortedDirectory));
    if ((names ? names->size() : 0) != checkpoint.files->files().size())
      return fail(ErrorCode::kInvalid, "the directory has other sorted files than the manifest");
    return kv::verify_entries({.files = checkpoint.files}, checkpoint.summary->ownership(),
                              checkpoint.summary->slot_totals, pace_);
  }

  const kv::StateMachine& machine() const { return *machine_; }

 private:
  Result<void> remove_unused() {
    while (storage_.files.has_unused_files()) TRY(storage_.files.remove_next());
    return {};
  }

  const Tuning tuning_ = engine_tuning();
  Stopping disk_;
  Env env_;
  Storage storage_;
  Recorded& recorded_;
  CheckpointStore store_{env_, "group-1"};
  storage::Compactor compactor_{storage_.files};
  storage::Pace pace_;
  std::unique_ptr<kv::StateMachine> machine_;
  std::shared_ptr<CheckpointStore::Keep> current_;
};

void require(const Result<void>& result) {
  INFO((result ? "" : result.error().message));
  REQUIRE(result.has_value());
}

struct Scenario {
  std::function<Result<void>(Env&, Recorded&)> prepare = [](Env&, Recorded&) { return Result<void>(); };
  std::function<Result<void>(Process&)> work;   // after open(), in the process that crashes
  std::function<Result<void>(Process&)> check;  // after open() and verify(), in a later process
};

// Returns the number of disk operations of the scenario. The process after the crash only opens the files, and the
// power fails afterwards: it must not remove anything because of a rename that is not durable.
uint64_t crash_everywhere(const Scenario& scenario) {
  for (uint64_t operation = 0;; ++operation) {
    for (const sim::CrashKind kind : {sim::CrashKind::kKill, sim::CrashKind::kPowerLoss}) {
      INFO((kind == sim::CrashKind::kKill ? "kill" : "power loss") << " before operation " << operation);
      OneMachine one(operation + 1);
      Recorded recorded;
      Stopping::Plan plan{.stop_at = operation};
      Stopping::Plan never;
      one.run([&] {
        require(one.process([&](Env& env) { return scenario.prepare(env, recorded); }));
        one.start([&](Env& env) -> Result<void> {
          Process process(env, plan, recorded);
          TRY(process.open());
          return scenario.work(process);
        });
        REQUIRE(one.wait_until([&] { return plan.has_stopped(); }));
        if (one.ended()) require(one.result());
        one.crash(kind);
        require(one.process([&](Env& env) { return Process(env, never, recorded).open(); }));
        one.crash(sim::CrashKind::kPowerLoss);
        require(one.process([&](Env& env) -> Result<void> {
          Process process(env, never, recorded);
          TRY(process.open());
          TRY(process.verify());
          return scenario.check(process);
        }));
      });
      if (!plan.has_stopped() && kind == sim::CrashKind::kPowerLoss) return operation;
    }
  }
}

Scenario conversion_of(const std::string& old_checkpoint) {
  kv::Summary header = kv::decode_manifest(old_checkpoint).value().summary;
  return {.prepare = [=](Env& env, Recorded& recorded) -> Result<void> {
            recorded = {1, {header.index, header.term}};
            TRY(env.disk.make_dir("group-1"));
            TRY(env.disk.sync_dir(""));
            return env::replace_file(env.disk, "group-1", "checkpoint-0000000000000001", as_bytes(old_checkpoint));
          },
          .work = [](Process& process) { return process.compact(2); },
          .check = [=](Process& process) -> Result<void> {
            if (process.machine().digest() != header.digest) return fail(ErrorCode::kInvalid, "the digest differs");
            return {};
          }};
}

}  // namespace

TEST_CASE("after a crash at any disk operation of flushes and compactions, a replay gives the model's state",
          "[replica]") {
  constexpr uint64_t kEntries = 60;
  const Script script(GENERATE(1, 2), kEntries);
  const auto work = [&](Process& process) -> Result<void> {
    while (process.machine().applied().value < kEntries) {
      TRY(process.apply(script));
      if (process.machine().applied().value % 12 != 0) continue;
      TRY(process.take_checkpoint());
      TRY(process.compact(2));
    }
    return {};
  };
  const auto replay = [&](Process& process) -> Result<void> {
    if (process.machine().applied().value == kEntries) return {};
    while (process.machine().applied().value < kEntries) TRY(process.apply(script));
    TRY(process.take_checkpoint());
    return process.verify();
  };
  CHECK(crash_everywhere({.work = work, .check = replay}) > 150);
}

TEST_CASE("after a crash at any disk operation of a conversion, the old checkpoint is converted whole", "[replica]") {
  kv::testing::Driver d;
  for (int i = 0; i < 80; ++i) d.in_session(7, i + 1, {"SET", fmt::format("k{}", i), "value", "EX", "100"});
  CHECK(crash_everywhere(conversion_of(kv::testing::old_checkpoint_of(d.machine()))) > 30);
}

TEST_CASE("the checkpoints of the golden directory of format 2 survive a crash at any step of their conversion",
          "[replica]") {
  const int group = GENERATE(2, 3);
  std::ifstream in(fmt::format(MNEME_SOURCE_DIR "/tests/golden/data/2/group-{}/checkpoint-0000000000000001", group),
                   std::ios::binary);
  CHECK(crash_everywhere(conversion_of({std::istreambuf_iterator<char>(in), {}})) > 15);
}
