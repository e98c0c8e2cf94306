// Relates the machines of a kv run to the store's nodes.
//
// Machines are numbered from 1, and parameters of type uint32_t are machine numbers. Machines 1 to founders() found the
// cluster, and their nodes have the same numbers. The others, up to size(), are spare and off until they join. A
// machine that lost its disk may join again as a new node, at the same address or another one; the shard map then tells
// by the address which node the machine has.
#pragma once

#include "sim/store/cluster/replicas.h"

namespace mneme::sim {

class KvNodes {
 public:
  // Both references outlive this object.
  KvNodes(const Options& options, const KvReplicas& replicas)
      : replicas_(replicas),
        founders_(static_cast<uint32_t>(options[KvOption::nodes])),
        may_refuse_writes_(sim::may_refuse_writes(options)),
        may_evict_(options[KvOption::max_data] != 0) {
    const uint32_t size = founders_ + static_cast<uint32_t>(options["joins"]);
    for (uint32_t n = 1; n <= size; ++n)
      places_.push_back({.address = {fmt::format("n{}", n), kPort}, .off = n > founders_});
  }

  uint32_t founders() const { return founders_; }
  uint32_t size() const { return static_cast<uint32_t>(places_.size()); }
  bool may_refuse_writes() const { return may_refuse_writes_; }  // see plan/options.h
  bool may_evict() const { return may_evict_; }
  const std::vector<EvictedKey>& evicted_keys() const { return replicas_.logs().evicted; }
  // Where the machine's node listens.
  env::Address address(uint32_t machine) const { return places_[machine - 1].address; }

  // The addresses of all other machines that are not off, from the previous one backwards. So nodes join through
  // different others, also through those without a replica of the meta group.
  std::vector<env::Address> others(uint32_t n) const {
    std::vector<env::Address> addresses;
    for (uint32_t back = 1; back < size(); ++back)
      if (const uint32_t m = (n - 1 + size() - back) % size() + 1; !is_off(m)) addresses.push_back(address(m));
    return addresses;
  }

  // The id of the machine's present node; 0: it has none yet.
  NodeId id(uint32_t n) const {
    if (n <= founders_ && !is_replaced(n)) return NodeId(n);
    const std::string address = env::to_string(this->address(n));
    NodeId id;
    for (const auto& [known, node] : replicas_.shape().map().nodes())
      if (node.peer_address == address && known > places_[n - 1].before) id = known;
    return id;
  }

  // The machine that has the node's data; 0: none has it any more, or the shard map does not know the node yet.
  uint32_t machine_of(NodeId id) const {
    for (uint32_t n = 1; n <= size(); ++n)
      if (this->id(n) == id) return n;
    return 0;
  }

  bool is_off(uint32_t machine) const { return places_[machine - 1].off; }
  // Notes that the spare machine is not off any more.
  void join(uint32_t machine) { places_[machine - 1].off = false; }

  // Notes that the machine's node is gone for good and that the next one there is new.
  void replace(uint32_t n, bool same_address) {
    Place& place = places_[n - 1];
    place.before = std::max(place.before, id(n));
    place.replaced = true;
    if (!same_address) ++place.address.port;
  }

  // Gives the machine another address. Only for a founder that was not replaced, whose id does not depend on it.
  void change_port(uint32_t machine) { ++places_[machine - 1].address.port; }
  // For a node outside the simulator.
  void set_address(uint32_t machine, env::Address address) { places_[machine - 1].address = std::move(address); }
  // Whether replace() was called for the machine.
  bool is_replaced(uint32_t machine) const { return places_[machine - 1].replaced; }

  // The last view of the replica of the machine's node; null: see KvReplicas::last_seen().
  const raft::View* last_seen(uint32_t machine, GroupId group) const { return replicas_.last_seen(id(machine), group); }

  // The machine that leads the group in the highest term that the oracle has seen; 0: none.
  uint32_t leader_of(GroupId group) const {
    uint32_t leader = 0;
    Term term;
    for (uint32_t n = 1; n <= size(); ++n) {
      const raft::View* seen = last_seen(n, group);
      if (!seen || seen->role != raft::Role::kLeader || seen->term < term) continue;
      leader = n;
      term = seen->term;
    }
    return leader;
  }

 private:
  static constexpr uint16_t kPort = 6399;

  struct Place {
    env::Address address;
    bool off = false;
    bool replaced = false;
    NodeId before;  // the last node that the machine had before replace()
  };

  const KvReplicas& replicas_;
  uint32_t founders_;
  bool may_refuse_writes_;
  bool may_evict_;
  std::vector<Place> places_;  // by machine
};

// A key of these slots, which is `prefix` and a number. Empty: there are too few slots.
inline std::string key_in(const shard::SlotSet& slots, std::string_view prefix, int tries = 10'000) {
  for (int number = 0; number < tries; ++number)
    if (std::string key = fmt::format("{}{}", prefix, number); slots.contains(slot_of(key))) return key;
  return {};
}

}  // namespace mneme::sim
