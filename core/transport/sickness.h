// Finds the Symptoms of this node, and exchanges them with its neighbours.
//
//   sickness.own().disk_stalled;       // found in the last heartbeat interval
//   sickness.cut_off();                // the peers behind own().cut_links
//   liveness.symptoms_of(peer);        // from the last ping of the peer
//
// A node reaches a peer if each hears the other. Silence does not tell a cut link from a dead peer, so a node asks its
// neighbours about the peers that it does not reach:
//
//   n1 to n3: "I do not hear n2"       n3 to n1: "I reach n2"       so the link between n1 and n2 is cut
//
// A ping ends with this report. An idle, healthy node sends only the first line.
//
//   memory budget in KiB u32 (replica::Budgets)
//   flags u8 (kFlags in sickness.cc), cut links u8
//   with flag 128: both ClientLoads::Rates, u32
//   to the end, for each peer: node id u64, Reach u8
#pragma once

#include <map>
#include <vector>

#include "core/base/alarm.h"
#include "core/replica/storage.h"
#include "core/transport/connections.h"
#include "core/transport/delay_meter.h"

namespace mneme::node {

// No function suspends.
class Sickness {
 public:
  // All references outlive the Sickness.
  Sickness(Env& env, const Config& config, const Identity& identity, const MapCache& map,
           const Connections& connections, Liveness& liveness, replica::Storage& storage);
  ~Sickness() { storage_.disk.on_wait = nullptr; }
  Sickness(const Sickness&) = delete;
  Sickness& operator=(const Sickness&) = delete;

  const Symptoms& own() const { return own_; }
  // The neighbours that this node does not hear, or that do not hear this node; dead ones included. Ascending.
  const std::vector<NodeId>& unreachable() const { return unreachable_; }
  // The unreachable() nodes that another neighbour has been reaching for an election timeout. Ascending.
  const std::vector<NodeId>& cut_off() const { return cut_off_; }
  // True if the node is a neighbour, and each of the two hears the other.
  bool reaches(NodeId node) const;

  // Call once in each heartbeat interval. `late` is by how much the timer for this call was late. Returns false if it
  // was so late that the process may have been paused, so silence and pending calls prove nothing now.
  bool review(Duration late);
  // Appends the end of a ping to the node.
  void put_report(NodeId to, Writer<std::string>& writer) const;
  // Reads the rest of a ping, which may be empty.
  void take_report(NodeId from, Reader& ping);

 private:
  enum class Reach : uint8_t {
    kUnheard,    // the sender does not hear the peer
    kUnhearing,  // the peer does not hear the sender
    kReached,    // the sender reaches the peer, which the receiver does not
  };
  struct Report {
    bool hears_this_node = true;
    std::vector<NodeId> unreachable;
    std::vector<NodeId> reached;
  };

  bool hears(NodeId node) const { return liveness_.silent_for(node) < config_.election_timeout; }
  bool is_heard_by(NodeId node) const;
  void review_links();
  void log_changes();

  Env& env_;
  const Config& config_;
  const Identity& identity_;
  const MapCache& map_;
  const Connections& connections_;
  Liveness& liveness_;
  replica::Storage& storage_;
  DelayMeter disk_delays_;
  DelayMeter timer_delays_;
  Symptoms own_;
  std::vector<NodeId> unreachable_;
  std::vector<NodeId> cut_off_;
  std::map<NodeId, Instant> reached_by_others_;  // unreachable nodes, and since when a neighbour reaches them
  std::map<NodeId, Report> reports_;             // Has only the nodes whose last ping named peers.
  Alarm stall_alarm_;
  Alarm starvation_alarm_;
  Alarm link_alarm_;
};

}  // namespace mneme::node
