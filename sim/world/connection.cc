#include "sim/world/connection.h"

#include <fmt/format.h>

#include <algorithm>
#include <cstring>

#include "sim/world/memory_ledger.h"
#include "sim/world/network.h"

namespace mneme::sim {

namespace {
constexpr size_t kSegmentBytes = 64 * 1024;  // largest segment
constexpr uint32_t kMostSingles = 64;        // most bytes of a segment that arrive one at a time
constexpr size_t kKeptBytes = 4096;          // most buffer capacity that an empty pipe keeps
constexpr WorldTime kLateSegment = 200 * kMillisecond;
// Linux's TCP_RTO_MIN and TCP_RTO_MAX, and the time that follows from tcp_retries2 = 15 (tcp(7)).
constexpr WorldTime kLeastBackoff = 200 * kMillisecond;
constexpr WorldTime kMaxBackoff = 120'000 * kMillisecond;
constexpr WorldTime kGiveUpAfter = 924'600 * kMillisecond;
}  // namespace

// --- Connection

Connection::Connection(Network& network, World& world, uint64_t id, uint64_t cause, uint32_t client, uint32_t server,
                       Link& there, Link& back)
    : network_(network),
      world_(world),
      id_(id),
      cause_(cause),
      sides_{Side{client}, Side{server}},
      pipes_{Pipe(*this, 0, client, server, there), Pipe(*this, 1, server, client, back)} {}

size_t Connection::window(int from) const {
  size_t used = pipes_[from].bytes.size() - pipes_[from].begin;
  size_t limit = world_.options().window_bytes + sides_[from].send_buffer;
  return used < limit ? limit - used : 0;
}

void Connection::wake(int side) {
  if (sides_[side].stream) sides_[side].stream->wake();
}

void Connection::schedule(Pipe& pipe) {
  if (!pipe.segments.empty()) world_.events().schedule(pipe, std::max(pipe.segments.front().at, world_.now()));
}

void Connection::add_in_flight(std::vector<Network::InFlight>& all) const {
  static constexpr std::string_view kKinds[] = {"data", "FIN", "reset"};  // by Segment::Kind
  for (int from : {0, 1}) {
    WorldTime arrives_at = -1;
    for (const Segment& segment : pipes_[from].segments) {
      const bool together = segment.at <= arrives_at && segment.kind == Segment::Kind::kData;
      arrives_at = std::max(arrives_at, segment.at);  // none overtakes another
      if (together)
        all.back().bytes += segment.bytes;
      else
        all.push_back({sides_[from].actor, sides_[1 - from].actor, id_, kKinds[static_cast<size_t>(segment.kind)],
                       segment.bytes, segment.sent_at, arrives_at});
    }
  }
}

void Connection::clear(Pipe& pipe) {
  if (window(pipe.from) == 0) wake(pipe.from);
  pipe.segments.clear();
  pipe.names.forget_in_flight();
  pipe.backoff = 0;
  pipe.bytes.resize(pipe.begin + pipe.arrived);
  world_.events().cancel(pipe);
  world_.events().cancel(pipe.unanswered);
}

void Connection::note(int from, std::string_view what, size_t bytes) {
  const uint32_t actor = sides_[1 - from].actor;
  world_.trace().detail(actor, "net", "{} -> {} connection {}: {}{}", world_.machine(sides_[from].actor).name(),
                        world_.machine(actor).name(), id_, what, pipes_[from].names.of_first(bytes));
}

// As arrive() and deliver(), but never destroys this object.
void Connection::pass_at_once(int from, const Segment& segment) {
  Pipe& pipe = pipes_[from];
  Side& receiver = sides_[1 - from];
  if (segment.kind == Segment::Kind::kReset) {
    note(from, "reset");
    return break_side(1 - from);
  }
  if (receiver.gone || receiver.reset) {
    note(from, "the receiver does not know the connection");
    clear(pipe);
    return break_side(from);
  }
  if (segment.kind == Segment::Kind::kFin) {
    receiver.ended = true;
    note(from, "end of stream");
  } else {
    pipe.arrived += segment.bytes;
    if (world_.trace().recording()) {
      note(from, fmt::format("{} bytes, sent 0 us ago", segment.bytes), segment.bytes);
      pipe.names.arrived(segment.bytes);
    }
  }
  wake(1 - from);
}

void Connection::push(int from, Segment segment) {
  if (is_loopback_) return pass_at_once(from, segment);
  Pipe& pipe = pipes_[from];
  const WorldOptions& options = world_.options();
  const uint64_t nth = pipe.sent.next(world_.now());
  segment.latency = network_.draw_latency(pipe.link, cause(from));
  segment.sent_at = world_.now();
  segment.at = next_instant(pipe.link.transmit(world_.now(), segment.bytes, options.bandwidth) + segment.latency);
  if (world_.chance(options.crumble_ppm, Choice::kSegmentCrumble, cause(from), nth))
    segment.singles = 1 + static_cast<uint32_t>(
                              Fate::scale(world_.choose(Choice::kSegmentCrumble, cause(from), nth, 1), kMostSingles));
  if (!pipe.segments.empty()) {
    Segment& last = pipe.segments.back();
    segment.at = std::max(segment.at, last.at);
    const bool fits = segment.kind == Segment::Kind::kData && last.kind == Segment::Kind::kData &&
                      last.bytes + segment.bytes <= kSegmentBytes;
    if (fits && world_.chance(options.coalesce_ppm, Choice::kSegmentCoalesce, cause(from), nth)) {
      last.bytes += segment.bytes;
      last.at = segment.at;
      if (pipe.segments.size() == 1) schedule(pipe);
      return;
    }
  }
  pipe.segments.push_back(segment);
  if (pipe.segments.size() == 1) schedule(pipe);
}

void Connection::send(int from, ByteView data) {
  const NotCounted not_counted;
  if (network_.overhear) network_.overhear(id_, sides_[from].actor, sides_[1 - from].actor, data);
  Pipe& pipe = pipes_[from];
  switch (std::exchange(pipe.tampering, Tampering::kNone)) {
    case Tampering::kNone: return put(from, data);
    case Tampering::kOmit: note(from, "left out by an attacker"); return pipe.names.forget_announced();
    case Tampering::kRepeat:
      note(from, "repeated by an attacker");
      put(from, data);
      return put(from, data);
    case Tampering::kChange: {
      note(from, "changed by an attacker");
      Bytes changed(data.begin(), data.end());
      const uint64_t bit = Fate::scale(pipe.tampered_bit, 8 * changed.size());
      changed[bit / 8] ^= static_cast<uint8_t>(1u << bit % 8);
      return put(from, changed);
    }
  }
}

void Connection::put(int from, ByteView data) {
  Pipe& pipe = pipes_[from];
  pipe.names.sent(pipe.bytes.size() - pipe.begin - pipe.arrived, data.size());
  pipe.bytes.insert(pipe.bytes.end(), data.begin(), data.end());
  // Bytes written at the same instant leave in one segment.
  if (!pipe.segments.empty()) {
    Segment& last = pipe.segments.back();
    if (last.sent_at == world_.now() && last.kind == Segment::Kind::kData &&
        last.bytes + data.size() <= kSegmentBytes) {
      last.bytes += data.size();
      const WorldTime left = pipe.link.transmit(world_.now(), data.size(), world_.options().bandwidth);
      if (left + last.latency <= last.at) return;
      last.at = next_instant(left + last.latency);
      if (pipe.segments.size() == 1) schedule(pipe);
      return;
    }
  }
  push(from, Segment{.bytes = data.size()});
}

size_t Connection::receive(int side, std::span<uint8_t> into) {
  Pipe& pipe = pipes_[1 - side];
  const size_t count = std::min(pipe.arrived, into.size());
  std::memcpy(into.data(), pipe.bytes.data() + pipe.begin, count);
  pipe.take(count);
  return count;
}

// Drops the first `count` bytes that have arrived.
void Connection::Pipe::take(size_t count) {
  arrived -= count;
  begin += count;
  if (begin == bytes.size()) {
    reuse(bytes, kKeptBytes);
    begin = 0;
    return;
  }
  if (begin < bytes.size() - begin) return;  // moving the rest would cost more than it frees
  bytes.erase(bytes.begin(), bytes.begin() + static_cast<std::ptrdiff_t>(begin));
  begin = 0;
}

void Connection::arrive(int from) {
  Pipe& pipe = pipes_[from];
  Side& sender = sides_[from];
  Side& receiver = sides_[1 - from];
  const WorldTime now = world_.now();

  if (pipe.backoff != 0 && now >= pipe.lost_since + user_timeout(from)) return give_up(from);
  if (swallowed_ || now < closed_until(from) || !world_.machine(receiver.actor).powered()) return retransmit(from);
  pipe.backoff = 0;
  Segment& segment = pipe.segments.front();
  if (now < pipe.link.clogged_until) {
    segment.at = pipe.link.clogged_until;
    schedule(pipe);
    return;
  }
  if (segment.kind == Segment::Kind::kReset) {
    note(from, "reset");
    clear(pipe);
    break_side(1 - from);
    return forget_if_finished();
  }
  if (receiver.gone || receiver.reset) {
    // The receiving operating system does not know the connection, and answers with one reset.
    const bool tell = !sender.gone;
    note(from, "the receiver does not know the connection");
    clear(pipe);
    if (tell) push(1 - from, Segment{.kind = Segment::Kind::kReset});
    return forget_if_finished();
  }
  deliver(from);
}

WorldTime Connection::user_timeout(int from) const {
  return sides_[from].user_timeout != 0 ? sides_[from].user_timeout : kGiveUpAfter;
}

// The first segment is lost: schedules its retransmission, or the end of the user timeout if that comes first.
void Connection::retransmit(int from) {
  Pipe& pipe = pipes_[from];
  Segment& segment = pipe.segments.front();
  if (pipe.backoff == 0) {
    pipe.lost_since = world_.now();
    pipe.backoff = kLeastBackoff + 2 * segment.latency;
  } else {
    pipe.backoff = std::min(2 * pipe.backoff, kMaxBackoff);
  }
  note(from, swallowed_ ? "silently dropped" : "lost, to be sent again", segment.bytes);
  segment.at = std::min(next_instant(world_.now() + pipe.backoff), pipe.lost_since + user_timeout(from));
  schedule(pipe);
}

void Connection::give_up(int from) {
  note(from, "not delivered within the user timeout, so the sender's end breaks");
  may_fall_silent();
  clear(pipes_[from]);
  sides_[from].timed_out = true;
  break_side(from);
  forget_if_finished();
}

void Connection::time_out(int from) {
  if (world_.now() < closed_until(1 - from)) give_up(from);
}

// Whether a keep-alive probe of this end gets no answer, or a reset.
bool Connection::is_silent_for(int side) const {
  const Side& other = sides_[1 - side];
  return swallowed_ || world_.now() < std::max(closed_until(0), closed_until(1)) || other.reset || other.gone ||
         !world_.machine(other.actor).powered();
}

void Connection::begin_probes(int side) {
  if (sides_[side].keep_alive != 0 && !sides_[side].gone)
    world_.events().schedule(pipes_[side].keep_alive, world_.now() + sides_[side].keep_alive);
}

void Connection::may_fall_silent() {
  for (int side : {0, 1})
    if (!is_silent_for(side) || !pipes_[side].keep_alive.scheduled()) begin_probes(side);
}

void Connection::set_timeouts(int side, WorldTime user_timeout, WorldTime keep_alive) {
  sides_[side].user_timeout = user_timeout;
  sides_[side].keep_alive = keep_alive;
  world_.events().cancel(pipes_[side].keep_alive);
  if (is_silent_for(side)) begin_probes(side);
}

void Connection::end_probes(int side) {
  const Side& own = sides_[side];
  if (own.gone || own.reset || !is_silent_for(side)) return;
  if (own.user_timeout == 0 && !pipes_[side].segments.empty()) return;  // no probes while bytes are unacknowledged
  // An end that was closed in order answers probes until the other end closes, too.
  const bool is_cut = swallowed_ || world_.now() < std::max(closed_until(0), closed_until(1));
  const bool is_answered = !is_cut && world_.machine(sides_[1 - side].actor).powered();
  if (own.ended && is_answered) return;
  sides_[side].timed_out = !is_answered;
  note(1 - side, "keep-alive probes find no connection, so the receiver's end breaks");
  clear(pipes_[side]);
  break_side(side);
}

// Hands the first segment, or a part of it, to the receiver.
void Connection::deliver(int from) {
  Pipe& pipe = pipes_[from];
  Side& receiver = sides_[1 - from];
  Segment& segment = pipe.segments.front();
  const WorldTime now = world_.now();
  // A kernel receives while the process is blocked, so the pauses between the parts of a segment pass meanwhile.
  WorldTime arrived_at = std::min(segment.at, now);
  if (segment.kind == Segment::Kind::kFin) {
    receiver.ended = true;
    note(from, "end of stream");
    pipe.segments.erase(pipe.segments.begin());
  } else {
    const WorldTime answer = closed_until(1 - from);
    if (now < answer && answer > segment.sent_at + user_timeout(from) && !pipe.unanswered.scheduled())
      world_.events().schedule(pipe.unanswered, std::max(now, segment.sent_at + user_timeout(from)));
    size_t count = segment.bytes;
    WorldTime rest_after = 0;
    if (count > 1 && segment.singles > 0) {
      --segment.singles;
      count = 1;
      rest_after = world_.options().latency_base_ns / kMostSingles;
    } else if (const uint64_t nth = pipe.delivered.next(now);
               count > 1 && world_.chance(world_.options().split_ppm, Choice::kSegmentSplit, cause(from), nth)) {
      count = 1 + Fate::scale(world_.choose(Choice::kSegmentSplitAt, cause(from), nth), count - 1);
      rest_after = world_.options().latency_base_ns / 4;
    }
    pipe.arrived += count;
    if (world_.trace().recording()) {
      note(from, fmt::format("{} bytes, sent {} us ago", count, (now - segment.sent_at) / 1000), count);
      pipe.names.arrived(count);
    }
    if (count < segment.bytes) {
      segment.bytes -= count;
      arrived_at += rest_after;
      segment.at = arrived_at;
    } else {
      pipe.segments.erase(pipe.segments.begin());
    }
  }
  if (!pipe.segments.empty()) pipe.segments.front().at = std::max(pipe.segments.front().at, arrived_at);
  schedule(pipe);
  wake(1 - from);
}

void Connection::stall(int from, WorldTime until) {
  may_fall_silent();
  pipes_[from].stalled_until = std::max(pipes_[from].stalled_until, until);
}

bool Connection::is_impaired() const {
  auto is_open = [](const Side& side) { return !side.gone && !side.reset; };
  auto is_late = [](const Pipe& pipe) {
    return !pipe.segments.empty() && pipe.segments.front().at - pipe.segments.front().sent_at > kLateSegment;
  };
  return (swallowed_ && is_open(sides_[0])) || std::ranges::any_of(pipes_, is_late);
}

bool Connection::is_half_open() const {
  auto is_unaware = [this](int side) {
    return (sides_[1 - side].gone || sides_[1 - side].reset) && !sides_[side].ended;
  };
  return swallowed_ || is_unaware(0) || is_unaware(1);
}

void Connection::break_side(int side) {
  sides_[side].reset = true;
  wake(side);
}

void Connection::reset_both() {
  for (int side : {0, 1}) {
    clear(pipes_[side]);
    break_side(side);
  }
  forget_if_finished();
}

void Connection::leave(int side, bool silently) {
  Side& own = sides_[side];
  if (own.gone) return;
  if (silently) may_fall_silent();
  world_.events().cancel(pipes_[side].keep_alive);
  own.gone = true;
  own.stream = nullptr;
  if (window(1 - side) == 0) wake(1 - side);  // TCP probes a closed window, so a waiting writer learns of the end
  pipes_[1 - side].take(pipes_[1 - side].arrived);
  // An end that was reset sends no FIN.
  if (!silently && !own.reset) end_output(side);
  forget_if_finished();
}

void Connection::abort(int side) {
  if (!sides_[side].gone && !sides_[side].reset) push(side, Segment{.kind = Segment::Kind::kReset});
  leave(side, true);
}

void Connection::forget_if_finished() {
  if (sides_[0].gone && sides_[1].gone && pipes_[0].segments.empty() && pipes_[1].segments.empty())
    network_.forget(*this);
}

// --- MachineStream

MachineStream::MachineStream(Machine::Process& process, Connection& connection, int side, env::Address peer)
    : process_(process),
      connection_(&connection),
      side_(side),
      id_(connection.id() * 2 + static_cast<uint64_t>(side)),
      peer_(std::move(peer)),
      readable_(process.machine.world().scheduler()),
      writable_(process.machine.world().scheduler()) {
  connection.side(side).stream = this;
}

Result<size_t> MachineStream::read(std::span<uint8_t> into) {
  CHECK(!into.empty());
  TRY(process_.alive());
  process_.machine.world().scheduler().throw_if_cancelled();
  for (;;) {
    if (!connection_) return closed();
    Connection::Side& side = connection_->side(side_);
    if (side.reset) return broken();
    if (connection_->unread(side_) > 0) {
      const size_t count = connection_->receive(side_, into);
      announce_read();
      return count;
    }
    if (side.ended) return size_t{0};
    readable_.wait();
  }
}

void MachineStream::consume(size_t count) {
  connection_->skip(side_, count);
  announce_read();
}

void MachineStream::announce_read() {
  if (MachineStream* other = connection_->side(1 - side_).stream) {
    other->writable_.notify_all();
    if (other->changed_) other->changed_();
  }
  if (const auto& after_read = process_.machine.world().network().after_read)
    after_read(process_.machine.actor(), connection_->side(1 - side_).actor);
}

Result<void> MachineStream::write(ByteView data) {
  World& world = process_.machine.world();
  TRY(process_.alive());
  world.scheduler().throw_if_cancelled();
  for (;;) {
    data = data.subspan(TRY(write_some(data)));
    if (data.empty()) return {};
    writable_.wait();
  }
}

Result<size_t> MachineStream::write_some(ByteView data) {
  World& world = process_.machine.world();
  TRY(process_.alive());
  size_t accepted = 0;
  while (accepted < data.size()) {
    if (!connection_) return closed();
    if (connection_->side(side_).reset) return broken();
    const size_t room = std::min(connection_->window(side_), kSegmentBytes);
    if (room == 0) break;
    const ByteView segment = data.subspan(accepted, std::min(room, data.size() - accepted));
    world.trace().fold_bytes(EventKind::kOutput, process_.machine.actor(), segment);
    world.trace().step({.what = "send", .bytes = segment.size()});
    connection_->send(side_, segment);
    accepted += segment.size();
  }
  return accepted;
}

void MachineStream::close() {
  if (Connection* connection = std::exchange(connection_, nullptr)) {
    connection->side(side_).stream = nullptr;
    connection->leave(side_, false);
  }
  wake();
}

void MachineStream::abort() {
  if (Connection* connection = std::exchange(connection_, nullptr)) connection->abort(side_);
}

void MachineStream::wake() {
  if (changed_) changed_();
  readable_.notify_all();
  writable_.notify_all();
}

std::unexpected<Error> MachineStream::broken() const {
  return fail(ErrorCode::kClosed, fmt::format("connection with {} reset", env::to_string(peer_)));
}

}  // namespace mneme::sim
