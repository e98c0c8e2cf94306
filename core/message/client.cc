#include "core/message/client.h"

#include <optional>

#include "core/message/frame_stream.h"

namespace mneme::message {

namespace {

constexpr Duration kReconnectPause = 50ms;  // The pause after a failed attempt, so that a loop of calls does not spin.
constexpr size_t kMaxReasonBytes = 1024;

}  // namespace

// The calls on one connection. A client has no fiber of its own, so it needs no scope: one of the waiting calls
// receives the answers for all, and wakes a successor when it ends.
class SharedConnection {
 public:
  SharedConnection(Env& env, std::unique_ptr<env::Stream> stream, const Limits& limits)
      : env_(env), frames_(env, std::move(stream), limits) {}

  // Sets `sent` once the server may get the request.
  Result<Frame> exchange(Frame& request, bool& sent) {
    Call call(*this);
    request.id = call.id;
    TRY(frames_.send(request, &sent));
    call.changed.wait_until([&] { return call.answer || !receiver_; });
    if (!call.answer) receiver_ = &call;
    while (!call.answer) deliver(TRY(frames_.receive()));
    return std::move(*call.answer);
  }
  // Calls that have begun continue on this connection, but later ones get a new one.
  void retire() { retired_ = true; }
  bool takes_calls() const { return !retired_ && !frames_.has_ended(); }

 private:
  struct Call {
    explicit Call(SharedConnection& on) : connection(on), id(++on.last_id_), changed(on.env_.scheduler) {
      connection.calls_[id] = this;
    }
    ~Call() { connection.forget(*this); }

    SharedConnection& connection;
    const uint64_t id;
    fiber::Condition changed;
    std::optional<Frame> answer;
  };

  void deliver(Frame answer) {
    const auto found = calls_.find(answer.id);
    if (found == calls_.end()) return;  // its caller has stopped waiting
    found->second->answer = std::move(answer);
    found->second->changed.notify_one();
  }

  void forget(const Call& ended) {
    calls_.erase(ended.id);
    if (receiver_ == &ended) receiver_ = nullptr;
    if (receiver_) return;
    for (const auto& [id, call] : calls_)
      if (call->changed.has_waiters()) return call->changed.notify_one();
  }

  Env& env_;
  FrameStream frames_;
  std::map<uint64_t, Call*> calls_;  // Keyed by Call::id.
  const Call* receiver_ = nullptr;
  uint64_t last_id_ = 0;
  bool retired_ = false;
};

// Keeps a connection to one server.
class Client::Peer {
 public:
  Peer(Env& env, env::Address address, const Limits& limits)
      : env_(env), address_(std::move(address)), limits_(limits), connecting_(env.scheduler) {}

  Result<std::shared_ptr<SharedConnection>> connection() {
    const uint64_t failures_before = failures_;
    const std::lock_guard held(connecting_);
    if (connection_ && (is_idle() || !connection_->takes_calls())) connection_.reset();
    used_ = env_.clock.now();
    // Calls that have waited for another call's attempt share its failure.
    if (!connection_ && failures_ == failures_before) connect();
    if (!connection_) return std::unexpected(last_failure_);
    return connection_;
  }
  // Becomes true well before the server closes an idle connection, because that would make the outcome of a request in
  // flight unknown.
  bool is_idle() const { return env_.clock.now() - used_ > limits_.idle / 2; }

 private:
  void connect() {
    if (env_.clock.now() < next_attempt_) env_.clock.sleep_until(env_.scheduler, next_attempt_);
    if (auto stream = env_.network.connect(address_)) {
      connection_ = std::make_shared<SharedConnection>(env_, std::move(*stream), limits_);
    } else {
      ++failures_;
      last_failure_ = std::move(stream.error());
      next_attempt_ = env_.clock.now() + kReconnectPause;
    }
  }

  Env& env_;
  const env::Address address_;
  const Limits limits_;
  fiber::Mutex connecting_;
  std::shared_ptr<SharedConnection> connection_;  // shared with its calls
  Instant used_ = env_.clock.now();
  Instant next_attempt_ = used_;
  uint64_t failures_ = 0;  // The number of failed attempts to connect.
  Error last_failure_{};
};

std::shared_ptr<Client::Peer> Client::peer_at(const env::Address& server) {
  if (const auto found = peers_.find(server); found != peers_.end()) return found->second;
  std::erase_if(peers_, [](const auto& entry) { return entry.second->is_idle(); });
  return peers_[server] = std::make_shared<Peer>(env_, server, limits_);
}

Answer<std::string> Client::exchange(const env::Address& server, Frame request, Duration timeout) {
  if (auto fits = check_size(request.body.size(), limits_.message_bytes); !fits) return not_done(fits.error().message);
  const std::shared_ptr<Peer> peer = peer_at(server);
  std::shared_ptr<SharedConnection> connection;
  bool sent = false;
  auto answer = within(env_, timeout, [&]() -> Result<Frame> {
    connection = TRY(peer->connection());
    return connection->exchange(request, sent);
  });
  if (answer && answer->kind == Frame::kDone) return std::move(answer->body);

  const auto about = [&](std::string_view why) {
    return fmt::format("{} to {}: {}", request.name, to_string(server), printable(why, kMaxReasonBytes));
  };
  if (answer) return answer->kind == Frame::kNotDone ? not_done(about(answer->body)) : unknown(about(answer->body));
  // After an outage, TCP stays silent for up to as long as the outage lasted. A new connection works at once.
  if (connection) connection->retire();
  std::string why = answer.error().message;
  if (answer.error().code == ErrorCode::kTimeout)
    why = fmt::format("no {} within {} ms", connection ? "reply" : "connection", timeout / 1ms);
  return sent ? unknown(about(why)) : not_done(about(why));
}

}  // namespace mneme::message
