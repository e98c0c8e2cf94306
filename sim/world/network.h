// The simulated network: TCP connections between machines, with latencies, limited bandwidth and faults.
//
// Programs use it through env::Network. Fault plans call the methods of Network. Machines are addressed by their names.
// Stock programs also have IP addresses (ip.h) and UDP (datagrams.h).
//
// Fault model:
//   - Delivery: the bytes of a connection arrive in order, per direction, in segments that are cut anywhere. A
//     connection's latency changes every 134 ms, and some segments take longer. None overtakes an earlier one of its
//     connection, but may overtake those of other connections. Bytes written at the same instant leave as one segment.
//     A segment may arrive in pieces, its first bytes one at a time, or together with the previous one
//     (WorldOptions::split_ppm, crumble_ppm, coalesce_ppm).
//   - Bandwidth (WorldOptions::bandwidth): all connections from one machine to another share it. A segment's latency
//     begins when its last byte has left. Retransmissions do not count.
//   - Slow: for a while one direction has longer latencies and another bandwidth. Handshakes are slow, too.
//   - Blocked (a partition, one-way or both ways): segments are lost, and retransmitted as Linux does: after 0.2 s, and
//     then after pauses that double up to two minutes. The first retransmission after the block arrives, even if both
//     machines use a newer connection by then. After the user timeout the sender's end breaks and the receiver is not
//     told. That end also breaks if its bytes arrive, but the acknowledgements stay blocked for so long.
//   - Timeouts: the user timeout is 924.6 s, and an end that sends nothing notices nothing. After
//     env::Stream::limit_silence(), the end breaks when the other machine has not answered for that time, whether it
//     sends or not.
//   - Clogged: segments of one direction are delayed until the clog ends.
//   - Stalled: a block of only those connections that exist when the stall begins, as if one of several network paths
//     had failed. New connections work, so bytes in flight on old ones arrive after those of new ones.
//   - Reset: both ends break at once, and everything in flight is lost.
//   - Half-open: either a middlebox forgets the connection and drops everything, until the timeouts above. Or one end
//     breaks, and the other learns it from a reset when it sends.
//   - Process exit or kill: the operating system closes the connections in order (FIN), or with a reset if they
//     have unread bytes, and answers later bytes with a reset.
//   - Power loss: peers get no notice. Bytes to a machine without power are retransmitted, and answered with a
//     reset once it runs again.
//   - Attacker: reads everything that one machine writes to another (Network::overhear), and flips a bit of a write,
//     repeats it or omits it (Network::tamper). The attacker fixes checksums and sequence numbers, so neither end
//     notices.
//   - Connecting: refused if nobody listens. Retried after 1, 2, 4... seconds while the direction is blocked, the
//     machine has no power or the backlog is full, until WorldOptions::connect_timeout_ns.
//   - Names: for a while a machine's name does not resolve, so listening on it and connecting to it fail at once.
//   - Flow control: writers wait while WorldOptions::window_bytes are sent and not read.
// Not modelled: acknowledgements and window updates take no time, and are lost only as described above. There is no
// congestion control.
#pragma once

#include <functional>
#include <map>
#include <memory>
#include <string>
#include <string_view>
#include <vector>

#include "core/env/network.h"
#include "core/fiber/sync.h"
#include "sim/world/ip.h"
#include "sim/world/link.h"

namespace mneme::sim {

class World;
class Machine;
class Connection;
class Datagrams;
class MachineListener;
class MachineStream;
enum class CrashKind : uint8_t;

// What an attacker does with the next write on a connection.
enum class Tampering : uint8_t { kNone, kChange, kRepeat, kOmit };

class Network {
 public:
  explicit Network(World& world);
  ~Network();

  // Creates the network interface of a new process on `machine`.
  std::unique_ptr<env::Network> attach(Machine& machine);
  // Closes the listeners and connections of the machine's process. kPowerLoss: peers get no notice.
  void process_ended(Machine& machine, CrashKind kind);

  // Gives `stack` the machine's datagrams, and the connections for which it has no env::Listener, until unplug() or the
  // end of the process.
  void plug(uint32_t actor, ip::Stack& stack) { stacks_[actor] = &stack; }
  void unplug(uint32_t actor, const ip::Stack& stack);
  // As env::Network::connect(), with the addresses that the server's ip::Stack is to see.
  Result<std::unique_ptr<MachineStream>> connect(Machine& client, uint32_t server, const ip::Flow& flow);
  Datagrams& datagrams() { return *datagrams_; }
  ip::Layout layout;  // only stacks heed it; set before the first plug()

