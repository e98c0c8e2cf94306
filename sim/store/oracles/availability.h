// Judges whether the cluster serves while a lasting fault makes one node sick, or breaks one link
// (sim/faults/lasting.cc; property "availability"). A dead node would not stop the cluster, so a sick one must not
// either.
//
// The oracle judges while no other fault lasts, all nodes run, and each group has a majority without either node that
// the fault concerns. It writes and reads a key of each shard through each node, again and again. With T for the
// election timeout:
//
//   healthy node  Serves each shard, a write and a read within T each, at least once in every 8 T. Is ready at least
//                 once in every 8 T. Both ends of a broken link are healthy. Follows no leader that has been silent for
//                 more than 2 T and a heartbeat interval, also in a quiescent group.
//   sick node     Does not end. Is not ready all the time if it does not serve a shard at all. When a call to its disk
//                 has hung for 6 T, it is not ready, leads no group, and the queue of its log has stopped growing.
//                 If it is clearly slow, or its disk is full, it leads no shard after 8 T. Once it knows that it
//                 cannot store entries, no write waits for more than T at a replica that does not lead. Without
//                 leases, it leads no group 3 T after all others have heard that it is starved.
#pragma once

#include <map>

#include "sim/faults/faults.h"
#include "sim/store/cluster/cluster.h"
#include "sim/store/oracles/oracle.h"

namespace mneme::sim {

class KvAvailability {
 public:
  // All references outlive this object.
  KvAvailability(World& world, const Options& options, const KvOracle& oracle, const KvNodes& nodes,
                 const KvCluster& cluster, const KvDamage& damage, const Faults& faults);

  // The process that sends the commands. Runs until it is killed.
  Result<void> run(Env& env);
  // Call once per heartbeat. `trouble_until`: the end of all troubles that Faults does not know.
  std::optional<Finding> sample(WorldTime trouble_until);

 private:
  // What was seen since the oracle began to judge the present fault.
  struct Episode {
    const LastingFault* fault = nullptr;
    WorldTime begun = 0;
    uint64_t boots = 0;                                        // of the sick machine
    std::map<std::pair<uint32_t, GroupId>, WorldTime> served;  // when each machine last served each shard
    std::map<std::pair<uint32_t, GroupId>, std::string> failure;
    std::map<uint32_t, WorldTime> ready_at;  // by machine
    WorldTime unready_at = 0;                // of the sick machine
    std::optional<size_t> full_queue;        // bytes in the sick node's queue when it was first seen congested
    std::map<GroupId, LogIndex> last_entry;  // of its replicas at that time
    uint64_t durable_frames = 0;             // of its log
    WorldTime starvation_unknown_at = 0;
    WorldTime no_stuck_write_at = 0;
  };

  bool is_sick(uint32_t machine) const { return machine == episode_.fault->server && episode_.fault->peer == 0; }
  bool is_ready(uint32_t machine) const;
  bool can_judge(const LastingFault& fault, WorldTime trouble_until) const;
  void keep_visiting(Env& env, uint32_t machine, GroupId group);
  Result<void> visit(Env& env, uint32_t machine, const std::string& key) const;
  std::optional<std::string> unserved(uint32_t machine, WorldTime within) const;
  std::optional<std::string> judge_healthy(uint32_t machine);
  std::optional<std::string> judge_sick(uint32_t machine);
  std::optional<std::string> judge_leaders_of(const node::Server& server) const;
  bool has_stuck_write(uint32_t machine) const;
  std::optional<std::string> judge_starved(uint32_t machine);
  std::optional<std::string> judge_hung(uint32_t machine);

  World& world_;
  const KvOracle& oracle_;
  const KvNodes& nodes_;
  const KvCluster& cluster_;
  const KvDamage& damage_;
  const Faults& faults_;
  const WorldTime election_timeout_;
  const WorldTime request_timeout_;
  const bool has_late_timers_;  // by BUGGIFY
  const bool has_leases_;
  Episode episode_;  // without a fault: the oracle does not judge now
};

}  // namespace mneme::sim
