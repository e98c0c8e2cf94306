#include "cmd/store/tls/node_tls.h"

#include <fmt/format.h>

#include "cmd/input/text_file.h"
#include "core/cluster/address.h"
#include "core/protocol/first_byte.h"

namespace mneme::cmd {

namespace {

constexpr Duration kCertificatePoll = 5s;
// The min interval between log lines, because there may be thousands of refusals.
constexpr Duration kTlsRefusalPause = 10s;
constexpr std::chrono::seconds kExpiryNotice = std::chrono::days(14);

}  // namespace

Result<void> check_tls_flags(const node::NodeFlags& flags) {
  if (!flags.uses_tls() &&
      (!flags.tls_key.empty() || !flags.tls_authority.empty() || flags.tls_client_certs || flags.tls_mode != "require"))
    return fail(ErrorCode::kInvalid, "TLS needs this node's certificate; give --tls-cert, or no other --tls option");
  if (flags.tls_client_certs && flags.tls_authority.empty())
    return fail(ErrorCode::kInvalid,
                "--tls-client-certs needs --tls-ca, because anyone gets a certificate from the system's authorities");
  return {};
}

Result<void> NodeTls::open(node::Config& config, const env::Workers& workers) {
  if (!flags_.uses_tls()) return {};
  if (!config.secrets.empty()) {
    host_for_peers_ = config.join.empty() || node::is_unspecified(config.listen) ? "" : config.listen.host;
    for (const node::Member& member : config.cluster)
      if (member.id == config.id) host_for_peers_ = member.address.host;
    if (!config.advertise.host.empty()) host_for_peers_ = config.advertise.host;
  }
  auto context = TRY(load());
  network_.emplace(tcp_, std::move(context),
                   net::TlsPolicy{.needs_client_certificate = flags_.tls_client_certs,
                                  .accepts_plain = flags_.tls_mode != "require",
                                  .connects_plain = flags_.tls_mode == "allow",
                                  .plain_refusal = std::string(protocol::kTlsNeeded),
                                  .on_refusal = std::bind_front(&NodeTls::log_refusal, this),
                                  .workers = &workers});
  config.certificate_expiry = [this] { return network_->context().expiry(); };
  return {};
}

// A pipe cannot be read twice, so it never counts as changed.
NodeTls::FileTimes NodeTls::file_times() const {
  auto time_of = [](const std::string& path) {
    std::error_code missing;
    return std::filesystem::is_regular_file(path, missing) ? std::filesystem::last_write_time(path, missing)
                                                           : std::filesystem::file_time_type();
  };
  return {time_of(flags_.tls_certificate), time_of(flags_.tls_key), time_of(flags_.tls_authority)};
}

// Reads a pipe only at the start, because waiting for its writer would stop the node.
Result<std::string> NodeTls::read(const std::string& path) {
  std::error_code missing;
  if (!std::filesystem::is_other(path, missing)) return read_text(path, kMaxCredentialFileBytes);
  if (!network_ && !piped_.contains(path)) piped_[path] = TRY(read_text(path, kMaxCredentialFileBytes));
  return piped_[path];
}

Result<std::shared_ptr<net::TlsContext>> NodeTls::load() {
  const FileTimes times = file_times();
  const net::TlsFiles files{flags_.tls_certificate, flags_.tls_key, flags_.tls_authority};
  auto context = TRY(net::TlsContext::load(files, std::bind_front(&NodeTls::read, this)));
  if (host_for_peers_) {
    auto accepted = context->check_as_server(*host_for_peers_);
    if (accepted && flags_.tls_client_certs) accepted = context->check_as_client();
    if (!accepted)
      return fail(ErrorCode::kInvalid, accepted.error().message + ", so other nodes would refuse this one");
  }
  loaded_ = times;
  return context;
}

void NodeTls::ask_to_reload() {
  is_asked_ = true;
  complaint_.clear();
  asked_.notify_all();
}

void NodeTls::watch() {
  while (network_) {
    warn_of_expiry();
    asked_.wait_until(loop_.timers(), loop_.now() + kCertificatePoll, [this] { return is_asked_; });
    const bool was_asked = std::exchange(is_asked_, false);
    if (was_asked || file_times() != loaded_) reload();
  }
}

void NodeTls::reload() {
  auto context = load();
  if (!context) {
    if (complaint_ != context.error().message) {
      complaint_ = context.error().message;
      env::log(trace_, env::Level::kError, "tls", "keeps the old certificates: {}", complaint_);
    }
    return;
  }
  complaint_.clear();
  network_->replace(std::move(*context));
  env::log(trace_, env::Level::kNotice, "tls", "loaded {}, valid until {}", flags_.tls_certificate,
           net::format_date(network_->context().expiry()));
}

void NodeTls::warn_of_expiry() {
  const int64_t expiry = network_->context().expiry();
  if (loop_.now() < next_warning_ || expiry - loop_.wall().ms / 1000 > kExpiryNotice.count()) return;
  next_warning_ = loop_.now() + std::chrono::days(1);
  env::log(trace_, env::Level::kWarn, "tls", "{} is valid only until {}; renew it", network_->context().expiring(),
           net::format_date(expiry));
}

void NodeTls::log_refusal(const env::Address& client, std::string_view why) {
  if (loop_.now() < next_refusal_line_) {
    ++unlogged_refusals_;
    return;
  }
  next_refusal_line_ = loop_.now() + kTlsRefusalPause;
  const uint64_t others = std::exchange(unlogged_refusals_, 0);
  env::log(trace_, env::Level::kWarn, "tls", "no connection with {}{}: {}", env::to_string(client),
           others == 0 ? "" : fmt::format(" (and {} others before it)", others), why);
}

}  // namespace mneme::cmd
