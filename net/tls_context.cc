#include "net/tls_context.h"

#include <fmt/format.h>
#include <openssl/err.h>
#include <openssl/pem.h>
#include <openssl/ssl.h>
#include <openssl/x509v3.h>

#include <algorithm>
#include <array>
#include <ctime>
#include <sstream>
#include <vector>

#include "core/base/check.h"
#include "net/utc_text.h"

namespace mneme::net {

namespace {

using Certificate = std::shared_ptr<X509>;
using Certificates = std::vector<Certificate>;

std::unexpected<Error> unusable(const std::string& path, std::string_view why) {
  ERR_clear_error();
  return fail(ErrorCode::kInvalid, fmt::format("{} {}", path, why));
}

// Leaves out indentation and empty lines, which copying from a page or from YAML adds, and OpenSSL refuses. Ends each
// block's last line, which `cat` has joined with the next block if a file lacked its last line break.
std::shared_ptr<BIO> open_pem(std::string text) {
  for (size_t at = 0; (at = text.find("-----BEGIN ", at)) != std::string::npos; at += 2) text.insert(at, "\n");
  std::shared_ptr<BIO> pem(BIO_new(BIO_s_mem()), BIO_free);
  CHECK(pem != nullptr);
  std::istringstream lines(text);
  for (std::string line; std::getline(lines >> std::ws, line);) BIO_puts(pem.get(), (line + '\n').c_str());
  return pem;
}

int give_no_passphrase(char* /*into*/, int /*size*/, int /*is_writing*/, void* /*user*/) { return -1; }

std::unexpected<Error> lacks_pem(const std::string& path, const std::string& text, std::string_view what) {
  if (text.starts_with("\x30\x82") || text.starts_with("\x30\x81"))
    return unusable(path, "is binary (DER or PKCS #12); convert it to PEM with openssl");
  return unusable(path, fmt::format("has no intact block from -----BEGIN {0}----- to -----END {0}-----", what));
}

Result<Certificates> parse_certificates(const std::string& text, const std::string& path) {
  const auto pem = open_pem(text);
  Certificates all;
  while (X509* one = PEM_read_bio_X509_AUX(pem.get(), nullptr, give_no_passphrase, nullptr))
    all.emplace_back(one, X509_free);
  if (all.empty()) return lacks_pem(path, text, "CERTIFICATE");
  if (ERR_GET_REASON(ERR_peek_last_error()) != PEM_R_NO_START_LINE)
    return unusable(path, fmt::format("is damaged or cut off after its certificate {}", all.size()));
  ERR_clear_error();
  return all;
}

int64_t seconds_of(const ASN1_TIME* time) {
  std::tm parts{};
  return ASN1_TIME_to_tm(time, &parts) == 1 ? ::timegm(&parts) : 0;
}

int64_t begin_of(const Certificate& one) { return seconds_of(X509_get0_notBefore(one.get())); }
int64_t end_of(const Certificate& one) { return seconds_of(X509_get0_notAfter(one.get())); }

bool is_issuer(const Certificate& issuer, const Certificate& of) {
  return X509_check_issued(issuer.get(), of.get()) == X509_V_OK;
}

// "/CN=Root"; OpenSSL escapes bytes that are not printable.
std::string subject_of(const Certificate& one) {
  std::array<char, 256> text{};
  X509_NAME_oneline(X509_get_subject_name(one.get()), text.data(), text.size());
  return text.data();
}

Result<void> check_dates(const Certificate& one, int64_t now, const std::string& path) {
  if (end_of(one) < now)
    return unusable(path, fmt::format("has a certificate that expired on {}; renew it", format_date(end_of(one))));
  if (begin_of(one) > now)
    return unusable(
        path, fmt::format("has a certificate that is valid only from {}; check the clock", format_date(begin_of(one))));
  return {};
}

// Prepares to verify the context's own certificate with the context's own authorities.
std::shared_ptr<X509_STORE_CTX> begin_verification(SSL_CTX* context) {
  std::shared_ptr<X509_STORE_CTX> trial(X509_STORE_CTX_new(), X509_STORE_CTX_free);
  STACK_OF(X509)* chain = nullptr;
  SSL_CTX_get0_chain_certs(context, static_cast<void*>(&chain));
  CHECK(trial && X509_STORE_CTX_init(trial.get(), SSL_CTX_get_cert_store(context), SSL_CTX_get0_certificate(context),
                                     chain) == 1);
  return trial;
}

// The chain from the context's certificate to an authority. If another chain takes over when the current one expires,
// as with a renewed authority, returns that one. The result is empty if no authority vouches for the certificate.
Certificates longest_lasting_chain(SSL_CTX* context, int64_t now) {
  Certificates chain;
  for (int64_t time = now;;) {
    const auto trial = begin_verification(context);
    X509_STORE_CTX_set_time(trial.get(), 0, time);
    if (X509_verify_cert(trial.get()) != 1) break;
    chain.clear();
    STACK_OF(X509)* found = X509_STORE_CTX_get1_chain(trial.get());
    while (X509* one = sk_X509_shift(found)) chain.emplace_back(one, X509_free);
    sk_X509_free(found);
    const int64_t end = end_of(*std::ranges::min_element(chain, {}, end_of));
    if (end < time) break;
    time = end + 1;
  }
  ERR_clear_error();
  return chain;
}

// The first certificate of `own`, its issuer, and so on, valid or not. Of several issuers, takes one whose time has
// begun and that lasts longest.
Certificates follow_issuers(const Certificates& own, Certificates others, int64_t now) {
  Certificates chain{own.front()};
  others.insert(others.end(), own.begin() + 1, own.end());
  std::ranges::stable_sort(others, std::greater(),
                           [&](const Certificate& one) { return std::pair(begin_of(one) <= now, end_of(one)); });
  while (!is_issuer(chain.back(), chain.back())) {
    const auto issuer = std::ranges::find_if(others, [&](const auto& one) { return is_issuer(one, chain.back()); });
    if (issuer == others.end()) break;
    chain.push_back(*issuer);
    others.erase(issuer);
  }
  return chain;
}

// OpenSSL prefers an authority to an intermediate that the other side sends, even if the authority has expired. So
// expired ones are left out, unless there are no others: then the error of a handshake names the expiry.
void trust(SSL_CTX* context, const Certificates& authorities) {
  const auto has_expired = [now = std::time(nullptr)](const Certificate& one) { return end_of(one) < now; };
  const bool have_all_expired = std::ranges::all_of(authorities, has_expired);
  for (const Certificate& one : authorities)
    if (have_all_expired || !has_expired(one)) X509_STORE_add_cert(SSL_CTX_get_cert_store(context), one.get());
  X509_STORE_set_flags(SSL_CTX_get_cert_store(context), X509_V_FLAG_PARTIAL_CHAIN);  // need not be a root
}

}  // namespace

Result<std::shared_ptr<TlsContext>> TlsContext::load(const TlsFiles& files, const ReadText& read) {
  auto made = std::make_shared<TlsContext>();
  made->files_ = files;
  made->context_.reset(SSL_CTX_new(TLS_method()), SSL_CTX_free);
  SSL_CTX* context = made->get();
  if (context == nullptr) return fail(ErrorCode::kInvalid, "OpenSSL cannot start: " + take_tls_error());
  if (SSL_CTX_get_min_proto_version(context) < TLS1_2_VERSION) SSL_CTX_set_min_proto_version(context, TLS1_2_VERSION);
  SSL_CTX_set_cipher_list(context, "ECDHE+AESGCM:ECDHE+CHACHA20");  // Applies only to TLS 1.2.
  SSL_CTX_set_options(context, SSL_OP_NO_RENEGOTIATION | SSL_OP_NO_TICKET);
  SSL_CTX_set_session_cache_mode(context, SSL_SESS_CACHE_OFF);
  SSL_CTX_set_num_tickets(context, 0);
  SSL_CTX_set_mode(context, SSL_MODE_RELEASE_BUFFERS | SSL_MODE_NO_AUTO_CHAIN);

  Certificates authorities;
  if (files.authority.empty()) {
    SSL_CTX_set_default_verify_paths(context);
  } else {
    const std::string text = TRY(read(files.authority));
    authorities = TRY(parse_certificates(text, files.authority));
    trust(context, authorities);
  }
  if (files.certificate.empty()) return made;
  std::string text = TRY(read(files.certificate));
  TRY(made->take_certificate(text, authorities));
  if (!files.key.empty()) text = TRY(read(files.key));
  TRY(made->take_key(text, files.key.empty() ? files.certificate : files.key));
  return made;
}

Result<void> TlsContext::take_certificate(const std::string& text, const Certificates& authorities) {
  const std::string& path = files_.certificate;
  const Certificates own = TRY(parse_certificates(text, path));
  const int64_t now = std::time(nullptr);
  TRY(check_dates(own.front(), now, path));
  for (const Certificate& one : own) {
    if (end_of(one) < now) continue;  // some clients fail on it even if another chain exists
    const long taken =
        one == own.front() ? SSL_CTX_use_certificate(get(), one.get()) : SSL_CTX_add1_chain_cert(get(), one.get());
    if (taken != 1) return unusable(path, "has a certificate that OpenSSL refuses: " + take_tls_error());
  }
  Certificates chain = longest_lasting_chain(get(), now);
  if (chain.empty()) {
    // Clients may have other authorities, and then need each intermediate that leads towards them.
    chain = follow_issuers(own, authorities, now);
    for (const Certificate& one : chain)
      if (std::ranges::count(own, one) != 0 && !is_issuer(one, one)) TRY(check_dates(one, now, path));
  }
  const Certificate first = *std::ranges::min_element(chain, {}, end_of);
  expiry_ = end_of(first);
  expiring_ = first == chain.front() ? path : fmt::format("the authority {} of {}", subject_of(first), path);
  return {};
}

Result<void> TlsContext::take_key(const std::string& text, const std::string& path) {
  const std::shared_ptr<EVP_PKEY> key(
      PEM_read_bio_PrivateKey(open_pem(text).get(), nullptr, give_no_passphrase, nullptr), EVP_PKEY_free);
  if (!key && text.contains("ENCRYPTED"))
    return unusable(path, "has a key with a passphrase; remove that with `openssl pkey -in FILE -out NEW`");
  if (!key) return lacks_pem(path, text, "PRIVATE KEY");
  if (X509_check_private_key(SSL_CTX_get0_certificate(get()), key.get()) != 1 ||
      SSL_CTX_use_PrivateKey(get(), key.get()) != 1)
    return unusable(path, "has a key that does not belong to the first certificate in " + files_.certificate);
  return {};
}

Result<void> TlsContext::check_as_server(const std::string& host) const { return check("ssl_server", host); }
Result<void> TlsContext::check_as_client() const { return check("ssl_client", ""); }

Result<void> TlsContext::check(const char* role, const std::string& host) const {
  const auto trial = begin_verification(get());
  X509_STORE_CTX_set_default(trial.get(), role);
  if (!host.empty()) expect_host(X509_STORE_CTX_get0_param(trial.get()), host);
  if (X509_verify_cert(trial.get()) == 1) return {};
  if (expiry_ < std::time(nullptr)) return unusable(expiring_, "expired on " + format_date(expiry_));
  switch (const int error = X509_STORE_CTX_get_error(trial.get())) {
    case X509_V_ERR_HOSTNAME_MISMATCH:
    case X509_V_ERR_IP_ADDRESS_MISMATCH:
      return unusable(files_.certificate, fmt::format("lacks {} in its subjectAltName", host));
    case X509_V_ERR_INVALID_PURPOSE:
      return unusable(files_.certificate, "lacks serverAuth or clientAuth in its extendedKeyUsage");
    default:
      return unusable(files_.certificate,
                      fmt::format("is not vouched for by {} ({})",
                                  files_.authority.empty() ? "the system's authorities" : files_.authority,
                                  X509_verify_cert_error_string(error)));
  }
}

bool expect_host(X509_VERIFY_PARAM* parameters, const std::string& host) {
  if (X509_VERIFY_PARAM_set1_ip_asc(parameters, host.c_str()) == 1) return false;
  std::string name = host.substr(0, host.find('\0'));  // The resolver, too, stops at a NUL.
  if (name.ends_with('.')) name.pop_back();
  if (name.empty()) name = "invalid";  // An empty name would turn the check off.
  CHECK(X509_VERIFY_PARAM_set1_host(parameters, name.data(), name.size()) == 1);
  return true;
}

std::string take_tls_error() {
  const char* reason = ERR_reason_error_string(ERR_peek_error());
  ERR_clear_error();
  return reason ? reason : "unknown error";
}

std::string format_date(int64_t seconds_since_1970) { return utc_text(1000 * seconds_since_1970, "%F %R UTC"); }

}  // namespace mneme::net
