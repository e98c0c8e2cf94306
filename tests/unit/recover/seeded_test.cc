// Recoveries after seeded writes, faults, splits and moves. MNEME_RECOVER_SEEDS=N runs more seeds.
//
// Write number n appends "<n>" to one of a few keys, so the value of a key is its history.
#include <cstdlib>

#include "core/replica/observer.h"
#include "core/replica/replica.h"
#include "tests/unit/recover/directories.h"

using namespace mneme;
using namespace mneme::node;
using namespace mneme::node::recover;

namespace {

constexpr uint64_t kKeys = 12;

struct Write {
  std::string key;
  bool is_acknowledged = false;
  GroupId group;  // The group with the last entry of the write. A split may have refused earlier entries.
  raft::LogPosition entry;
  bool has_survived = false;  // True if `entry` is in the state or the log of a survivor.
};

class Writes final : public replica::Observer {
 public:
  void send(LostCluster& cluster, uint64_t node, uint64_t key_number) {
    const std::string key = fmt::format("key {}", key_number);
    all_.push_back({key});
    const auto reply = cluster.try_to_ask(node, {"APPEND", key, token(all_.size() - 1)});
    all_.back().is_acknowledged = reply && reply->kind == Reply::Kind::kInteger;
  }

  // Call it when only the survivors run, and their logs are durable.
  void note_survivors() {
    for (const auto& weak : replicas_)
      if (const auto replica = weak.lock(); replica && !replica->is_retired())
        for (Write& write : all_) write.has_survived |= write.is_acknowledged && has(*replica, write);
  }

  // The acknowledged writes in the value must be a prefix of all acknowledged ones. Others may be anywhere, once.
  void check(const std::string& key, const std::string& value, Verdict verdict) const {
    size_t previous = 0;
    size_t known_bytes = 0;
    for (size_t number = 0; number < all_.size(); ++number) {
      const Write& write = all_[number];
      if (write.key != key) continue;
      const size_t place = value.find(token(number));
      if (place != value.npos) known_bytes += token(number).size();
      if (!write.is_acknowledged) continue;
      CAPTURE(key, value, number);
      REQUIRE(std::exchange(previous, place) <= place);
      if (write.has_survived || verdict == Verdict::kComplete) REQUIRE(place != value.npos);
    }
    CHECK(known_bytes == value.size());
  }
  int64_t survived() const { return std::ranges::count_if(all_, &Write::has_survived); }

 private:
  static std::string token(size_t number) { return fmt::format("<{}>", number); }

  static bool has(const replica::Replica& replica, const Write& write) {
    if (!replica.machine().shard().slots.contains(slot_of(write.key))) return false;
    if (replica.group() != write.group) return replica.group() > write.group;
    const auto& log = replica.raft().log();
    const LogIndex index = write.entry.index;
    return index < log.first() || (index <= log.last() && log.at(index).term == write.entry.term);
  }

  void opened(const std::weak_ptr<const replica::Replica>& replica) override { replicas_.push_back(replica); }
  void applied(NodeId, GroupId group, const raft::Entry& entry, uint64_t) override {
    if (all_.empty() || !entry.payload || !entry.payload->ends_with(token(all_.size() - 1))) return;
    Write& write = all_.back();
    if (std::pair(group, entry.index) < std::pair(write.group, write.entry.index)) return;
    write.group = group;
    write.entry = {entry.index, entry.term};
  }

  std::vector<Write> all_;
  std::vector<std::weak_ptr<const replica::Replica>> replicas_;
};

struct SeededRun {
  uint64_t below(uint64_t bound) { return fold(seed, ++draws) % bound; }
  uint64_t any_node() { return 1 + below(Cluster::kNodes); }

  void begin_operation() {
    const std::string group = std::to_string(1 + below(5));
    const std::string from = std::to_string(any_node());
    if (below(3) == 0) return (void)cluster.try_to_ask(any_node(), {"MNEME.SPLIT", group});
    for (const char* to : {"1", "2", "3", "4"})
      if (const auto reply = cluster.try_to_ask(any_node(), {"MNEME.MOVE", group, "FROM", from, "TO", to});
          reply && reply->kind == Reply::Kind::kInteger)
        return;
  }

  // Ends the previous fault, and restarts or isolates a node.
  void next_fault() {
    const uint64_t node = any_node();
    const bool restarts = below(2) == 0;
    if (restarts) cluster.power_off({node});
    cluster.in_world([&] {
      cluster.world().network().heal();
      if (restarts) return cluster.boot(node);
      for (uint64_t other = 1; other <= Cluster::kNodes; ++other)
        if (other != node) cluster.cut(node, other);
    });
    cluster.sleep(1ms * below(800));
  }

  // Loses two or three nodes, often during an operation. Returns the others.
  std::vector<uint64_t> work_until_loss() {
    for (uint64_t steps = 60 + below(160); steps > 0; --steps) {
      if (below(40) == 0) next_fault();
      if (below(12) == 0 || steps <= 2) begin_operation();
      const uint64_t node = any_node();
      writes.send(cluster, node, below(kKeys));
    }
    std::vector<uint64_t> lost{1, 2, 3, 4};
    std::vector<uint64_t> left;
    for (uint64_t count = 1 + below(2); count > 0; --count) {
      left.push_back(lost[below(lost.size())]);
      std::erase(lost, left.back());
    }
    cluster.power_off(lost);
    // Without the pause, the survivors lose power in the middle of their work, and it is unknown what they have.
    if (below(4) == 0) return left;
    cluster.sleep(100ms);
    writes.note_survivors();
    return left;
  }

  void recover_and_check(std::set<Verdict>& verdicts) {
    const std::vector<uint64_t> left = work_until_loss();
    FilesByNode survivors = cluster.lose_all_but(left);
    cluster.in_world([&] { cluster.world().network().heal(); });
    const auto preview = cluster.try_recovery(survivors, {.dry_run = true});
    REQUIRE(error_of(preview) == "");
    Options options;
    for (const ShardReport& shard : preview->shards)
      if (shard.verdict == Verdict::kUnavailable) options.accepted_losses.insert(shard.group);
    const Report report = cluster.recover_and_start(survivors, options);
    CHECK(report.warnings == std::vector<std::string>());
    for (uint64_t number = 0; number < kKeys; ++number) {
      const std::string key = fmt::format("key {}", number);
      verdicts.insert(shard_of(report, key).verdict);
      writes.check(key, cluster.answer(left.front(), {"GET", key}).text, shard_of(report, key).verdict);
      cluster.answer(left.back(), {"SET", key, "new"});
    }
    CHECK(cluster.answer(left.front(), {"KEYS", "*"}).elements.size() == kKeys);
  }

  uint64_t seed;
  uint64_t draws = 0;
  Writes writes{};
  LostCluster cluster{2, &writes};
};

}  // namespace

TEST_CASE("each recovered key has a prefix of its history, with all that a survivor had", "[recover][seeded]") {
  const char* wanted = std::getenv("MNEME_RECOVER_SEEDS");
  const uint64_t seeds = wanted ? std::stoull(wanted) : 30;
  std::set<Verdict> verdicts;
  int64_t survived = 0;
  for (uint64_t seed = 1; seed <= seeds; ++seed) {
    CAPTURE(seed);
    SeededRun run{seed};
    run.cluster.run([&] {
      REQUIRE(run.cluster.serves());
      run.recover_and_check(verdicts);
    });
    survived += run.writes.survived();
  }
  CHECK(verdicts == std::set{Verdict::kComplete, Verdict::kMayLackWrites, Verdict::kEmptied});
  CHECK(survived > 500);
}
