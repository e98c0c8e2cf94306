// A simulated group of Raft replicas under random faults. All random choices come from one seed.
//
//   TestProbes probes;
//   auto violation = RandomWorld(seed, {.replicas = 5}, probes).run();   // nullopt: all invariants held
//
// Faults occur for WorldOptions::faulty. Then the group has WorldOptions::healing to commit a proposal that all members
// apply.
//
// Fault model:
//
//   messages    Lost, duplicated, delayed and thus reordered. Links are cut for a while, in one or both directions.
//   crash       A write takes time and stores several Readys in order. A crash loses the Readys that are not stored,
//   but
//               any prefix of the write in progress may be stored.
//   damage      A replica restarts without its last completed write, which it had acknowledged, and is suspect. Until
//   it
//               is restored there is no further damage, so an intact copy always survives.
//   lose_votes  Damage takes back term and vote, too. Two leaders of one term would be possible if a candidate were
//   still
//               waiting for votes (raft.h requires the caller to prevent the loss); no known seed does this.
//   power loss  All replicas stop at once. Nothing acknowledged is lost, but some replicas, always a minority, restart
//   as
//               suspect.
//   membership  Any replica that believes it leads adds, promotes and removes members, several at a time, or transfers
//               leadership. A removed replica runs on until its node gets a new one.
//   quiescence  Clients pause now and then. Nodes learn with a delay which other nodes answer and which have restarted.
//               After the faults the whole group must become quiescent.
//   clocks      With leases, clocks begin at any time, and their rates differ by up to `drift_ppm`.
#pragma once

#include <cstdint>
#include <optional>
#include <queue>
#include <set>
#include <string>
#include <vector>

#include "core/store/probes.h"
#include "tests/unit/raft/replica.h"

namespace mneme::raft {

class TestChance : public Chance {
 public:
  // `rare`: rarely() is true in one of eight cases; otherwise never.
  explicit TestChance(uint64_t seed, bool rare = false) : seed_(seed), rare_(rare) {}
  uint64_t draw(Site site, uint64_t a, uint64_t b) override {
    return mix(fold(fold(fold(seed_, static_cast<uint64_t>(site)), a), b));
  }
  bool rarely(Site site, uint64_t cause) override { return rare_ && draw(site, cause, 0) % 8 == 0; }

 private:
  uint64_t seed_;
  bool rare_;
};

class TestProbes : public Probes {
 public:
  void reached(Probe probe) override { ++counts[static_cast<size_t>(probe)]; }
  std::array<uint64_t, kProbeCount> counts{};
};

struct WorldOptions {
  size_t replicas = 3;          // nodes; each has at most one replica
  Duration faulty = 6s;         // duration of the faults
  Duration healing = 5s;        // time in which the group must recover afterwards
  bool damage = true;           // replicas lose data and become suspect
  bool lose_votes = false;      // damage takes back term and vote, too
  bool quiesce = false;         // the group may quiesce
  bool follower_reads = false;  // clients read at all replicas
  Duration lease{0};            // raft::Config::lease
  int64_t drift_ppm = 0;        // most that two clocks drift apart
  uint32_t stated_ppm = 0;      // the drift that the replicas are configured for
  bool watch_leases = true;     // check that a lease has ended when a later term has a leader
  size_t founders = 0;          // replicas that form the group; the others join and leave. 0: fixed membership
};

class RandomWorld {
 public:
  RandomWorld(uint64_t seed, WorldOptions options, TestProbes& probes);
  // Returns the first violation, or nullopt.
  std::optional<std::string> run();
  uint64_t steps() const { return steps_; }
  uint64_t committed() const { return chain_.size(); }

