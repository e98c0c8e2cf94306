// Tests checkpoints while entries are applied, and while snapshots arrive.
//
// The fiber that writes a checkpoint suspends at every call of the disk. If the recorded position were read at another
// moment than the state, a restart would leave out entries or apply them twice.
#include <fmt/format.h>

#include <map>

#include "core/kv/stored/verify.h"
#include "core/kv/table/table.h"
#include "core/store/probes.h"
#include "tests/unit/replica/support.h"

using namespace mneme;
using namespace mneme::replica;
using namespace mneme::replica::testing;

namespace {

// Records the term and the digest of the state after each entry.
struct Watched final : Observer {
  struct State {
    Term term;
    uint64_t digest;
  };
  void applied(NodeId, GroupId, const raft::Entry& entry, uint64_t digest) override {
    states[entry.index] = {entry.term, digest};
    last = entry.index;
  }
  std::map<LogIndex, State> states;
  LogIndex last;
};

// Creates the file of a checkpoint only after three more entries were applied. The position must be right even if only
// this call suspends.
class SlowToCreate final : public Passing {
 public:
  SlowToCreate(Env& env, const Watched& watched) : Passing(env), watched_(watched) {}
  Result<std::unique_ptr<env::File>> open(const std::string& path, env::OpenMode mode) override {
    if (path.ends_with(".part"))
      for (const LogIndex before = watched_.last; watched_.last.value < before.value + 3;)
        env_.clock.sleep_for(env_.scheduler, 100us);
    return Passing::open(path, mode);
  }

 private:
  const Watched& watched_;
};

// Syncs of the log do not end while `held` is true.
class HoldsLog final : public Passing {
 public:
  using Passing::Passing;
  bool held = false;
  Result<std::unique_ptr<env::File>> open(const std::string& path, env::OpenMode mode) override {
    auto file = TRY(Passing::open(path, mode));
    if (!path.starts_with("wal/")) return file;
    return std::unique_ptr<env::File>(new LogFile(*this, std::move(file)));
  }

 private:
  class LogFile final : public env::File {
   public:
    LogFile(HoldsLog& disk, std::unique_ptr<env::File> file) : disk_(disk), file_(std::move(file)) {}
    Result<size_t> read(uint64_t offset, std::span<uint8_t> into) override { return file_->read(offset, into); }
    Result<void> write(uint64_t offset, ByteView data) override { return file_->write(offset, data); }
    Result<void> write_and_sync(uint64_t offset, ByteView data) override {
      wait();
      return file_->write_and_sync(offset, data);
    }
    Result<void> sync() override {
      wait();
      return file_->sync();
    }
    Result<void> truncate(uint64_t size) override { return file_->truncate(size); }
    Result<uint64_t> size() override { return file_->size(); }

   private:
    void wait() {
      while (disk_.held) disk_.env_.clock.sleep_for(disk_.env_.scheduler, 100us);
    }
    HoldsLog& disk_;
    std::unique_ptr<env::File> file_;
  };
};

ReplicaConfig config_with_checkpoints() {
  ReplicaConfig config = config_of(3);
  config.checkpoint_log_bytes = 16 * limits::kKiB;
  return config;
}

// Plays a leader that appends and commits entries after `last`, one at a time and each in a new term, until `enough()`.
template <class F>
Result<void> feed(Env& env, Replica& replica, const Watched& watched, raft::LogPosition& last, F enough) {
  while (!enough()) {
    if (last.index.value > 5000) return fail(ErrorCode::kTimeout, "there is no end to it");
    const LogIndex index = last.index.next();
    kv::BatchBuilder batch(kv::BatchHeader{.epoch = Epoch(1), .log_time_ms = 1'700'000'000'000});
    const std::string key = fmt::format("k{}", index.value % 60);
    const std::string value = fmt::format("v{}", index.value);
    batch.add({}, std::vector<std::string_view>{"SET", key, value});
    raft::Message append{.type = raft::MessageType::kAppend, .from = ReplicaId(2), .to = ReplicaId(1)};
    append.term = Term(last.term.value + 1);
    append.log = last;
    append.commit = index;
    append.entries = {
        {append.term, index, raft::EntryKind::kData, std::make_shared<const std::string>(std::move(batch).finish())}};
    last = {index, append.term};
    replica.step(std::move(append));
    while (watched.last < index && !enough()) env.clock.sleep_for(env.scheduler, 100us);
  }
  return {};
}

// Checks that the newest checkpoint has the position and content that the log records. `recorded`: that position.
Result<void> verify(Env& env, const Watched& watched, raft::LogPosition& recorded) {
  auto log = TRY(open_log(env));
  auto groups = log->take_recovered();
  CHECK(groups.size() == 1);
  recorded = groups.at(0).checkpoint;
  OpenStorage storage(env);
  auto machine = TRY(checkpoint_of(env, storage, "group-1", groups.at(0)));
  const Watched::State& then = watched.states.at(recorded.index);
  CHECK(machine->applied() == recorded.index);
  CHECK(machine->digest() == then.digest);
  CHECK(recorded.term == then.term);
  storage::Pace pace;
  const kv::Table& table = machine->table();
  return kv::verify_entries(table.contents.runs.layers_with_changes(), table.ownership(), table.summary()->slot_totals,
                            pace);
}

}  // namespace

