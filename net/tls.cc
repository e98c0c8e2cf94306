#include "net/tls.h"

#include <fmt/format.h>
#include <openssl/err.h>
#include <openssl/ssl.h>

#include <array>
#include <utility>

#include "core/base/check.h"
#include "net/tcp_stream.h"

namespace mneme::net {

namespace {

constexpr size_t kRecordBytes = size_t{16} * 1024;  // The max plaintext of a TLS record.
constexpr size_t kMaxAlertBytes = size_t{128} * 1024;

// The bytes between OpenSSL and the connection. OpenSSL only uses these, so no fiber suspends inside it.
struct Wire {
  std::string_view received;  // Bytes that OpenSSL has not taken yet.
  std::string unsent;

  size_t take(void* into, size_t max_bytes) {
    const size_t count = received.copy(static_cast<char*>(into), max_bytes);
    received.remove_prefix(count);
    return count;
  }
};

BIO* make_bio(Wire& wire) {
  static BIO_METHOD* const method = [] {
    BIO_METHOD* made = BIO_meth_new(BIO_get_new_index() | BIO_TYPE_SOURCE_SINK, "wire");
    BIO_meth_set_read_ex(made, [](BIO* bio, char* into, size_t max_bytes, size_t* count) {
      *count = static_cast<Wire*>(BIO_get_data(bio))->take(into, max_bytes);
      BIO_clear_retry_flags(bio);
      if (*count == 0) BIO_set_retry_read(bio);
      return *count == 0 ? -1 : 1;
    });
    BIO_meth_set_write_ex(made, [](BIO* bio, const char* bytes, size_t size, size_t* count) {
      static_cast<Wire*>(BIO_get_data(bio))->unsent.append(bytes, size);
      *count = size;
      return 1;
    });
    BIO_meth_set_ctrl(made, [](BIO*, int command, long, void*) { return command == BIO_CTRL_FLUSH ? 1L : 0L; });
    return made;
  }();
  BIO* bio = BIO_new(method);
  CHECK(bio != nullptr);
  BIO_set_data(bio, &wire);
  BIO_set_init(bio, 1);
  return bio;
}

// OpenSSL's state of one connection.
class TlsSession final : public Cipher {
 public:
  TlsSession(const TlsContext& context, int verification) : ssl_(SSL_new(context.get()), SSL_free) {
    CHECK(ssl_ != nullptr);
    BIO* bio = make_bio(wire);
    SSL_set_bio(ssl_.get(), bio, bio);
    SSL_set_verify(ssl_.get(), verification, nullptr);
  }

  SSL* ssl() const { return ssl_.get(); }
  // Call right after a function of OpenSSL has failed, because its errors belong to the thread.
  void note_failure() {
    failure_ = take_tls_error();
    if (const long verdict = SSL_get_verify_result(ssl()); verdict != X509_V_OK)
      failure_ = fmt::format("its certificate is not accepted ({})", X509_verify_cert_error_string(verdict));
  }

  // Returns true when the handshake is complete.
  bool continue_handshake() {
    if (SSL_do_handshake(ssl()) == 1) return true;
    if (!SSL_want_read(ssl())) note_failure();
    return false;
  }

  Opened open(std::string_view received, std::string& plain) override {
    std::array<char, kRecordBytes> record;
    for (wire.received = received; !wire.received.empty() || SSL_pending(ssl()) > 0;) {
      if (size_t got = 0; SSL_read_ex(ssl(), record.data(), record.size(), &got) == 1) {
        plain.append(record.data(), got);
      } else if (!SSL_want_read(ssl())) {
        wire.received = {};
        if (SSL_get_error(ssl(), 0) == SSL_ERROR_ZERO_RETURN) return Opened::kEnded;
        note_failure();
        return Opened::kFailed;
      }
    }
    // Alerts, such as refusals to renegotiate, gather until the next write.
    if (wire.unsent.size() <= kMaxAlertBytes) return Opened::kGoesOn;
    failure_ = "it provokes alerts without end";
    return Opened::kFailed;
  }

