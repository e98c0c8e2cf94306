// The TCP sockets of a guest. Bytes stay in the simulated connection (sim/world/connection.h) until the guest reads.
// Within a machine, handshakes and bytes take no time, as on the loopback of Linux.
//
//   kClosed --listen()--> kListening
//   kClosed --connect()--> kConnecting --> kOpen --a FIN each way, a reset or a timeout--> kClosed
//
// kOpen covers ESTABLISHED, FIN-WAIT and CLOSE-WAIT of RFC 9293. A connection outlives close() by up to a minute as an
// orphan, and the end that has sent the first FIN leaves an orphan that holds the port (TIME-WAIT).
#pragma once

#include <list>

#include "sim/guest/network/ip_socket.h"
#include "sim/world/connection.h"

namespace mneme::sim::guest {

class TcpSocket;

// The state that the TCP sockets of one machine share. Outlives them.
class Tcp {
 public:
  // Handshakes run in fibers of `scope`. `has_new_events` asks the owner to call catch_up() and then Readiness::look().
  Tcp(Machine& machine, fiber::Scope& scope, std::function<void()> has_new_events)
      : machine_(machine), scope_(scope), has_new_events_(std::move(has_new_events)) {}

  // Lets the sockets react to what has arrived for them, and drops old orphans.
  void catch_up();
  TcpSocket* listener_for(const ip::Flow& flow) const;  // Returns null if there is none.
  size_t listeners() const;                             // Counts the listeners that other machines can reach.

 private:
  friend class TcpSocket;

  void adopt(std::shared_ptr<TcpSocket> orphan);

  Machine& machine_;
  fiber::Scope& scope_;
  const std::function<void()> has_new_events_;
  Ports ports_;
  std::vector<IpSocket*> listeners_;              // oldest first
  std::vector<std::weak_ptr<TcpSocket>> behind_;  // The sockets with events that catch_up() must process.
  // Each orphan with the time at which it expires.
  std::deque<std::pair<WorldTime, std::shared_ptr<TcpSocket>>> orphans_;
};

class TcpSocket final : public IpSocket, public std::enable_shared_from_this<TcpSocket> {
 public:
  TcpSocket(Tcp& tcp, int family) : IpSocket({family, SOCK_STREAM, IPPROTO_TCP}, tcp.machine_, tcp.ports_), tcp_(tcp) {}
  ~TcpSocket() override;

  // After EINPROGRESS or EALREADY, wait until the socket is writable; end_connect() then returns the outcome.
  int64_t connect(ByteView address) override;
  int64_t end_connect();
  int64_t shutdown(int how) override;
  void close() override;
  Bytes peer_name() const override { return state_ == State::kOpen ? socket_address(kind().family, peer_) : Bytes(); }
  int64_t send(const SocketMessage& message, size_t offset, int flags) override;
  int64_t receive(SocketMessage& message, size_t room, int flags) override;
  int64_t unread() const override { return is_listening() ? -EINVAL : static_cast<int64_t>(unread_); }
  int64_t unsent() const override;
  int64_t set_option(OptionName option, ByteView value) override;
  int64_t get_option(OptionName option, Bytes& value) override;
  uint32_t events() const override;
  size_t low_water() const { return low_water_; }

  // --- Listeners
  int64_t listen(int backlog);
  bool is_listening() const override { return state_ == State::kListening; }
  bool has_room() const { return backlog_.size() <= max_backlog_; }
  void enqueue(const ip::Flow& flow, std::unique_ptr<MachineStream> stream);
  // Call only if the listener is readable.
  std::shared_ptr<TcpSocket> accept();

 private:
  friend class Tcp;
  enum class State : uint8_t { kClosed, kListening, kConnecting, kOpen };
  // What connect() has told the guest, which lags behind the State.
  enum class Told : uint8_t { kUnconnected, kInProgress, kConnected, kShutDown };
  // Recent kernels refuse a change from one of these to the other.
  enum class Role : uint8_t { kNone, kListener, kConnection };

  Connection& connection() const { return *stream_->connection(); }
  Connection::Side& own_side() const { return connection().side(stream_->side()); }
  // A socket with the options and the port of this one.
  std::shared_ptr<TcpSocket> derive(const ip::Address& local, const ip::Endpoint& peer) const;
  int64_t begin_connect(ByteView address);
  void shake_hands(uint64_t attempt, const ip::Flow& flow);
  void end_handshake(Result<std::unique_ptr<MachineStream>> stream);
  void open(std::unique_ptr<MachineStream> stream);
  void apply_options();
  bool has_new_events() const;
  void catch_up();
  void send_fin();
  void finish(int error);
  void disconnect();
  void drop_stream(bool with_reset);
  Bytes information() const;

  Tcp& tcp_;
  State state_ = State::kClosed;
  Told told_ = Told::kUnconnected;
  Role role_ = Role::kNone;
  size_t low_water_ = 1;  // SO_RCVLOWAT

  std::list<std::shared_ptr<TcpSocket>> backlog_;
  size_t max_backlog_ = 0;

  uint64_t attempts_ = 0;              // grows when a handshake is given up, so that its fiber leaves the socket alone
  fiber::Scope* handshake_ = nullptr;  // Set while the handshake's fiber waits for the server.

  std::unique_ptr<MachineStream> stream_;  // Set in State::kOpen.
  size_t unread_ = 0;  // Counts the first bytes of Connection::peek(), or the last ones of leftover_.
  Bytes leftover_;     // The bytes that were unread when the connection ended.
  bool got_fin_ = false;
  bool is_full_ = false;  // True while the send buffer is full.
};

}  // namespace mneme::sim::guest
