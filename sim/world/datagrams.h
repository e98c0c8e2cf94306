// UDP between machines. Datagrams share the links of TCP (network.h), and reach the ip::Stack of their machine.
//
// Fault model:
//   - A datagram arrives whole or not at all, after the latency of a segment.
//   - Some are lost, some arrive twice, and some are held back for up to 50 ms, so that later ones overtake them
//     (DatagramFaults). All others keep their order.
//   - A blocked link or a machine without power loses them. A clogged or slow link delays them.
//   - A link holds 1,000 datagrams, as the queue of an interface does, and loses further ones.
//   - A machine that has no socket for a datagram answers with "port unreachable", which suffers the same faults.
// Not modelled: fragments, so a large datagram is lost no more often than a small one.
#pragma once

#include <map>

#include "sim/world/ip.h"
#include "sim/world/link.h"

namespace mneme::sim {

class World;

// In parts per million of all datagrams.
struct DatagramFaults {
  uint32_t loss_ppm = 0;
  uint32_t duplication_ppm = 0;
  uint32_t reordering_ppm = 0;
};

class Datagrams {
 public:
  explicit Datagrams(World& world) : world_(world) {}

  void set_faults(const DatagramFaults& faults) { faults_ = faults; }
  // `from` and `to` are numbers of machines. Does not suspend.
  void send(uint32_t from, uint32_t to, const ip::Flow& flow, ByteView data);

 private:
  struct Packet {
    ip::Flow flow;
    Bytes data;
    bool is_bounce = false;  // "port unreachable", about a datagram of this flow
  };
  // One direction between two machines. The event is the arrival of the first packet.
  struct Direction : Event {
    Direction(Datagrams& its_owner, uint32_t sender, uint32_t receiver, Link& its_link)
        : Event(EventKind::kDelivery, receiver), owner(its_owner), from(sender), to(receiver), link(its_link) {}
    void happen() override { owner.arrive(*this); }
    uint64_t task() const override { return mix(uint64_t{from} << 16 | to); }

    Datagrams& owner;
    const uint32_t from;
    const uint32_t to;
    Link& link;
    std::multimap<WorldTime, Packet> packets;  // Keyed by the time of arrival.
    WorldTime last_in_order = 0;               // the arrival of the last packet that was not held back
    TimedCount sent;
  };

  void launch(uint32_t from, uint32_t to, Packet packet);
  void arrive(Direction& direction);
  void note(const Direction& direction, const Packet& packet, std::string_view what);

  World& world_;
  DatagramFaults faults_;
  std::map<std::pair<uint32_t, uint32_t>, Direction> directions_;  // Keyed by (from, to).
};

}  // namespace mneme::sim
