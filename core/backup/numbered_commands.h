// Sends commands to a cluster so that each runs once, even if a connection or a leader fails (core/kv/state/session.h).
//
//   TRY(commands.begin(database));
//   commands.window().add({"INCR", "a"});    // one command after each begin()
//   const std::vector<int64_t> replies = TRY(commands.send());
//
// The commands of one send() may run in any order. Errors: those of remote.h.
#pragma once

#include "core/backup/remote.h"

namespace mneme::backup {

class NumberedCommands {
 public:
  NumberedCommands(env::Clock& clock, RemoteCluster& cluster) : clock_(clock), cluster_(cluster) {}

  Result<void> begin(uint8_t database);  // may suspend
  client::Commands& window() { return window_; }
  // Call after begin(). Returns an id that no other command in the cluster has.
  std::string id_of_command() const;
  bool is_full(size_t max_bytes) const;  // If true, send() must follow.
  // Each command must reply with an integer. Suspends.
  Result<std::vector<int64_t>> send();

 private:
  env::Clock& clock_;
  RemoteCluster& cluster_;
  client::Commands window_;  // begins with the session and database, because a retry uses another connection
  uint8_t database_ = 0;     // The database of the window's last command.
  std::string session_;
  Instant session_end_{INT64_MIN};
  uint64_t numbered_ = 0;
  uint64_t answered_ = 0;
};

}  // namespace mneme::backup