  // Faults of one direction, until a world time. Machines are given by their numbers (Machine::actor).
  void block(uint32_t from, uint32_t to, int64_t until);
  void clog(uint32_t from, uint32_t to, int64_t until);
  // Multiplies latencies by `factor` and sets the bandwidth in bytes per second; 0 keeps the usual bandwidth. Segments
  // already sent keep their arrival times. Replaces an earlier slow() of this direction.
  void slow(uint32_t from, uint32_t to, int64_t until, uint32_t factor, uint64_t bandwidth);
  // Blocks only the connections that exist now.
  void stall(uint32_t from, uint32_t to, int64_t until);
  void hide_name(uint32_t actor, int64_t until);
  // Ends all blocks, clogs, slow links, stalls and hidden names, and cancels tampering that has not struck yet.
  void heal();
  // Breaks both ends of all connections between the two machines.
  void reset(uint32_t a, uint32_t b);
  // Half-open connections, see above; both calls affect the connections that exist now, and heal() does not repair
  // them. swallow() drops everything that either end sends.
  void swallow(uint32_t a, uint32_t b);
  // reset_end() breaks the end at machine `at` and does not tell the one at `other`.
  void reset_end(uint32_t at, uint32_t other);
  // Breaks all half-open connections, as TCP's keep-alive does after some minutes.
  void reset_half_open();
  // Whether a connection still drops its data, or has a segment that takes more than 200 ms.
  bool is_impaired() const;
  // Tampers with the next write in one direction, on each connection that exists now. `choice` selects the bit that
  // kChange flips.
  void tamper(uint32_t from, uint32_t to, Tampering how, uint64_t choice);
  // Called with everything that a machine writes to another. Must only observe.
  std::function<void(uint64_t connection, uint32_t from, uint32_t to, ByteView data)> overhear;
  // Called when process `reader` has read bytes that machine `writer` sent. Must only observe.
  std::function<void(uint32_t reader, uint32_t writer)> after_read;

  // The machine that accepted the connection to which this stream (env::Stream::id) belongs. 0: there is no
  // such connection any more.
  uint32_t server_of(uint64_t stream);

  // Bytes on their way to a machine that arrive together, or the end of a connection.
  struct InFlight {
    uint32_t from;
    uint32_t to;
    uint64_t connection;
    std::string_view kind;  // "data", "FIN" or "reset"
    size_t bytes;
    int64_t sent_at;     // world time at which the first byte was sent
    int64_t arrives_at;  // world time, unless a fault delays it
  };
  // Everything in flight, by connection. Handshakes are not included.
  std::vector<InFlight> in_flight() const;

  size_t connection_count() const { return connections_.size(); }
  // Connection ends on the machine that are not closed, those in a listener's backlog included. For leak checks.
  size_t open_streams(uint32_t actor) const;
  size_t open_listeners(uint32_t actor) const;
  // Streams and listeners that the machine's process has open. Connections in a backlog do not count.
  size_t descriptors(uint32_t actor) const;

 private:
  friend class Connection;
  friend class Datagrams;
  friend class MachineNetwork;
  friend class MachineListener;
  friend struct Connecting;
  Link& link(uint32_t from, uint32_t to);
  int64_t draw_latency(const Link& on, uint64_t cause);
  ip::Stack* stack_of(uint32_t actor) const;  // nullptr: none
  bool resolves(uint32_t actor) const;
  MachineListener* listener_at(uint32_t actor, uint16_t port);
  Connection& connect_now(uint32_t from, uint32_t to);
  std::vector<Connection*> between(uint32_t a, uint32_t b);
  Connection* find(uint64_t connection);  // nullptr: both ends are closed
  void forget(Connection& connection);

  World& world_;
  std::map<std::pair<uint32_t, uint32_t>, Link> links_;          // by (from, to); connections keep references to them
  std::map<uint64_t, std::unique_ptr<Connection>> connections_;  // by Connection::id
  std::map<std::pair<uint32_t, uint16_t>, MachineListener*> listeners_;  // by (machine, port)
  std::map<uint32_t, int64_t> hidden_until_;                             // by machine
  uint64_t connections_made_ = 0;
  std::vector<uint16_t> next_port_;        // by machine: for listen() on port 0
  std::map<uint32_t, ip::Stack*> stacks_;  // by machine
  std::unique_ptr<Datagrams> datagrams_;
};

}  // namespace mneme::sim
