// The bounds of KvGrowth: a store that cleans up stays below them, and one that does not exceeds them.
#include "sim/store/oracles/growth.h"

#include "core/kv/entries/staging.h"
#include "sim/store/faults/swarm.h"
#include "tests/test.h"

using namespace mneme;
using namespace mneme::sim;

namespace {

constexpr GroupId kGroup{2};
constexpr uint64_t kEntries = 20'000;

// A follower whose figures are ordinary, until a test changes one of them.
struct Watched {
  Watched() : growth(options()) {
    const auto payload = std::make_shared<const std::string>(100, 'x');
    for (uint64_t i = 1; i <= kEntries; ++i)
      growth.applied(kGroup, {Term(1), LogIndex(i), raft::EntryKind::kData, payload});
    replica.role = raft::Role::kFollower;
    replica.applied = replica.commit = replica.persisted = replica.last = LogIndex(kEntries);
    replica.first = LogIndex(kEntries - 150);
  }
  static Options options() {
    KvOptions options;
    for (auto [name, value] : {std::pair("checkpoint", "16 KiB"),
                               {"segment", "64 KiB"},
                               {"keep_entries", "100"},
                               {"value_bytes", "8"},
                               {"max_inflight", "4"},
                               {"max_append", "1024"},
                               {"rarely", "0"},
                               {"clients", "4"},
                               {"max_data", "0"},
                               {"nodes", "3"}})
      REQUIRE(options.set(name, value).has_value());
    return *options.expand(Fate(1));
  }
  std::string property() {
    auto found = growth.check_log(2, log_bytes);
    if (!found) found = growth.check(2, kGroup, checkpoint_files, &replica);
    return found ? found->property : "";
  }

  KvGrowth growth;
  uint64_t log_bytes = 256 * 1024;
  uint64_t checkpoint_files = 2;
  raft::View replica;
};

}  // namespace

TEST_CASE("a node that cleans up stays under its bounds", "[scenarios]") {
  Watched node;
  CHECK(node.property() == "");
  CHECK_FALSE(node.growth.check(2, kGroup, node.checkpoint_files, nullptr).has_value());
}

TEST_CASE("log segments that are never removed are found", "[scenarios]") {
  Watched node;
  node.log_bytes = 512 * kEntries;  // one sector for each entry
  CHECK(node.property() == "disk growth");
  CHECK(node.growth.check_log(2, node.log_bytes)->summary.starts_with("n2 has 10240000 bytes of log segments"));
}

TEST_CASE("checkpoints that are never removed are found", "[scenarios]") {
  Watched node;
  node.checkpoint_files = 12;
  CHECK(node.property() == "disk growth");
}

TEST_CASE("a log in memory that is never trimmed is found", "[scenarios]") {
  Watched node;
  node.replica.first = LogIndex(1);
  CHECK(node.property() == "memory growth");
}

TEST_CASE("a staged batch counts once, although its last part comes as the whole batch", "[scenarios]") {
  const std::string value(300'000, 'v');  // three quarters of the bound
  const std::string_view words[] = {"SET", "k", value};
  kv::BatchBuilder builder({.cluster_version = first_version_with(&Rules::paged_values)});
  builder.add({}, words);
  const auto whole = std::make_shared<const std::string>(std::move(builder).finish());
  auto parts = kv::staged_entries(*whole, 10'000);
  parts.back() = whole;
  Watched node;
  for (const char* expected : {"", "memory growth"}) {
    for (const auto& part : parts) {
      node.replica.applied = node.replica.applied.next();
      node.growth.applied(kGroup, {Term(1), node.replica.applied, raft::EntryKind::kData, part});
    }
    CHECK(node.property() == expected);
  }
}

TEST_CASE("only what is applied after the hold of a checkpoint counts", "[scenarios]") {
  Watched node;
  node.replica.first = LogIndex(1);
  node.growth.checkpoint_is_held(2, kGroup, LogIndex(kEntries / 2));
  CHECK(node.property() == "memory growth");
  node.growth.checkpoint_is_held(2, kGroup, LogIndex(kEntries - 150));
  CHECK(node.property() == "");
}

TEST_CASE("a follower that is sent more than the window is found", "[scenarios]") {
  Watched node;
  node.replica.last = LogIndex(node.replica.persisted.value + 500);
  CHECK(node.property() == "queue growth");
  node.replica.role = raft::Role::kLeader;  // a leader's queue is bounded by its clients instead
  CHECK(node.property() == "");
}

TEST_CASE("a follower whose log a snapshot has replaced has no entries waiting", "[scenarios]") {
  Watched node;
  node.replica.persisted = LogIndex(kEntries - 500);
  node.replica.first = node.replica.last.next();
  CHECK(node.property() == "");
}
