// TLS on top of a TcpNetwork.
//
//   TlsNetwork secure(tcp, context);
//   auto stream = TRY(secure.connect({"n2", 6399}));   // the server has proven that it is n2
//
// The streams keep the contract of env::Stream, with two conditions:
//   - The connecting side speaks first. An accepted stream makes its handshake in its first read(), so a slow client
//     delays no other. Before that, writes fail.
//   - After a short write_some(), the next write continues with the remaining bytes, some of which are encrypted
//   already.
//
// A connection that ends without TLS's closing alert has ended normally, because many clients send none. So the
// protocol inside must mark where its messages end.
#pragma once

#include <functional>
#include <memory>
#include <string>

#include "core/env/network.h"
#include "core/env/workers.h"
#include "net/tcp.h"
#include "net/tls_context.h"

namespace mneme::net {

struct TlsPolicy {
  bool needs_client_certificate = false;
  bool accepts_plain = false;   // Also accept connections that do not begin with a handshake.
  bool connects_plain = false;  // Connect without TLS, while some servers have none yet.
  std::string plain_refusal;    // The message that a refused plain connection gets.
  std::function<void(const env::Address& client, std::string_view why)> on_refusal;  // may be empty
  const env::Workers* workers = &env::kNoWorkers;  // They compute the handshakes, which take up to milliseconds.
};

class TlsNetwork final : public env::Network {
 public:
  // `below` must outlive this object, and this object its listeners and streams.
  TlsNetwork(TcpNetwork& below, std::shared_ptr<TlsContext> context, TlsPolicy policy = {})
      : below_(below), context_(std::move(context)), policy_(std::move(policy)) {}

  Result<std::unique_ptr<env::Listener>> listen(const env::Address& address) override;
  // Also fails with kUnsupported if the handshake has failed, and will until a certificate or a setting changes. The
  // server may reject the client's certificate later; then the first read() fails with that code.
  Result<std::unique_ptr<env::Stream>> connect(const env::Address& address) override;

  // For later handshakes; connections stay.
  void replace(std::shared_ptr<TlsContext> context) { context_ = std::move(context); }
  const TlsContext& context() const { return *context_; }
  const TlsPolicy& policy() const { return policy_; }

 private:
  TcpNetwork& below_;
  std::shared_ptr<TlsContext> context_;
  const TlsPolicy policy_;
};

}  // namespace mneme::net
