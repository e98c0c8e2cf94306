// TLS of `mneme node`: the checks of its options, and the renewal of its certificates while it runs.
//
//   NodeTls tls(flags, loop, trace, tcp);
//   TRY(tls.open(config, workers));        // then give network() to the node
//   scope.spawn_daemon("tls", [&] { tls.watch(); });
#pragma once

#include <array>
#include <filesystem>
#include <map>
#include <optional>
#include <string>

#include "core/env/trace.h"
#include "core/fiber/sync.h"
#include "core/service/admin/config/options.h"
#include "net/event_loop.h"
#include "net/tls.h"

namespace mneme::cmd {

// Fails with kInvalid if the flags do not fit together.
Result<void> check_tls_flags(const node::NodeFlags& flags);

class NodeTls {
 public:
  // All references outlive this object.
  NodeTls(const node::NodeFlags& flags, net::EventLoop& loop, env::Trace& trace, net::TcpNetwork& tcp)
      : flags_(flags), loop_(loop), trace_(trace), tcp_(tcp), asked_(loop.scheduler()) {}

  // Fails with kInvalid if the files are unusable, or the node's peers would refuse them.
  Result<void> open(node::Config& config, const env::Workers& workers);
  env::Network& network() { return network_ ? static_cast<env::Network&>(*network_) : tcp_; }

  // Loads the files again when they change, or after ask_to_reload(). Keeps the old certificates if the new ones are
  // unusable. Warns before the certificate or one of its authorities expires. Suspends until it is cancelled.
  void watch();
  void ask_to_reload();

 private:
  using FileTimes = std::array<std::filesystem::file_time_type, 3>;
  FileTimes file_times() const;
  Result<std::string> read(const std::string& path);
  Result<std::shared_ptr<net::TlsContext>> load();
  void reload();
  void warn_of_expiry();
  void log_refusal(const env::Address& client, std::string_view why);

  const node::NodeFlags& flags_;
  net::EventLoop& loop_;
  env::Trace& trace_;
  net::TcpNetwork& tcp_;
  std::optional<net::TlsNetwork> network_;
  // The host that peers check in the certificate. Nullopt if the node takes no peers; empty if the flags do not name
  // it.
  std::optional<std::string> host_for_peers_;
  FileTimes loaded_{};                        // The modification times of the files in use.
  std::string complaint_;                     // The last logged error about newer files.
  std::map<std::string, std::string> piped_;  // The text that was read from each pipe, keyed by path.
  fiber::Condition asked_;
  bool is_asked_ = false;
  Instant next_warning_;
  Instant next_refusal_line_;
  uint64_t unlogged_refusals_ = 0;
};

}  // namespace mneme::cmd
