#include "net/tls.h"

#include <fmt/format.h>
#include <openssl/err.h>
#include <openssl/ssl.h>

#include <algorithm>
#include <array>
#include <utility>

#include "core/base/check.h"

namespace mneme::net {

namespace {

constexpr size_t kTlsReceiveBytes = size_t{32} * 1024;  // at a time
constexpr size_t kTlsSendBytes = size_t{64} * 1024;
constexpr size_t kTlsKeptBytes = size_t{4} * 1024;  // by an empty buffer

void empty_buffer(std::string& buffer) {
  buffer.clear();
  if (buffer.capacity() > kTlsKeptBytes) buffer.shrink_to_fit();
}

// The bytes between OpenSSL and the stream below. OpenSSL only uses these buffers, so no fiber suspends inside it.
struct Wire {
  std::string received;
  size_t taken = 0;  // of `received`
  std::string unsent;

  size_t take(void* into, size_t most) {
    const size_t count = received.copy(static_cast<char*>(into), most, taken);
    taken += count;
    if (taken == received.size()) {
      empty_buffer(received);
      taken = 0;
    }
    return count;
  }
};

BIO* make_bio(Wire& wire) {
  static BIO_METHOD* const method = [] {
    BIO_METHOD* made = BIO_meth_new(BIO_get_new_index() | BIO_TYPE_SOURCE_SINK, "wire");
    BIO_meth_set_read_ex(made, [](BIO* bio, char* into, size_t most, size_t* count) {
      *count = static_cast<Wire*>(BIO_get_data(bio))->take(into, most);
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

class TlsStream final : public env::Stream {
 public:
  TlsStream(const TlsNetwork& network, std::unique_ptr<env::Stream> below)
      : network_(network), below_(std::move(below)) {}
  // NOLINTNEXTLINE(bugprone-exception-escape): TRY takes the value only of a result that has one
  ~TlsStream() override { close(); }

  Result<void> greet(const std::string& host) {
    begin(SSL_VERIFY_PEER);
    if (expect_host(SSL_get0_param(ssl_.get()), host)) SSL_set_tlsext_host_name(ssl_.get(), host.c_str());
    SSL_set_connect_state(ssl_.get());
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
    if (state_ == State::kPlain)
      return wire_.received.empty() ? below_->read(into) : wire_.take(into.data(), into.size());
    for (;;) {
      const size_t got = TRY(decrypt(into));
      if (got > 0 || has_ended_ || !TRY(receive())) return got;
    }
  }

  Result<void> write(ByteView data) override {
    if (state_ == State::kPlain) return below_->write(data);
    TRY(check_writable());
    do {
      if (unreported_ == 0) TRY(encrypt(data));
      TRY(send_all());
      data = data.subspan(report(data.size()));
    } while (!data.empty());
    return {};
  }

  Result<size_t> write_some(ByteView data) override {
    if (state_ == State::kPlain) return below_->write_some(data);
    TRY(check_writable());
    size_t accepted = 0;
    while (accepted < data.size()) {
      if (unreported_ == 0) TRY(encrypt(data.subspan(accepted)));
      if (!TRY(send_some())) break;
      accepted += report(data.size() - accepted);
    }
    return accepted;
  }

  void close() override {
    if (state_ == State::kSecure && !is_sending_ && unreported_ == 0) {
      if (SSL_shutdown(ssl_.get()) < 0) ERR_clear_error();
      (void)send_some();
    }
    state_ = State::kClosed;
    below_->close();
  }

  void limit_silence(Duration limit) override { below_->limit_silence(limit); }
  bool has_ended() const override { return below_->has_ended(); }
  const env::Address& peer() const override { return below_->peer(); }
  uint64_t id() const override { return below_->id(); }

 private:
  enum class State : uint8_t { kNew, kHandshake, kSecure, kPlain, kClosed };

  void begin(int verification) {
    ssl_.reset(SSL_new(network_.context().get()));
    CHECK(ssl_ != nullptr);
    BIO* bio = make_bio(wire_);
    SSL_set_bio(ssl_.get(), bio, bio);
    SSL_set_verify(ssl_.get(), verification, nullptr);
    state_ = State::kHandshake;
  }

  Result<void> answer_first_bytes() {
    const TlsPolicy& policy = network_.policy();
    if (wire_.received[0] == SSL3_RT_HANDSHAKE) {
      begin(policy.needs_client_certificate ? SSL_VERIFY_PEER | SSL_VERIFY_FAIL_IF_NO_PEER_CERT : SSL_VERIFY_NONE);
      SSL_set_accept_state(ssl_.get());
    } else if (policy.accepts_plain) {
      state_ = State::kPlain;
    } else {
      wire_.unsent = policy.plain_refusal;
      return give_up("it does not speak TLS");
    }
    return {};
  }

  // May be cancelled while it waits for the other side, and called again.
  Result<void> shake_hands() {
    for (;;) {
      const bool is_done = SSL_do_handshake(ssl_.get()) == 1;
      if (!is_done && !SSL_want_read(ssl_.get())) return give_up(cause());
      if (!TRY(send_some())) TRY(send_all());
      if (is_done) break;
      if (!TRY(receive())) return give_up("it closed the connection during the handshake, and may have no TLS");
    }
    state_ = State::kSecure;
    return {};
  }

  // False: the other side sends nothing more. Suspends.
  Result<bool> receive() {
    std::array<uint8_t, kTlsReceiveBytes> bytes;
    const size_t got = TRY(below_->read(bytes));
    wire_.received += as_text(std::span(bytes).first(got));
    return got > 0;
  }

  Result<size_t> decrypt(std::span<uint8_t> into) {
    if (state_ == State::kClosed) return closed();
    size_t total = 0;
    while (total < into.size() && !has_ended_ && (!wire_.received.empty() || SSL_pending(ssl_.get()) > 0)) {
      size_t got = 0;
      if (SSL_read_ex(ssl_.get(), into.data() + total, into.size() - total, &got) == 1) {
        total += got;
        is_waiting_for_server_ = false;
      } else if (!SSL_want_read(ssl_.get())) {
        if (SSL_get_error(ssl_.get(), 0) != SSL_ERROR_ZERO_RETURN) return give_up(cause());
        has_ended_ = true;
      }
    }
    // Such as refusals to renegotiate, which leave with the next write.
    if (wire_.unsent.size() > 2 * kTlsSendBytes) return give_up("it provokes alerts without end");
    return total;
  }

  Result<void> encrypt(ByteView data) {
    if (data.empty() || SSL_write_ex(ssl_.get(), data.data(), std::min(data.size(), kTlsSendBytes), &unreported_) == 1)
      return {};
    return give_up(cause());
  }

  size_t report(size_t most) {
    const size_t count = std::min(most, unreported_);
    unreported_ -= count;
    return count;
  }

  // True if nothing is left.
  Result<bool> send_some() {
    wire_.unsent.erase(0, TRY(below_->write_some(as_bytes(wire_.unsent))));
    if (!wire_.unsent.empty()) return false;
    empty_buffer(wire_.unsent);
    return true;
  }

  // Suspends. The reading fiber may add an alert to the wire meanwhile.
  Result<void> send_all() {
    is_sending_ = true;
    const std::string bytes = std::exchange(wire_.unsent, {});
    TRY(below_->write(as_bytes(bytes)));
    is_sending_ = false;
    return {};
  }

  Result<void> check_writable() const {
    if (state_ != State::kSecure || is_sending_) return closed();
    return {};
  }

  std::unexpected<Error> closed() const {
    // In TLS 1.3 the server judges the client's certificate after the client has ended its handshake.
    const bool is_turned_away = was_rejected() && is_waiting_for_server_;
    return fail(is_turned_away ? ErrorCode::kUnsupported : ErrorCode::kClosed,
                fmt::format("TLS with {} failed: {}", env::to_string(peer()),
                            failure_.empty() ? "the connection is not open" : failure_));
  }

  std::string cause() const {
    std::string error = take_tls_error();
    const long verdict = SSL_get_verify_result(ssl_.get());
    return verdict == X509_V_OK
               ? std::move(error)
               : fmt::format("its certificate is not accepted ({})", X509_verify_cert_error_string(verdict));
  }

  // Sends the alert that tells the other side why, and closes the connection.
  std::unexpected<Error> give_up(std::string why) {
    const bool is_refusal = state_ != State::kSecure && (!ssl_ || SSL_is_server(ssl_.get()) == 1);
    if (is_refusal && network_.policy().on_refusal) network_.policy().on_refusal(peer(), why);
    if (!is_sending_) (void)send_some();
    failure_ = std::move(why);
    state_ = State::kClosed;
    below_->close();
    return closed();
  }

  const TlsNetwork& network_;
  const std::unique_ptr<env::Stream> below_;
  Wire wire_;
  std::unique_ptr<SSL, void (*)(SSL*)> ssl_{nullptr, SSL_free};
  State state_ = State::kNew;
  size_t unreported_ = 0;               // bytes that are encrypted, but that no write has reported as accepted
  bool is_sending_ = false;             // stays true after a cancelled write, which may have sent a part of a record
  bool has_ended_ = false;              // the closing alert has arrived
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
