// Relates the machines of a kv run to the store's nodes.
//
// Machines are numbered from 1, and parameters of type uint32_t are machine numbers. Machines 1 to founders() found the
// cluster, and their nodes have the same numbers. The others, up to size(), are spare and off until they join. A
// machine that lost its disk may join again as a new node, at the same address or another one; the shard map then tells
// by the address which node the machine has.
#pragma once

#include <cstdint>
#include <vector>

#include "core/env/env.h"
#include "core/raft/types.h"
#include "sim/store/cluster/replicas.h"
#include "sim/store/plan/options.h"

namespace mneme::sim {

class KvNodes {
 public:
  // Both references outlive this object.
  KvNodes(const Options& options, const KvReplicas& replicas);

  uint32_t founders() const { return founders_; }
  uint32_t size() const { return static_cast<uint32_t>(places_.size()); }
  // Where the machine's node listens.
  env::Address address(uint32_t machine) const { return places_[machine - 1].address; }
  // The addresses of all other machines that are not off, from the previous one backwards. So nodes join through
  // different others, also through those without a replica of the meta group.
  std::vector<env::Address> others(uint32_t machine) const;
  // The id of the machine's present node; 0: it has none yet.
  NodeId id(uint32_t machine) const;
  // The machine that has the node's data; 0: none has it any more, or the shard map does not know the node yet.
  uint32_t machine_of(NodeId id) const;

  bool is_off(uint32_t machine) const { return places_[machine - 1].off; }
  // Notes that the spare machine is not off any more.
  void join(uint32_t machine) { places_[machine - 1].off = false; }
  // Notes that the machine's node is gone for good and that the next one there is new.
  void replace(uint32_t machine, bool same_address);
  // Gives the machine another address. Only for a founder that was not replaced, whose id does not depend on it.
  void change_port(uint32_t machine) { ++places_[machine - 1].address.port; }
  // For a node outside the simulator.
  void set_address(uint32_t machine, env::Address address) { places_[machine - 1].address = std::move(address); }
  // Whether replace() was called for the machine.
  bool is_replaced(uint32_t machine) const { return places_[machine - 1].replaced; }

  // The last view of the replica of the machine's node; null: see KvReplicas::last_seen().
  const raft::View* last_seen(uint32_t machine, GroupId group) const { return replicas_.last_seen(id(machine), group); }
  // The machine that leads the group in the highest term that the oracle has seen; 0: none.
  uint32_t leader_of(GroupId group) const;

 private:
  struct Place {
    env::Address address;
    bool off = false;
    bool replaced = false;
    NodeId before;  // the last node that the machine had before replace()
  };

  const KvReplicas& replicas_;
  uint32_t founders_;
  std::vector<Place> places_;  // by machine
};

}  // namespace mneme::sim