  bool seal(std::string_view plain, std::string& unsent) override {
    lend(unsent);
    size_t written = 0;
    const bool is_sealed = SSL_write_ex(ssl(), plain.data(), plain.size(), &written) == 1;
    if (!is_sealed) note_failure();
    unsent = std::exchange(wire.unsent, {});
    return is_sealed;
  }

  void close(std::string& unsent) override {
    lend(unsent);
    if (failure_.empty() && SSL_shutdown(ssl()) < 0) ERR_clear_error();
    unsent = std::exchange(wire.unsent, {});
  }

  std::string failure() const override { return failure_; }

  Wire wire;

 private:
  // OpenSSL then appends to the caller's buffer, which saves a copy.
  void lend(std::string& unsent) { wire.unsent = std::move(unsent += wire.unsent); }

  std::unique_ptr<SSL, void (*)(SSL*)> ssl_;
  std::string failure_;
};

// Makes the handshake, and then leaves the encryption to the stream below.
class TlsStream final : public env::Stream {
 public:
  // `below` must be a stream of a TcpNetwork.
  TlsStream(const TlsNetwork& network, std::unique_ptr<env::Stream> below)
      : network_(network), below_(static_cast<TcpStream*>(below.release())) {}

  Result<void> greet(const std::string& host) {
    begin(SSL_VERIFY_PEER);
    if (expect_host(SSL_get0_param(session_->ssl()), host)) SSL_set_tlsext_host_name(session_->ssl(), host.c_str());
    SSL_set_connect_state(session_->ssl());
    is_waiting_for_server_ = true;
    return shake_hands();
  }
  bool was_rejected() const { return !failure_.empty(); }  // otherwise a failed greet() has lost its connection

  Result<size_t> read(std::span<uint8_t> into) override {
    if (state_ == State::kNew) {
      if (!TRY(receive())) return 0;
      TRY(answer_first_bytes());
    }
    if (state_ == State::kHandshake) TRY(shake_hands());
    if (state_ == State::kClosed) return closed();
    if (!received_.empty()) {  // the first bytes of a plain connection
      const size_t count = received_.copy(reinterpret_cast<char*>(into.data()), into.size());
      received_ = received_.substr(count);
      return count;
    }
    const size_t got = TRY(explained(below_->read(into)));
    is_waiting_for_server_ = is_waiting_for_server_ && got == 0;
    return got;
  }

  Result<void> write(ByteView data) override {
    if (state_ != State::kOpen) return closed();
    return explained(below_->write(data));
  }

  Result<size_t> write_some(ByteView data) override {
    if (state_ != State::kOpen) return closed();
    return explained(below_->write_some(data));
  }

  void close() override {
    state_ = State::kClosed;
    below_->close();
  }

  void limit_silence(Duration limit) override { below_->limit_silence(limit); }
  bool has_ended() const override { return below_->has_ended(); }
  const env::Address& peer() const override { return below_->peer(); }
  uint64_t id() const override { return below_->id(); }

 private:
  enum class State : uint8_t { kNew, kHandshake, kOpen, kClosed };

  void begin(int verification) {
    session_ = std::make_unique<TlsSession>(network_.context(), verification);
    state_ = State::kHandshake;
  }

  Result<void> answer_first_bytes() {
    const TlsPolicy& policy = network_.policy();
    if (received_[0] == SSL3_RT_HANDSHAKE) {
      begin(policy.needs_client_certificate ? SSL_VERIFY_PEER | SSL_VERIFY_FAIL_IF_NO_PEER_CERT : SSL_VERIFY_NONE);
      SSL_set_accept_state(session_->ssl());
    } else if (policy.accepts_plain) {
      state_ = State::kOpen;
    } else {
      return refuse("it does not speak TLS", policy.plain_refusal);
    }
    return {};
  }

