// Tests who gets a key next (core/kv/locks/locks.h), and the rounds of a primary (commit_state.h).
#include <array>

#include "core/base/hash.h"
#include "core/kv/locks/commit_state.h"
#include "tests/test.h"

using namespace mneme;
using namespace mneme::kv;

namespace {

constexpr Age kOld = 10;
constexpr Age kMiddle = 20;
constexpr Age kYoung = 30;
constexpr std::array<std::string_view, 1> kOnlyFoo{"foo"};
constexpr std::array<std::string_view, 2> kFooAndBar{"foo", "bar"};

TransactionId loan_of(Age age) { return {GroupId(2), 0, NodeId(1), age}; }

PrepareVerdict lend_to(Locks& locks, Age age, Locks::Keys keys, int64_t now_ms = 0) {
  return locks.prepare(loan_of(age), age, keys, now_ms);
}

}  // namespace

TEST_CASE("a loan waits only for a younger one, and locks all of its keys or none", "[loans]") {
  Locks locks;
  REQUIRE(lend_to(locks, kMiddle, kOnlyFoo) == PrepareVerdict::kTake);
  CHECK(lend_to(locks, kYoung, kFooAndBar) == PrepareVerdict::kGiveWay);
  CHECK(lend_to(locks, kOld, kFooAndBar) == PrepareVerdict::kWait);
  CHECK(locks.find("bar") == nullptr);
  const uint64_t lock_id = locks.find("foo")->lock_id;
  CHECK(lend_to(locks, kMiddle, kOnlyFoo) == PrepareVerdict::kTake);
  CHECK(locks.find("foo")->lock_id == lock_id);
}

TEST_CASE("a freed key is kept for the oldest waiter, but not for ever", "[loans]") {
  constexpr int64_t kFreedMs = 500;
  Locks locks;
  REQUIRE(lend_to(locks, kMiddle, kOnlyFoo) == PrepareVerdict::kTake);
  REQUIRE(lend_to(locks, kOld, kOnlyFoo) == PrepareVerdict::kWait);
  locks.unlock("foo", kFreedMs);
  const int64_t end_ms = kFreedMs + Locks::kReservedMs;
  CHECK(locks.judge(loan_of(kYoung), kYoung, kOnlyFoo, end_ms - 1) == PrepareVerdict::kGiveWay);
  CHECK(locks.judge(loan_of(kOld), kOld, kOnlyFoo, end_ms - 1) == PrepareVerdict::kTake);
  CHECK(locks.judge(loan_of(kYoung), kYoung, kOnlyFoo, end_ms) == PrepareVerdict::kTake);
  locks.expire(end_ms);
  CHECK(locks.is_idle());
}

TEST_CASE("a barrier ends by itself, and a lock never does", "[loans]") {
  Locks locks;
  REQUIRE(lend_to(locks, kYoung, kOnlyFoo) == PrepareVerdict::kTake);
  CHECK(locks.raise_barrier(7, {100, true}) == 100);
  CHECK(locks.raise_barrier(7, {200, true}) == 100);
  CHECK(locks.stops_writes(99));
  CHECK(lend_to(locks, kOld, std::span(kFooAndBar).last(1), 99) == PrepareVerdict::kGiveWay);
  locks.expire(1'000'000'000);
  CHECK(locks.lift_barrier(7) == 0);
  CHECK(locks.find("foo") != nullptr);
}

TEST_CASE("locks follow their keys in a split, and no grant is given twice", "[loans]") {
  Locks parent;
  Locks child;
  REQUIRE(lend_to(parent, kOld, kFooAndBar) == PrepareVerdict::kTake);
  parent.split(slot_of("foo"), {}, child);
  CHECK(parent.find("foo") == nullptr);
  CHECK(parent.find("bar") != nullptr);
  REQUIRE(child.all().size() == 1);
  const uint64_t lock_id = child.find("foo")->lock_id;
  child.unlock("foo", 0);
  REQUIRE(lend_to(child, kOld, kOnlyFoo) == PrepareVerdict::kTake);
  CHECK(child.find("foo")->lock_id > lock_id);
}

TEST_CASE("asking about a loan without a debt ends its round, once", "[loans]") {
  CommitState primary;
  primary.add_record(loan_of(kOld), "changes");
  CHECK(primary.resolve(loan_of(kOld)));
  CHECK(primary.round() == 0);
  for (int times = 0; times < 2; ++times) CHECK_FALSE(primary.resolve(loan_of(kYoung)));
  CHECK(primary.round() == 1);
}
