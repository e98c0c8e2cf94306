#include "sim/world/datagrams.h"

#include "sim/world/machine.h"
#include "sim/world/network.h"
#include "sim/world/world.h"

namespace mneme::sim {

namespace {
constexpr size_t kMaxPacketsOnLink = 1000;
constexpr WorldTime kMaxHeldBack = 50 * kMillisecond;

enum PacketDecision : uint8_t { kPacketLost, kPacketDuplicated, kPacketReordered, kPacketDelay };
}  // namespace

void Datagrams::send(uint32_t from, uint32_t to, const ip::Flow& flow, ByteView data) {
  world_.trace().fold_bytes(EventKind::kOutput, from, data);
  launch(from, to, {flow, Bytes(data.begin(), data.end())});
}

void Datagrams::launch(uint32_t from, uint32_t to, Packet packet) {
  Network& network = world_.network();
  Direction& direction = directions_.try_emplace({from, to}, *this, from, to, network.link(from, to)).first->second;
  const uint64_t nth = direction.sent.next(world_.now());
  auto strikes = [&](uint32_t ppm, PacketDecision what) {
    return world_.chance(ppm, Choice::kDatagram, direction.task(), nth, what);
  };
  if (direction.packets.size() >= kMaxPacketsOnLink)
    return note(direction, packet, "is lost, because the link is full");
  if (strikes(faults_.loss_ppm, kPacketLost)) return note(direction, packet, "is lost");

  const WorldTime left = direction.link.transmit(world_.now(), packet.data.size(), world_.options().bandwidth);
  direction.last_in_order =
      std::max(direction.last_in_order, next_instant(left + network.draw_latency(direction.link, direction.task())));
  const uint64_t delay =
      Fate::scale(world_.choose(Choice::kDatagram, direction.task(), nth, kPacketDelay), kMaxHeldBack);
  const WorldTime late = next_instant(direction.last_in_order + static_cast<WorldTime>(delay));
  if (strikes(faults_.duplication_ppm, kPacketDuplicated)) {
    note(direction, packet, "is duplicated");
    direction.packets.emplace(late, packet);
  }
  const bool is_held_back = strikes(faults_.reordering_ppm, kPacketReordered);
  if (is_held_back) note(direction, packet, "is held back");
  direction.packets.emplace(is_held_back ? late : direction.last_in_order, std::move(packet));
  world_.events().schedule(direction, std::max(world_.now(), direction.packets.begin()->first));
}

void Datagrams::arrive(Direction& direction) {
  const WorldTime now = world_.now();
  if (now < direction.link.clogged_until) return world_.events().schedule(direction, direction.link.clogged_until);
  const Packet packet = std::move(direction.packets.extract(direction.packets.begin()).mapped());
  if (!direction.packets.empty()) world_.events().schedule(direction, std::max(now, direction.packets.begin()->first));
  if (now < direction.link.blocked_until || !world_.machine(direction.to).powered())
    return note(direction, packet, "is lost");

  note(direction, packet, "arrives");
  ip::Stack* stack = world_.network().stack_of(direction.to);
  if (packet.is_bounce) {
    if (stack) stack->bounce(packet.flow);
    return;
  }
  const bool is_delivered = stack && stack->deliver(packet.flow, packet.data);
  const bool is_unicast = packet.flow.to.address.machine() == direction.to;
  if (!is_delivered && is_unicast) launch(direction.to, direction.from, {packet.flow, {}, true});
}

void Datagrams::note(const Direction& direction, const Packet& packet, std::string_view what) {
  if (!world_.trace().recording()) return;
  const std::string name =
      packet.is_bounce ? "\"port unreachable\"" : fmt::format("a datagram of {} bytes", packet.data.size());
  world_.trace().detail(direction.to, "net", "{} -> {} UDP port {}: {} {}", world_.machine(direction.from).name(),
                        world_.machine(direction.to).name(), packet.flow.to.port, name, what);
}

}  // namespace mneme::sim
