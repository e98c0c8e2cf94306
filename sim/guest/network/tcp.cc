#include "sim/guest/network/tcp.h"

#include <netinet/tcp.h>

namespace mneme::sim::guest {

namespace {

constexpr WorldTime kTcpSecond = 1000 * kMillisecond;
constexpr WorldTime kOrphanLifetime = 60 * kTcpSecond;  // Linux's tcp_fin_timeout, and its time in TIME-WAIT
constexpr size_t kMaxBacklog = 4096;                    // net.core.somaxconn
constexpr size_t kTunedSendBuffer = size_t{320} << 10;  // without SO_SNDBUF, Linux lets the buffer grow
constexpr size_t kMaxLowWater = size_t{128} << 10;      // fits into the window
constexpr size_t kFirstSegment = size_t{64} << 10;

int errno_of_handshake(const Error& error) {
  if (error.code == ErrorCode::kRefused) return ECONNREFUSED;
  return error.code == ErrorCode::kTimeout ? ETIMEDOUT : EHOSTUNREACH;
}

}  // namespace

void Tcp::catch_up() {
  while (!behind_.empty())  // On the loopback, a socket's reaction is at once an event for its peer.
    for (const std::weak_ptr<TcpSocket>& behind : std::exchange(behind_, {}))
      if (const std::shared_ptr<TcpSocket> socket = behind.lock()) socket->catch_up();
  while (!orphans_.empty() && orphans_.front().first <= machine_.world().now()) orphans_.pop_front();
}

TcpSocket* Tcp::listener_for(const ip::Flow& flow) const {
  std::vector<IpSocket*> candidates;
  for (IpSocket* listener : listeners_)
    if (listener->local().port == flow.to.port && listener->covers(flow.to.address)) candidates.push_back(listener);
  return static_cast<TcpSocket*>(IpSocket::select(std::move(candidates), flow));
}

size_t Tcp::listeners() const {
  return static_cast<size_t>(
      std::ranges::count_if(listeners_, [](const IpSocket* one) { return !one->local().address.is_loopback(); }));
}

void Tcp::adopt(std::shared_ptr<TcpSocket> orphan) {
  orphans_.emplace_back(machine_.world().now() + kOrphanLifetime, std::move(orphan));
}

TcpSocket::~TcpSocket() {
  std::erase(tcp_.listeners_, this);
  drop_stream(stream_ && stream_->connection() && connection().closes_with_reset(stream_->side()));
}

// --- Listening

int64_t TcpSocket::listen(int backlog) {
  if (role_ == Role::kConnection) return -EINVAL;
  max_backlog_ = std::min<size_t>(static_cast<unsigned>(backlog), kMaxBacklog);
  if (is_listening()) return 0;
  if (!ensure_port() || is_taken(local_.port)) return -EADDRINUSE;
  state_ = State::kListening;
  role_ = Role::kListener;
  tcp_.listeners_.push_back(this);
  changed();
  return 0;
}

std::shared_ptr<TcpSocket> TcpSocket::derive(const ip::Address& local, const ip::Endpoint& peer) const {
  auto socket = std::make_shared<TcpSocket>(tcp_, kind().family);
  socket->options_ = options_;
  socket->role_ = Role::kConnection;
  socket->input_is_shut_ = input_is_shut_;
  socket->output_is_shut_ = output_is_shut_;
  socket->bound_.address = bound_.address;
  socket->local_.address = local;
  socket->peer_ = peer;
  socket->hold_port(local_.port);
  return socket;
}

void TcpSocket::enqueue(const ip::Flow& flow, std::unique_ptr<MachineStream> stream) {
  TcpSocket& socket = *backlog_.emplace_back(derive(flow.to.address, flow.from));
  socket.told_ = Told::kConnected;
  socket.open(std::move(stream));
  socket.own_side().aborts = true;  // until it is accepted
  if (output_is_shut_) socket.send_fin();
  changed(kReadable);
}

std::shared_ptr<TcpSocket> TcpSocket::accept() {
  std::shared_ptr<TcpSocket> socket = std::move(backlog_.front());
  backlog_.pop_front();
  socket->apply_options();
  changed();
  return socket;
}

// --- Connecting

int64_t TcpSocket::connect(ByteView address) {
  if (address.size() < sizeof(sa_family_t)) return -EINVAL;
  if (unpacked<sa_family_t>(address) == AF_UNSPEC) {
    disconnect();
    return 0;
  }
  if (told_ == Told::kConnected || is_listening()) return -EISCONN;
  if (told_ == Told::kShutDown || role_ == Role::kListener) return -EINVAL;
  if (told_ == Told::kUnconnected) return begin_connect(address);
  return state_ == State::kConnecting ? -EALREADY : end_connect();
}

int64_t TcpSocket::end_connect() {
  told_ = Told::kConnected;
  if (state_ == State::kOpen) return 0;
  const int64_t error = error_ != 0 ? take_error() : -ECONNABORTED;
  disconnect();
  return error;
}

int64_t TcpSocket::begin_connect(ByteView address) {
  const OrErrno<ip::Endpoint> to = parse(kind().family, address);
  if (!to) return to.error();
  const OrErrno<ip::Flow> flow = route(*to);
  if (!flow) return flow.error();
  if (machine_at(flow->to.address) == 0) return -ENETUNREACH;
  const auto [first, last] = tcp_.ports_.holders.equal_range(has_port() ? local_.port : 0);
  const bool exists = std::any_of(first, last, [&](const auto& holder) {
    const auto& other = *static_cast<const TcpSocket*>(holder.second);
    return other.state_ != State::kClosed && other.local_ == flow->from && other.peer_ == flow->to;
  });
  peer_ = flow->to;
  if (exists || !ensure_port()) {
    peer_ = {};
    return -EADDRNOTAVAIL;
  }
  local_.address = flow->from.address;
  state_ = State::kConnecting;
  told_ = Told::kInProgress;
  role_ = Role::kConnection;
  error_ = 0;
  changed();
  const ip::Flow own{local_, peer_};
  if (const TcpSocket* listener = tcp_.listener_for(own);
      machine_at(peer_.address) == machine_.actor() && (!listener || listener->has_room())) {
    end_handshake(machine_.world().network().connect(machine_, machine_.actor(), own));  // does not suspend
    return -EINPROGRESS;
  }
  tcp_.scope_.spawn_daemon("connect", [self = shared_from_this(), attempt = attempts_] {
    if (attempt == self->attempts_) self->shake_hands(attempt, {self->local_, self->peer_});
  });
  return -EINPROGRESS;
}

void TcpSocket::shake_hands(uint64_t attempt, const ip::Flow& flow) {
  (void)fiber::with_scope(machine_.world().scheduler(), [&](fiber::Scope& scope) {
    handshake_ = &scope;
    scope.on_release([&] {
      if (handshake_ == &scope) handshake_ = nullptr;
    });
    auto stream = machine_.world().network().connect(machine_, machine_at(flow.to.address), flow);
    if (attempt == attempts_) end_handshake(std::move(stream));
  });
}

void TcpSocket::end_handshake(Result<std::unique_ptr<MachineStream>> stream) {
  if (stream)
    open(std::move(*stream));
  else
    finish(errno_of_handshake(stream.error()));
  tcp_.has_new_events_();
}

void TcpSocket::open(std::unique_ptr<MachineStream> stream) {
  state_ = State::kOpen;
  stream_ = std::move(stream);
  auto report = [this] {
    if (!has_new_events()) return;
    tcp_.behind_.push_back(weak_from_this());
    tcp_.has_new_events_();
  };
  stream_->watch(report);
  report();  // the server's first bytes can overtake its answer to the handshake
  apply_options();
  changed(kAllEvents);
}

// --- Sending and receiving

int64_t TcpSocket::send(const SocketMessage& message, size_t offset, int flags) {
  if (flags & (MSG_OOB | MSG_FASTOPEN)) return -EOPNOTSUPP;
  if (error_ != 0) return offset == 0 ? take_error() : -error_;
  if (state_ == State::kConnecting) return -EAGAIN;
  if (state_ != State::kOpen || output_is_shut_) return -EPIPE;
  const ByteView data = ByteView(message.data).subspan(offset);
  // On the loopback, a closed peer resets the connection after the first segment, which counts as sent.
  const size_t taken = stream_->write_some(data).value_or(std::min(data.size(), kFirstSegment));
  if (const bool is_full = connection().window(stream_->side()) == 0; is_full != is_full_) {
    is_full_ = is_full;
    changed();
  }
  return taken == 0 && !data.empty() ? -EAGAIN : static_cast<int64_t>(taken);
}

int64_t TcpSocket::receive(SocketMessage& message, size_t room, int flags) {
  if (is_listening()) return -ENOTCONN;
  if (flags & MSG_OOB) return -EINVAL;
  const size_t peeked = flags & MSG_PEEK ? message.data.size() : 0;
  if (unread_ <= peeked) {
    if (got_fin_) return 0;
    if (error_ != 0) return message.data.empty() ? take_error() : -error_;
    if (input_is_shut_) return 0;
    return state_ == State::kClosed ? -ENOTCONN : -EAGAIN;
  }
  const ByteView input = stream_ ? connection().peek(stream_->side()) : ByteView(leftover_).last(unread_);
  const ByteView taken = input.subspan(peeked, std::min(room, unread_ - peeked));
  message.data.insert(message.data.end(), taken.begin(), taken.end());
  if (!(flags & MSG_PEEK)) {
    unread_ -= taken.size();
    if (stream_) stream_->consume(taken.size());
    changed();
  }
  return std::ssize(taken);
}

int64_t TcpSocket::unsent() const {
  if (is_listening()) return -EINVAL;
  return stream_ ? static_cast<int64_t>(connection().undelivered(stream_->side())) : 0;
}

uint32_t TcpSocket::events() const {
  if (is_listening()) return backlog_.empty() ? 0 : kReadable;
  uint32_t ready = closing_events();
  if (state_ == State::kConnecting) return ready;
  if (state_ == State::kClosed) ready |= POLLHUP;
  if (unread_ >= low_water_) ready |= kReadable;
  if (!is_full_ || output_is_shut_) ready |= kWritable;
  return ready;
}

bool TcpSocket::has_new_events() const {
  if (!stream_ || !stream_->connection()) return false;
  return is_full_ || connection().unread(stream_->side()) > unread_ || own_side().ended != got_fin_ || own_side().reset;
}

// Bytes, a FIN and a reset can only have arrived in this order.
void TcpSocket::catch_up() {
  if (!has_new_events()) return;
  if (const size_t arrived = connection().unread(stream_->side()); arrived > unread_) {
    if (input_is_shut_ && own_side().sent_fin) return finish(ECONNRESET);
    unread_ = arrived;
    changed(unread_ >= low_water_ ? kReadable | POLLPRI | POLLRDBAND : 0);
  }
  if (own_side().ended && !got_fin_) {
    got_fin_ = input_is_shut_ = true;
    if (own_side().sent_fin) {
      tcp_.adopt(derive(local_.address, peer_));
      return finish(0);
    }
    changed(kAllEvents);
  }
  if (own_side().timed_out) return finish(ETIMEDOUT);
  if (own_side().reset) return finish(got_fin_ ? EPIPE : ECONNRESET);
  if (is_full_ && connection().window(stream_->side()) > 0) {
    is_full_ = false;
    changed(kWritable | POLLWRBAND);
  }
}

// --- Closing

int64_t TcpSocket::shutdown(int how) {
  if (is_listening() && how == SHUT_WR) return 0;
  if (is_listening() || state_ == State::kConnecting) {
    disconnect();
    return 0;
  }
  const bool was_open = state_ == State::kOpen;
  if (told_ == Told::kInProgress) told_ = was_open ? Told::kConnected : Told::kShutDown;
  shut(how);
  if (was_open && how != SHUT_RD) send_fin();
  changed(kAllEvents);
  return was_open ? 0 : -ENOTCONN;
}

void TcpSocket::close() {
  bound_.port = 0;
  if (state_ != State::kOpen || connection().closes_with_reset(stream_->side())) return disconnect();
  shut(SHUT_RDWR);
  send_fin();
  if (state_ == State::kOpen) tcp_.adopt(shared_from_this());
}

void TcpSocket::send_fin() {
  stream_->end_output();
  if (got_fin_) finish(0);
}

// Ends the connection, with a reset if there is an error. The guest can still read what has arrived.
void TcpSocket::finish(int error) {
  if (stream_) {
    const ByteView input = connection().peek(stream_->side()).first(unread_);
    leftover_.assign(input.begin(), input.end());
  }
  drop_stream(error != 0);
  state_ = State::kClosed;
  error_ = error;
  shut(SHUT_RDWR);
  if (bound_.port == 0) release_port();
  changed(kAllEvents);
}

// Aborts whatever the socket does, so that it can listen or connect anew.
void TcpSocket::disconnect() {
  if (state_ == State::kOpen || state_ == State::kConnecting) error_ = ECONNRESET;
  if (state_ != State::kClosed && bound_.port == 0) release_port();
  ++attempts_;
  if (handshake_) handshake_->cancel();
  std::erase(tcp_.listeners_, this);
  backlog_.clear();
  drop_stream(true);
  state_ = State::kClosed;
  told_ = Told::kUnconnected;
  input_is_shut_ = output_is_shut_ = got_fin_ = false;
  unread_ = 0;
  peer_ = {};
  local_.address = bound_.address;
  changed(kAllEvents);
}

void TcpSocket::drop_stream(bool with_reset) {
  is_full_ = false;
  if (const std::unique_ptr<MachineStream> stream = std::move(stream_); stream && with_reset) stream->abort();
}

// --- Options

int64_t TcpSocket::set_option(OptionName option, ByteView value) {
  if (const int64_t error = IpSocket::set_option(option, value)) return error;
  apply_options();
  catch_up();  // a larger buffer has room
  changed();
  return 0;
}

void TcpSocket::apply_options() {
  low_water_ = std::min<size_t>(options_.value<uint32_t>(SOL_SOCKET, SO_RCVLOWAT), kMaxLowWater);
  if (!stream_) return;
  const auto lingering = options_.value<linger>(SOL_SOCKET, SO_LINGER);
  own_side().aborts = lingering.l_onoff != 0 && lingering.l_linger == 0;
  own_side().send_buffer =
      options_.was_set(SOL_SOCKET, SO_SNDBUF) ? options_.value<uint32_t>(SOL_SOCKET, SO_SNDBUF) : kTunedSendBuffer;

  const WorldTime user_timeout = options_.value(SOL_TCP, TCP_USER_TIMEOUT) * kMillisecond;
  const WorldTime idle = options_.value(SOL_TCP, TCP_KEEPIDLE) * kTcpSecond;
  const WorldTime interval = options_.value(SOL_TCP, TCP_KEEPINTVL) * kTcpSecond;
  const WorldTime silence = user_timeout != 0 ? std::max(user_timeout, idle + interval)
                                              : idle + options_.value(SOL_TCP, TCP_KEEPCNT) * interval;
  stream_->set_timeouts(user_timeout, options_.is_on(SOL_SOCKET, SO_KEEPALIVE) ? silence : 0);
}

int64_t TcpSocket::get_option(OptionName option, Bytes& value) {
  if (option == OptionName{SOL_SOCKET, SO_ACCEPTCONN})
    value = packed(is_listening() ? 1 : 0);
  else if (option == OptionName{SOL_TCP, TCP_INFO})
    value = information();
  else
    return IpSocket::get_option(option, value);
  return 0;
}

Bytes TcpSocket::information() const {
  constexpr uint8_t kStates[] = {TCP_CLOSE, TCP_LISTEN, TCP_SYN_SENT, TCP_ESTABLISHED};  // Indexed by State.
  constexpr uint32_t kInitialWindow = 10;                                                // segments
  tcp_info about;
  std::memset(&about, 0, sizeof about);
  about.tcpi_state = kStates[static_cast<size_t>(state_)];
  about.tcpi_snd_cwnd = kInitialWindow;
  about.tcpi_snd_mss = about.tcpi_rcv_mss = about.tcpi_advmss = options_.value<uint32_t>(SOL_TCP, TCP_MAXSEG);
  if (state_ == State::kOpen) {
    if (got_fin_) about.tcpi_state = TCP_CLOSE_WAIT;
    if (own_side().sent_fin) about.tcpi_state = TCP_FIN_WAIT2;
    about.tcpi_rtt = static_cast<uint32_t>(3 * machine_.world().options().latency_base_ns / 1000);  // the mean, in us
  } else if (is_listening()) {  // Linux uses these two fields for the backlog
    about.tcpi_unacked = static_cast<uint32_t>(backlog_.size());
    about.tcpi_sacked = static_cast<uint32_t>(max_backlog_);
  }
  return packed(about);
}

}  // namespace mneme::sim::guest