  // May be cancelled while it waits for the other side, and called again.
  Result<void> shake_hands() {
    Wire& wire = session_->wire;
    for (bool is_done = false; !is_done;) {
      wire.received = received_;
      is_done = network_.policy().workers->run([this] { return session_->continue_handshake(); });
      received_ = std::string(std::exchange(wire.received, {}));
      if (!is_done && !SSL_want_read(session_->ssl())) return refuse(session_->failure(), wire.unsent);
      TRY(below_->write(as_bytes(std::exchange(wire.unsent, {}))));
      if (!is_done && !TRY(receive()))
        return refuse("it closed the connection during the handshake, and may have no TLS", {});
    }
    below_->encrypt_with(std::move(session_), std::exchange(received_, {}));
    received_.shrink_to_fit();
    state_ = State::kOpen;
    return {};
  }

  // Returns false if the other side sends nothing more. Suspends, and loses no bytes if it is cancelled.
  Result<bool> receive() {
    std::array<uint8_t, kRecordBytes> bytes;
    const size_t got = TRY(below_->read(bytes));
    received_ += as_text(std::span(bytes).first(got));
    return got > 0;
  }

  template <class T>
  Result<T> explained(Result<T> result) {
    if (result || result.error().code != ErrorCode::kInvalid) return result;
    return give_up(std::move(result.error().message));
  }

  std::unexpected<Error> closed() const {
    // In TLS 1.3 the server judges the client's certificate after the client has ended its handshake.
    const bool is_turned_away = was_rejected() && is_waiting_for_server_;
    return fail(is_turned_away ? ErrorCode::kUnsupported : ErrorCode::kClosed,
                fmt::format("TLS with {} failed: {}", env::to_string(peer()),
                            failure_.empty() ? "the connection is not open" : failure_));
  }

  // Ends a handshake. `last_words` tell the other side why.
  std::unexpected<Error> refuse(std::string why, std::string_view last_words) {
    const bool is_server = !session_ || SSL_is_server(session_->ssl()) == 1;
    if (is_server && network_.policy().on_refusal) network_.policy().on_refusal(peer(), why);
    (void)below_->write_some(as_bytes(last_words));
    return give_up(std::move(why));
  }

  std::unexpected<Error> give_up(std::string why) {
    failure_ = std::move(why);
    close();
    return closed();
  }

  const TlsNetwork& network_;
  const std::unique_ptr<TcpStream> below_;
  std::unique_ptr<TlsSession> session_;  // only during the handshake
  std::string received_;                 // before the connection is open
  State state_ = State::kNew;
  bool is_waiting_for_server_ = false;  // this side has connected, and has not read any data yet
  std::string failure_;
};

class TlsListener final : public env::Listener {
 public:
  TlsListener(const TlsNetwork& network, std::unique_ptr<env::Listener> below)
      : network_(network), below_(std::move(below)) {}

  Result<std::unique_ptr<env::Stream>> accept() override {
    return std::make_unique<TlsStream>(network_, TRY(below_->accept()));
  }
  const env::Address& address() const override { return below_->address(); }

 private:
  const TlsNetwork& network_;
  const std::unique_ptr<env::Listener> below_;
};

}  // namespace

Result<std::unique_ptr<env::Listener>> TlsNetwork::listen(const env::Address& address) {
  if (address.is_path()) return below_.listen(address);
  return std::make_unique<TlsListener>(*this, TRY(below_.listen(address)));
}

Result<std::unique_ptr<env::Stream>> TlsNetwork::connect(const env::Address& address) {
  if (policy_.connects_plain) return below_.connect(address);
  auto stream = std::make_unique<TlsStream>(*this, TRY(below_.connect(address)));
  if (auto greeted = stream->greet(address.host); !greeted)
    return fail(stream->was_rejected() ? ErrorCode::kUnsupported : ErrorCode::kUnavailable,
                std::move(greeted.error().message));
  return stream;
}

}  // namespace mneme::net
