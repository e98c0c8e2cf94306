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

#include "core/client/connection.h"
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

// Sends the password exactly as it was given. Suspends. Fails like ToolNetwork::connect() and client::give_password(),
// but kRefused only means that the node rejects the password. kNotFound: nothing listens at the address.
Result<std::unique_ptr<env::Stream>> connect(env::Network& network, const env::Address& address);

// For a client::Connection through connect(), whose errors keep their codes. `network` must outlive the result.
client::Dialer dialer_for(net::EventLoop& loop, env::Network& network, Duration silence);

// For the errors of connect() and of Asker: true if a node runs, but does not accept the password, or TLS with it
// fails.
inline bool denies_access(const Error& error) {
  return error.code == ErrorCode::kRefused || error.code == ErrorCode::kUnsupported;
}

}  // namespace mneme::cmd
