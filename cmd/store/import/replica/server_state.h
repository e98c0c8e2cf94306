// What a server of the source says about its replication, in INFO and CLUSTER NODES.
#pragma once

#include <map>
#include <optional>
#include <string>
#include <vector>

#include "core/env/network.h"

namespace mneme::cmd::importing {

using InfoFields = std::map<std::string, std::string>;
[[nodiscard]] InfoFields parse_info(const std::string& text);

struct ServerState {
  struct Replica {
    env::Address address;
    int64_t silent_s;  // Seconds since its last acknowledgement; INT64_MAX during its first copy.
  };

  std::string history;         // The replication id.
  std::string former_history;  // the id before the last failover or restart; empty: none
  int64_t offset = 0;
  int64_t changes = 0;                 // counts the writes of clients since the last save
  std::optional<env::Address> master;  // Set if the server is a replica.
  std::optional<bool> was_replica;     // True if it has been a replica since its start. Redis 6 does not tell.
  bool has_lost_master = false;
  bool is_failing_over = false;
  bool is_shutting_down = false;
  bool needs_replicas = false;    // min-replicas-to-write is set
  std::vector<Replica> replicas;  // Only replicas with a port, which excludes imports.

  static ServerState parse(InfoFields info);
};

// Takes a server's reply to CLUSTER NODES. Returns true if the server is a master, and has other slots than `slots` or
// is moving some.
[[nodiscard]] bool has_other_slots(const std::string& nodes, const std::vector<uint16_t>& slots);

}  // namespace mneme::cmd::importing
