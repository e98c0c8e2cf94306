// Tests that log time advances as fast as true time, whichever replica leads, in idle groups, and with wrong wall
// clocks.
#include "core/replica/log_clock.h"

#include "tests/unit/replica/support.h"

using namespace mneme;
using namespace mneme::replica;
using namespace mneme::replica::testing;

namespace {

constexpr int64_t kHourMs = 3'600'000;
constexpr int64_t kYearMs = 365 * 24 * kHourMs;
constexpr int64_t kLogTimeMs = 1'600'000'000'000;  // of the first entry; years before the simulated wall clocks

Instant after(Duration duration) { return Instant{0} + duration; }

raft::Entry entry_at(uint64_t index, uint64_t term, int64_t log_time_ms, int64_t wall_time_ms) {
  kv::BatchBuilder builder(kv::BatchHeader{.log_time_ms = log_time_ms, .wall_time_ms = wall_time_ms});
  return {Term(term), LogIndex(index), raft::EntryKind::kData,
          std::make_shared<const std::string>(std::move(builder).finish())};
}

// Returns the log time that the replica stamps on a proposal now. The proposal is not committed, because no other
// replica runs.
int64_t stamp_now(Env& env, Replica& replica) {
  Set set(env, "k", "v");
  replica.proposer().propose(set.call);
  CHECK(set.call.outcome == Outcome::kPending);
  const raft::Raft& raft = replica.raft();
  return kv::BatchReader::open(*raft.log().at(raft.log().last()).payload)->header().log_time_ms;
}

// Delivers a heartbeat of replica 2, the leader in this term.
void hear_leader(Replica& replica, uint64_t term, int64_t log_time_ms) {
  replica.step({.type = raft::MessageType::kHeartbeat, .from = ReplicaId(2), .to = ReplicaId(1), .term = Term(term)},
               {.ms = log_time_ms});
}

// Runs `fn` with one of three replicas. Its log has an entry with log time kLogTimeMs, which was proposed a minute
// before the replica starts.
template <class F>
void with_one_of_three(int64_t wall_offset_ms, F fn) {
  sim::MachineOptions options;
  options.wall_offset_ms = wall_offset_ms;
  OneMachine one(1, options);
  one.run([&] {
    auto written = one.process([](Env& env) -> Result<void> {
      auto log = TRY(open_log(env));
      wal::Batch batch;
      batch.hard_state(kGroup, {.term = Term(1)});
      const raft::Entry entry = entry_at(1, 1, kLogTimeMs, env.clock.wall().ms - 60'000);
      batch.entries(kGroup, 0, std::span(&entry, 1));
      return log->append(batch);
    });
    REQUIRE(written.has_value());
    auto ran = one.process([&](Env& env) {
      return with_replica(env, config_of(3), nullptr, [&](Replica& replica, Others& others) -> Result<void> {
        fn(one.machine(), env, replica, others);
        return {};
      });
    });
    INFO((ran ? std::string() : ran.error().message));
    CHECK(ran.has_value());
  });
}

}  // namespace

TEST_CASE("log time advances with the monotonic clock, and adopts any greater time from another replica", "[replica]") {
  LogClock clock(700, after(0s));
  clock.hear({.ms = 1000}, after(0s));
  CHECK(clock.read(after(5s)) == 6000);
  clock.hear({.ms = 5000}, after(5s));  // a late message
  CHECK(clock.read(after(6s)) == 7000);
  clock.hear({.ms = 9000}, after(6s));
  CHECK(clock.read(after(7s)) == 10'000);
  clock.hear({.ms = 0}, after(7s));
  CHECK(clock.read(after(7s)) == 10'000);
}

TEST_CASE("frequent messages do not slow log time down", "[replica]") {
  LogClock clock(700, after(0s));
  for (Duration passed = 0s; passed < 1s; passed += 400us) clock.hear({.ms = 1000}, after(passed));
  CHECK(clock.read(after(1s)) == 2000);
}

TEST_CASE("an estimate from the wall clock is not sent to others, and is replaced by the first time that they send",
          "[replica]") {
  LogClock clock(LogClock::reckon(1000, 500'000, WallTime{560'000}), after(0s));
  CHECK(clock.read(after(1s)) == 62'000);
  CHECK(clock.known(after(1s)).ms == 0);
  SECTION("by an earlier time") {
    clock.hear({.ms = 2000}, after(1s));
    CHECK(clock.known(after(2s)).ms == 3000);
  }
  SECTION("by a later time") {
    clock.hear({.ms = 90'000}, after(1s));
    CHECK(clock.known(after(2s)).ms == 91'000);
  }
  SECTION("but it becomes the group's time if this replica is elected before") {
    clock.lead(Term(1), 1000, after(1s));
    CHECK(clock.known(after(2s)).ms == 63'000);
  }
}

TEST_CASE("an estimate from before the group began its time anew changes nothing", "[replica]") {
  LogClock isolated(0, after(0s));  // of a replica that was cut off while the others restarted
  isolated.hear({.ms = 9000, .begun = Term(2)}, after(0s));
  LogClock leader(5000, after(0s));  // from its wall clock
  leader.lead(Term(5), 1000, after(0s));

  leader.hear(isolated.known(after(1s)), after(1s));
  CHECK(leader.read(after(2s)) == 7000);
  isolated.hear(leader.known(after(2s)), after(2s));
  CHECK(isolated.read(after(3s)) == 8000);

  // The next leader goes on with that time, and does not begin it anew.
  isolated.lead(Term(6), 1000, after(3s));
  CHECK(isolated.known(after(3s)).begun == Term(5));
  // A child's terms begin at 1. Its time must be replaced if a majority of its replicas restarts.
  CHECK(isolated.for_child().known(after(3s)).begun == Term());
}

TEST_CASE("an estimate that has drifted during a long silence does not move the group's time", "[replica]") {
  LogClock leader(1000, after(0s));
  leader.lead(Term(1), 0, after(0s));
  LogClock follower(0, after(0s));
  follower.hear(leader.known(after(0s)), after(0s));
  // After 1,000 s by the leader's clock, the follower's clock has gained 5 s.
  const Instant for_leader = after(1000s), for_follower = after(1005s);
  leader.refresh(for_leader);
  REQUIRE(follower.known(for_follower).stale);

  SECTION("the leader ignores it, and replaces it") {
    leader.hear(follower.known(for_follower), for_leader);
    CHECK(leader.read(for_leader) == 1'001'000);
    follower.hear(leader.known(for_leader), for_follower);
    CHECK(follower.read(for_follower) == 1'001'000);
    CHECK(!follower.known(for_follower).stale);
  }
  SECTION("a message that was long on its way lowers it only as far as drift can explain") {
    follower.hear({.ms = 2000, .begun = Term(1)}, for_follower);
    CHECK(follower.read(for_follower) == 1'006'000 - 100'500);
  }
  SECTION("a restarted replica prefers it to its wall clock") {
    LogClock restarted(7, after(0s));
    restarted.hear(follower.known(for_follower), after(0s));
    CHECK(restarted.read(after(0s)) == 1'006'000);
    CHECK(restarted.known(after(0s)).stale);
  }
  SECTION("if its replica is elected, the old leader's estimate counts no more") {
    follower.lead(Term(2), 0, for_follower);
    follower.hear({.ms = 2'000'000, .begun = Term(1)}, for_follower);
    CHECK(follower.read(for_follower) == 1'006'000);
  }
}

TEST_CASE("a leader's log time is never before its log, and cannot overflow", "[replica]") {
  LogClock clock(LogClock::reckon(5000, 500'000, WallTime{400'000}), after(0s));
  CHECK(clock.read(after(0s)) == 5000);  // the wall clock was set back, so no time is added
  clock.lead(Term(1), 8000, after(0s));
  CHECK(clock.read(after(1s)) == 9000);
  for (int64_t wall : {INT64_MIN, int64_t{-1}, int64_t{0}, INT64_MAX})
    CHECK(LogClock::reckon(limits::kMaxTimeMs, 1, WallTime{wall}) == limits::kMaxTimeMs);
}

TEST_CASE("log time advances in an idle group, and a new leader continues it", "[replica]") {
  for (int64_t offset : {-10 * kYearMs, int64_t{0}, 10 * kYearMs}) {
    INFO("wall clock off by " << offset << " ms");
    with_one_of_three(offset, [](sim::Machine& machine, Env& env, Replica& replica, Others& others) {
      hear_leader(replica, 2, kLogTimeMs + kHourMs);
      machine.jump_wall(kHourMs);
      env.clock.sleep_for(env.scheduler, 20s);
      CHECK(lead(env, replica, others).has_value());
      const int64_t waited = stamp_now(env, replica) - kLogTimeMs - kHourMs;
      CHECK(waited >= 20'000);
      CHECK(waited <= 25'000);
    });
  }
}

TEST_CASE("after a time without a running majority, the wall clock determines how much log time has passed",
          "[replica]") {
  with_one_of_three(0, [](sim::Machine&, Env& env, Replica& replica, Others& others) {
    CHECK(lead(env, replica, others).has_value());
    const int64_t passed = stamp_now(env, replica) - kLogTimeMs;
    CHECK(passed >= 60'000);
    CHECK(passed <= 65'000);
  });
}

TEST_CASE("jumps of the wall clock do not change a leader's log time", "[replica]") {
  with_one_of_three(0, [](sim::Machine& machine, Env& env, Replica& replica, Others& others) {
    CHECK(lead(env, replica, others).has_value());
    int64_t last = stamp_now(env, replica);
    for (int64_t jump : {kYearMs, -2 * kYearMs, kHourMs, -kYearMs, 3 * kYearMs}) {
      machine.jump_wall(jump);
      env.clock.sleep_for(env.scheduler, 50ms);
      const int64_t next = stamp_now(env, replica);
      CHECK(next >= last + 49);
      CHECK(next <= last + 51);
      last = next;
    }
  });
}

TEST_CASE("a leader keeps its log time if a returning replica's estimate began later than its own", "[replica]") {
  for (const int64_t difference : {-kHourMs, kHourMs}) {
    INFO("the other estimate differs by " << difference << " ms");
    with_one_of_three(0, [&](sim::Machine&, Env& env, Replica& replica, Others& others) {
      hear_leader(replica, 2, kLogTimeMs + 2 * kHourMs);
      CHECK(lead(env, replica, others).has_value());
      const int64_t before = stamp_now(env, replica);
      replica.step({.type = raft::MessageType::kHeartbeat, .from = ReplicaId(3), .to = ReplicaId(1), .term = Term(2)},
                   {.ms = before + difference, .begun = Term(2)});
      CHECK(stamp_now(env, replica) == before);
    });
  }
}

TEST_CASE("a replica whose estimate began later follows a leader that has heard it", "[replica]") {
  LogClock leader(1000, after(0s)), returning(9000, after(0s));
  leader.hear({.ms = 5000, .begun = Term(5)}, after(0s));
  leader.lead(Term(7), 0, after(0s));
  returning.lead(Term(6), 0, after(0s));
  leader.hear_as_leader(Term(7), returning.known(after(1s)), after(1s));
  returning.hear(leader.known(after(1s)), after(1s));
  CHECK(leader.read(after(2s)) == 7000);
  CHECK(returning.read(after(2s)) == 7000);
}

TEST_CASE("a leader whose estimate came from a late message does not jump to a higher one", "[replica]") {
  LogClock leader(1, after(0s)), returning(1, after(0s));
  returning.hear({.ms = 5000, .begun = Term(4)}, after(0s));
  leader.hear({.ms = 5000, .begun = Term(4)}, after(3s));
  leader.lead(Term(5), 0, after(3s));
  SECTION("a small difference is adopted") {
    leader.hear_as_leader(Term(5), {.ms = 6100, .begun = Term(4)}, after(4s));
    CHECK(leader.read(after(4s)) == 6100);
  }
  SECTION("after a large one, the other replica follows the leader") {
    leader.hear_as_leader(Term(5), returning.known(after(4s)), after(4s));
    returning.hear(leader.known(after(4s)), after(4s));
    CHECK(leader.read(after(4s)) == 6000);
    CHECK(returning.read(after(4s)) == 6000);
  }
}
