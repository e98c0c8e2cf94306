#include "cmd/store/connect.h"

#include <fmt/format.h>

#include "cmd/input/credentials.h"
#include "cmd/store/tls/files.h"
#include "cmd/store/tool_flags.h"
#include "core/client/connection.h"

namespace mneme::cmd {

namespace {

std::string& given() {
  static std::string password;
  return password;
}

struct AccessFlags {
  std::string user;
  bool tls = false;
  net::TlsFiles files;
};

AccessFlags& access_flags() {
  static AccessFlags flags;
  return flags;
}

}  // namespace

void add_password(CLI::App& app) {
  app.add_option("-a,--password", given(),
                 "password of the nodes; MNEME_PASSWORD is safer, because other users\n"
                 "can see the command line while the program starts")
      ->envname("MNEME_PASSWORD");
  add_password_file(app);
  AccessFlags& flags = access_flags();
  app.add_option("--user", flags.user, "user whose password that is")->envname("MNEME_USER");
  app.add_flag("--tls", flags.tls, "connect with TLS; each of the next options implies it")->envname("MNEME_TLS");
  app.add_option("--tls-ca", flags.files.authority, "PEM file with the nodes' authorities; default: the system's")
      ->envname("MNEME_TLS_CA");
  app.add_option("--tls-cert", flags.files.certificate, "PEM file with a client certificate")
      ->envname("MNEME_TLS_CERT");
  app.add_option("--tls-key", flags.files.key, "PEM file with its key, unless that is in --tls-cert")
      ->envname("MNEME_TLS_KEY");
}

const std::string& user() { return access_flags().user; }

bool uses_tls() {
  const net::TlsFiles& files = access_flags().files;
  return access_flags().tls || !(files.authority + files.certificate + files.key).empty();
}

Result<std::unique_ptr<env::Stream>> ToolNetwork::connect(const env::Address& address) {
  if (!uses_tls()) return tcp_.connect(address);
  static const auto context = load_tls(access_flags().files);
  if (!context) return fail(ErrorCode::kUnsupported, context.error().message);
  if (!tls_) tls_.emplace(tcp_, *context);
  return tls_->connect(address);
}

const std::string& password() { return given(); }

Result<std::unique_ptr<env::Stream>> connect(env::Network& network, const env::Address& address) {
  Result<std::unique_ptr<env::Stream>> stream = network.connect(address);
  if (!stream && stream.error().code == ErrorCode::kRefused) stream.error().code = ErrorCode::kNotFound;
  if (!stream || (password().empty() && user().empty())) return stream;
  Result<void> accepted = client::give_password(**stream, password(), user());
  if (accepted) return stream;
  if (accepted.error().code == ErrorCode::kRefused) accepted.error().message += hint_for_rejected(password());
  return std::unexpected(std::move(accepted).error());
}

client::Dialer dialer_for(net::EventLoop& loop, env::Network& network, Duration silence) {
  return {.scheduler = loop.scheduler(),
          .clock = loop,
          .connect = [&network](const env::Address& address) { return connect(network, address); },
          .silence = silence,
          .is_strict = true,
          .keeps_errors = true};
}

}  // namespace mneme::cmd