TEST_CASE("a checkpoint has the position of its content, although entries are applied while it is written",
          "[replica]") {
  for (uint64_t seed = 1; seed <= 5; ++seed) {
    INFO("seed " << seed);
    Watched watched;
    OneMachine one(seed);
    raft::LogPosition recorded;
    auto completed = [&] { return one.world().trace().times_reached(Probe::checkpoint_completed); };
    one.run([&] {
      auto ran = one.process([&](Env& real) {
        SlowToCreate disk(real, watched);
        Env env{real.scheduler, real.clock, real.network, disk, real.random, real.trace};
        return with_replica(env, config_with_checkpoints(), &watched, [&](Replica& replica, Others&) {
          raft::LogPosition last;
          return feed(env, replica, watched, last, [&] { return completed() == 2; });
        });
      });
      INFO((ran ? "" : ran.error().message));
      REQUIRE(ran.has_value());
      one.crash(sim::CrashKind::kPowerLoss);
      auto verified = one.process([&](Env& env) { return verify(env, watched, recorded); });
      INFO((verified ? "" : verified.error().message));
      CHECK(verified.has_value());
      // The test proves something only if many entries were applied after the checkpoint.
      CHECK(watched.last.value >= recorded.index.value + 5);
    });
  }
}

TEST_CASE("a damaged checkpoint is replaced once, as soon as another entry is applied", "[replica]") {
  Watched watched;
  OneMachine one;
  auto completed = [&] { return one.world().trace().times_reached(Probe::checkpoint_completed); };
  one.run([&] {
    auto ran = one.process([&](Env& env) {
      ReplicaConfig config = config_of(3);
      config.checkpoint_log_bytes = 16 * limits::kKiB;
      return with_replica(env, config, &watched, [&](Replica& replica, Others&) -> Result<void> {
        raft::LogPosition last;
        // Few entries follow the first checkpoint, so only renew() can cause a second one.
        TRY(feed(env, replica, watched, last, [&] { return completed() == 1; }));
        const uint64_t damaged = replica.checkpointer().id();
        const LogIndex damaged_at = replica.machine().table().summary()->index;
        auto until = [&](LogIndex index) { return [&, index] { return watched.last >= index; }; };
        auto settle = [&] { env.clock.sleep_for(env.scheduler, 1s); };
        TRY(feed(env, replica, watched, last, until(last.index.next())));
        settle();
        CHECK(completed() == 1);
        replica.checkpointer().renew(damaged_at.next());
        settle();
        CHECK(completed() == 1);
        replica.checkpointer().renew(damaged_at);
        replica.checkpointer().renew(damaged_at);
        settle();
        CHECK(completed() == 2);
        const uint64_t second = replica.checkpointer().id();
        CHECK(second != damaged);
        // The second checkpoint covers the whole log, so there is no other to take until an entry is applied.
        replica.checkpointer().renew(last.index);
        settle();
        CHECK(completed() == 2);
        TRY(feed(env, replica, watched, last, until(last.index.next())));
        settle();
        CHECK(completed() == 3);
        TRY(feed(env, replica, watched, last, until(last.index.next())));
        settle();
        CHECK(completed() == 3);
        return {};
      });
    });
    INFO((ran ? "" : ran.error().message));
    CHECK(ran.has_value());
  });
}

// Stores a snapshot at `index`, as if a leader had sent it, and gives it to the replica.
Result<void> receive(Storage& storage, Replica& replica, const std::shared_ptr<CheckpointStore::Keep>& keep, Term term,
                     LogIndex index) {
  auto machine = std::make_shared<kv::StateMachine>(storage.resources);
  const raft::Configuration configuration{.voters = {ReplicaId(1), ReplicaId(2), ReplicaId(3)}};
  machine->configure(LogIndex(1), raft::encode(configuration));
  for (LogIndex i{2}; i <= index; i = i.next()) machine->skip(i);
  storage::Pace pace;
  TRY(replica.checkpointer().store().write(*keep, TRY(kv::flush(*machine, term, storage.files, kGroup, pace))));
  raft::Message message{.type = raft::MessageType::kSnapshot, .from = ReplicaId(2), .to = ReplicaId(1)};
  message.term = term;
  message.log = {index, term};
  message.entries.push_back(
      {term, index, raft::EntryKind::kConfig, std::make_shared<const std::string>(machine->configuration())});
  replica.snapshot_received(std::move(message), keep, std::move(machine));
  return {};
}

