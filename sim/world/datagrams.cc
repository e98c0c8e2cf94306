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
  Lane& lane = lanes_.try_emplace({from, to}, *this, from, to, network.link(from, to)).first->second;
  const uint64_t nth = lane.sent.next(world_.now());
  auto strikes = [&](uint32_t ppm, PacketDecision what) {
    return world_.chance(ppm, Choice::kDatagram, lane.task(), nth, what);
  };
  if (lane.packets.size() >= kMaxPacketsOnLink) return note(lane, packet, "is lost, because the link is full");
  if (strikes(faults_.loss_ppm, kPacketLost)) return note(lane, packet, "is lost");

  const WorldTime left = lane.link.transmit(world_.now(), packet.data.size(), world_.options().bandwidth);
  lane.last_in_order = std::max(lane.last_in_order, next_instant(left + network.draw_latency(lane.link, lane.task())));
  const uint64_t delay = Fate::scale(world_.choose(Choice::kDatagram, lane.task(), nth, kPacketDelay), kMaxHeldBack);
  const WorldTime late = next_instant(lane.last_in_order + static_cast<WorldTime>(delay));
  if (strikes(faults_.duplication_ppm, kPacketDuplicated)) {
    note(lane, packet, "is duplicated");
    lane.packets.emplace(late, packet);
  }
  const bool is_held_back = strikes(faults_.reordering_ppm, kPacketReordered);
  if (is_held_back) note(lane, packet, "is held back");
  lane.packets.emplace(is_held_back ? late : lane.last_in_order, std::move(packet));
  world_.events().schedule(lane, std::max(world_.now(), lane.packets.begin()->first));
}

void Datagrams::arrive(Lane& lane) {
  const WorldTime now = world_.now();
  if (now < lane.link.clogged_until) return world_.events().schedule(lane, lane.link.clogged_until);
  const Packet packet = std::move(lane.packets.extract(lane.packets.begin()).mapped());
  if (!lane.packets.empty()) world_.events().schedule(lane, std::max(now, lane.packets.begin()->first));
  if (now < lane.link.blocked_until || !world_.machine(lane.to).powered()) return note(lane, packet, "is lost");

  note(lane, packet, "arrives");
  ip::Stack* stack = world_.network().stack_of(lane.to);
  if (packet.is_bounce) {
    if (stack) stack->bounce(packet.flow);
    return;
  }
  const bool is_delivered = stack && stack->deliver(packet.flow, packet.data);
  const bool is_unicast = packet.flow.to.address.machine() == lane.to;
  if (!is_delivered && is_unicast) launch(lane.to, lane.from, {packet.flow, {}, true});
}

void Datagrams::note(const Lane& lane, const Packet& packet, std::string_view what) {
  if (!world_.trace().recording()) return;
  const std::string name =
      packet.is_bounce ? "\"port unreachable\"" : fmt::format("a datagram of {} bytes", packet.data.size());
  world_.trace().detail(lane.to, "net", "{} -> {} UDP port {}: {} {}", world_.machine(lane.from).name(),
                        world_.machine(lane.to).name(), packet.flow.to.port, name, what);
}

}  // namespace mneme::sim
