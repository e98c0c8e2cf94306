// Connects command-line tools to nodes, and authenticates them if a password was given.
//
//   add_password(*sub_command);                                   // defines --password, --user and --tls*
//   ToolNetwork network(loop);
//   auto stream = TRY(connect(network, {"127.0.0.1", 6399}));     // sends AUTH if there is a password
#pragma once

#include <CLI/CLI.hpp>
#include <memory>
#include <optional>
#include <string>

#include "core/env/network.h"
#include "net/tcp.h"
#include "net/tls.h"

namespace mneme::cmd {

// Adds the options for access to a sub-command, each with its variable, such as MNEME_PASSWORD.
void add_password(CLI::App& app);
// The password from the option or the variable; empty: none.
const std::string& password();
const std::string& user();  // empty: the default user
bool uses_tls();

// TCP, with TLS if an option asks for it.
class ToolNetwork final : public env::Network {
 public:
  explicit ToolNetwork(net::EventLoop& loop) : tcp_(loop) {}
  Result<std::unique_ptr<env::Listener>> listen(const env::Address& address) override { return tcp_.listen(address); }
  // Also kUnsupported: a certificate of either side is unusable.
  Result<std::unique_ptr<env::Stream>> connect(const env::Address& address) override;

 private:
  net::TcpNetwork tcp_;
  std::optional<net::TlsNetwork> tls_;
};

// A password from `$(cat FILE)` may have a byte order mark or end with a line break. If it does and the node rejects
// it, password() is from now on without them. connect() calls this. Fails like env::Network::connect(). Suspends.
Result<void> choose_password(env::Network& network, const env::Address& address);

// Fails like env::Network::connect(), and with kRefused if the node rejects the password. Suspends.
Result<std::unique_ptr<env::Stream>> connect(env::Network& network, const env::Address& address);

// True if a node runs, but does not accept the password, or TLS with it fails.
inline bool denies_access(const Error& error) {
  if (error.code == ErrorCode::kRefused) return !error.message.starts_with("cannot connect");
  return error.code == ErrorCode::kUnsupported || error.message.starts_with("TLS with");
}

}  // namespace mneme::cmd