TEST_CASE("a snapshot that began before the replica's own checkpoint, and covers more, is not removed with old files") {
  Watched watched;
  OneMachine one;
  auto completed = [&] { return one.world().trace().times_reached(Probe::checkpoint_completed); };
  one.run([&] {
    auto ran = one.process([&](Env& env) {
      return with_replica(
          env, config_with_checkpoints(), &watched, [&](Replica& replica, Others&, Storage& storage) -> Result<void> {
            raft::LogPosition last;
            const auto keep = replica.checkpointer().store().keep_next();
            kv::StateMachine empty(storage.resources);
            storage::Pace pace;
            TRY(replica.checkpointer().store().write(*keep,
                                                     TRY(kv::flush(empty, Term(1), storage.files, kGroup, pace))));
            TRY(feed(env, replica, watched, last, [&] { return completed() == 1; }));
            CHECK(replica.checkpointer().id() > keep->id());
            CHECK(one.machine().disk().contains(replica.checkpointer().store().path(keep->id())));
            TRY(receive(storage, replica, keep, Term(last.term.value + 1), LogIndex(last.index.value + 100)));
            env.clock.sleep_for(env.scheduler, 1s);
            CHECK(replica.checkpointer().id() == keep->id());
            return replica.checkpointer().store().remove_others();
          });
    });
    INFO((ran ? "" : ran.error().message));
    REQUIRE(ran.has_value());
    one.crash(sim::CrashKind::kPowerLoss);
    raft::LogPosition recorded;
    auto opened = one.process([&](Env& env) {
      return with_replica(env, config_with_checkpoints(), nullptr, [&](Replica& replica, Others&) -> Result<void> {
        recorded.index = replica.raft().status().applied;
        return {};
      });
    });
    INFO((opened ? "" : opened.error().message));
    REQUIRE(opened.has_value());
    CHECK(recorded.index == LogIndex(watched.last.value + 100));
  });
}

TEST_CASE("a replica does not keep a snapshot whose entries it has already") {
  Watched watched;
  OneMachine one;
  one.run([&] {
    auto ran = one.process([&](Env& env) {
      return with_replica(env, config_with_checkpoints(), &watched,
                          [&](Replica& replica, Others&, Storage& storage) -> Result<void> {
                            raft::LogPosition last;
                            TRY(feed(env, replica, watched, last, [&] { return last.index >= LogIndex(3); }));
                            const auto keep = replica.checkpointer().store().keep_next();
                            TRY(receive(storage, replica, keep, last.term, last.index));
                            env.clock.sleep_for(env.scheduler, 100ms);
                            CHECK(keep.use_count() == 1);
                            return {};
                          });
    });
    CHECK(ran.has_value());
  });
}

TEST_CASE("the checkpoint that the log refers to stays until the record of a received snapshot is durable") {
  for (uint64_t seed = 1; seed <= 10; ++seed) {  // a removal survives a power loss only by chance
    INFO("seed " << seed);
    Watched watched;
    OneMachine one(seed);
    auto completed = [&] { return one.world().trace().times_reached(Probe::checkpoint_completed); };
    one.run([&] {
      auto ran = one.process([&](Env& real) {
        HoldsLog disk(real);
        Env env{real.scheduler, real.clock, real.network, disk, real.random, real.trace};
        return with_replica(
            env, config_with_checkpoints(), &watched, [&](Replica& replica, Others&, Storage& storage) -> Result<void> {
              raft::LogPosition last;
              TRY(feed(env, replica, watched, last, [&] { return completed() == 1; }));
              disk.held = true;
              const uint64_t own = replica.checkpointer().id();
              const auto keep = replica.checkpointer().store().keep_next();
              TRY(receive(storage, replica, keep, Term(last.term.value + 1), LogIndex(last.index.value + 100)));
              while (replica.checkpointer().id() == own) env.clock.sleep_for(env.scheduler, 1us);
              return replica.checkpointer().store().remove_others();
            });
      });
      INFO((ran ? "" : ran.error().message));
      REQUIRE(ran.has_value());
      one.crash(sim::CrashKind::kPowerLoss);
      auto opened = one.process([&](Env& env) {
        return with_replica(env, config_with_checkpoints(), nullptr,
                            [&](Replica&, Others&) -> Result<void> { return {}; });
      });
      INFO((opened ? "" : opened.error().message));
      CHECK(opened.has_value());
    });
  }
}
