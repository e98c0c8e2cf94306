// The certificates with which a process speaks TLS 1.2 or 1.3, as a server and as a client.
//
// load() finds what would otherwise fail in every handshake: a key of another certificate, a certificate that has
// expired and that the chain needs. It ignores other expired certificates.
//
// A context never changes; to renew a certificate, load another context and give it to the TlsNetwork.
// Sessions are never resumed, so each connection is judged by the certificates of its time.
#pragma once

#include <openssl/types.h>

#include <cstdint>
#include <functional>
#include <memory>
#include <string>
#include <vector>

#include "core/base/error.h"

namespace mneme::net {

// Paths of files in PEM format; empty: none.
struct TlsFiles {
  std::string certificate;  // This process's certificate, followed by those of intermediate authorities.
  std::string key;          // The key, without a passphrase. If empty, it is in the certificate's file.
  std::string authority;    // Certificates that vouch for the other side. If empty, the system's are used.
};

class TlsContext {
 public:
  using ReadText = std::function<Result<std::string>(const std::string& path)>;

  // Fails with kInvalid; the error message names the file and the cause.
  static Result<std::shared_ptr<TlsContext>> load(const TlsFiles& files, const ReadText& read);

  // These fail with kInvalid if a process with the same authority would refuse this certificate as that of the server
  // `host`, or of a client. An empty `host` skips the check of the name. The context must have a certificate.
  Result<void> check_as_server(const std::string& host) const;
  Result<void> check_as_client() const;

  // When the first certificate expires that this process's chain needs, up to the root; in seconds since 1970.
  int64_t expiry() const { return expiry_; }
  // Names that certificate: "node.crt", or "the authority /CN=Root of node.crt".
  const std::string& expiring() const { return expiring_; }
  SSL_CTX* get() const { return context_.get(); }

 private:
  Result<void> take_certificate(const std::string& text, const std::vector<std::shared_ptr<X509>>& authorities);
  Result<void> take_key(const std::string& text, const std::string& path);
  Result<void> check(const char* role, const std::string& host) const;

  TlsFiles files_;
  std::shared_ptr<SSL_CTX> context_;
  int64_t expiry_ = INT64_MAX;
  std::string expiring_;
};

// Makes a verification expect this name or IP address. Returns whether `host` is a name.
bool expect_host(X509_VERIFY_PARAM* parameters, const std::string& host);
// The cause of OpenSSL's last failure on this thread, which is then forgotten.
std::string take_tls_error();
// "2027-03-01 12:00 UTC"
std::string format_date(int64_t seconds_since_1970);

}  // namespace mneme::net
