// The servers of a system, and which of them this process is. A program that uses Cluster has no hard-coded address, so
// it runs unchanged as a real process and in a simulation: runtime::main() makes a Cluster from flags, and a simulation
// from the names of its machines.
#pragma once

#include <cstdint>
#include <string>
#include <vector>

#include "core/env/network.h"

namespace mneme::message {

struct Cluster {
  std::vector<env::Address> servers;  // in the same order for all processes
  uint32_t id = 0;                    // This server's number, from 1, or 0 if this process is a client.
  env::Address listen = {};           // where this server accepts connections

  const env::Address& server(size_t number) const { return servers.at(number - 1); }
  size_t majority() const { return servers.size() / 2 + 1; }

  // The machines of sim::Builder::servers(prefix, count, ...).
  static Cluster named(const std::string& prefix, int64_t count, uint32_t id = 0) {
    constexpr uint16_t kPort = 7000;
    Cluster cluster{{}, id};
    for (int64_t n = 1; n <= count; ++n) cluster.servers.push_back({prefix + std::to_string(n), kPort});
    if (id != 0) cluster.listen = cluster.server(id);
    return cluster;
  }
};

}  // namespace mneme::message