 private:
  enum class What : uint8_t { kDeliver, kStored, kClient, kFault, kRestart, kMend, kPing };  // kMend restores all links
  struct Event {
    Instant at;
    uint64_t order;
    What what;
    size_t replica;
    uint64_t life;  // Life::number when the event was scheduled; a kStored event of an earlier process is ignored
    std::shared_ptr<Message> message;
    bool operator>(const Event& other) const { return std::tie(at, order) > std::tie(other.at, other.order); }
  };
  // The state of a node that TestReplica does not have.
  struct Life {
    uint64_t number = 0;                   // changes with every start and crash of the replica
    size_t writing = 0;                    // Readys in the write in progress; 0: there is none
    std::optional<TestDisk> before_write;  // the disk before the last completed write, to which damage() returns
    bool damaged = false;                  // has lost acknowledged data and is not restored yet
    LogIndex applied;
    uint64_t state = 0;                 // hash of all applied entries
    uint64_t checkpoint_state = 0;      // `state` at the checkpoint
    std::vector<uint64_t> known_lives;  // Life::number of each node, as this node last saw it
    std::vector<std::pair<uint64_t, LogIndex>>
        reads;  // context of each waiting read, and highest_commit() when it began
  };

  uint64_t random();
  uint64_t random(uint64_t below) { return random() % below; }
  // Returns 0 in half of all cases. Draws in two statements, because the evaluation order of a product's factors
  // depends on the compiler.
  uint64_t sometimes(uint64_t below) {
    const uint64_t drawn = random(below);
    return random(2) * drawn;
  }
  bool chance_in(uint64_t per_mille) { return random(1000) < per_mille; }
  Duration between(Duration low, Duration high);
  void violate(std::string sentence);
  void schedule(Duration in, What what, size_t replica = 0, std::shared_ptr<Message> message = nullptr);
  void handle(const Event& event);
  Instant local(size_t i) const;                     // what the clock of node i shows now
  Instant when_shows(size_t i, Instant time) const;  // the world's time when the clock of node i shows `time`
  void check_leases(size_t i);
  void start(size_t i);
  void crash(size_t i, bool write_under_way_lost = false);
  bool another_may_be_suspect() const;
  void damage(size_t i);
  void after_step(size_t i);
  void take_readys(size_t i);
  void serve(size_t i, const Ready& ready);
  void write_next(size_t i);
  void stored(size_t i);
  void send(Message m);
  void client();
  void read_at_follower(size_t i);
  size_t victim();
  void churn(size_t i);
  bool admit(size_t i, ReplicaId id);
  void fault();
  void compact(size_t i);
  void ping(size_t i);
  bool everybody_rests() const;
  void heal();
  const Raft* newest_leader() const;
  std::string describe() const;
  bool everybody_has(LogIndex index) const;
  LogIndex highest_commit() const;

  WorldOptions options_;
  uint64_t state_;
  TestChance chance_;
  TestProbes& probes_;
  Instant now_{1'000'000'000};
  Instant faults_end_;
  uint64_t order_ = 0;
  uint64_t steps_ = 0;
  uint64_t next_value_ = 0;
  uint32_t generation_ = 0;                                     // the last generation that was given to a replica
  uint64_t loss_ = 0, duplication_ = 0, slow_ = 0, crash_ = 0;  // probabilities per mille
  struct Clock {
    Duration ahead{};  // at the beginning
    int64_t ppm = 0;   // gains this many microseconds per second
  };
  std::vector<Clock> clocks_;
  Duration slow_disk_{};
  bool storm_ = false;  // faults follow each other quickly
  uint64_t hunt_ = 0;   // probability per mille that a fault strikes the leader
  std::vector<TestReplica> replicas_;
  std::vector<Life> lives_;
  std::set<std::pair<size_t, size_t>> cut_;  // links without messages, from the first node to the second
  std::priority_queue<Event, std::vector<Event>, std::greater<>> events_;
  std::vector<uint64_t> chain_;  // Life::state after each log index, from the first replica that applied the entry
  ClusterInvariants cluster_;
  LogIndex highest_commit_;
  std::optional<std::string> violation_;
};

}  // namespace mneme::raft
