// The options of `mneme node`. node.cc checks them against each other, and makes the node's configuration of them.
#pragma once

#include <CLI/CLI.hpp>
#include <cstdint>
#include <string>
#include <vector>

#include "cmd/store/tls/node_tls.h"
#include "core/base/limits.h"
#include "core/cluster/config.h"

namespace mneme::cmd {

// The default of --max-memory, in percent of the machine's memory. The rest is for the operating system's cache of the
// sorted files, and for other programs.
inline constexpr size_t kDefaultMemoryPercent = 45;

// The arguments of the options that add_node_options() describes.
struct NodeFlags {
  uint64_t id = 0;  // 0: not given
  std::string listen = "127.0.0.1:6399";
  std::string advertise;
  std::string admin;  // empty: no HTTP port
  std::string data = "./mneme-data";
  std::vector<std::string> cluster;
  std::vector<std::string> join;
  std::vector<std::string> founders;
  std::string secret_file;
  uint32_t cluster_version = node::kClusterVersion;
  uint32_t shards = 0;  // 0: not given
  uint32_t copies = 0;  // the replication factor; 0: not given
  std::string rack;
  bool no_balance = false;
  bool accept_loss = false;
  std::string lost_after = "5m";
  uint64_t split_bytes = node::Config().split_bytes;
  uint64_t split_writes = node::Config().split_writes_per_second;
  uint64_t snapshot_bytes_per_second = node::Config().snapshot_bytes_per_second;
  std::string io = "adaptive";
  std::string log = "info";
  std::string log_format = "text";
  std::vector<std::string> log_probes;
  int64_t election_timeout_ms = 1000;
  int64_t heartbeat_ms = 200;
  int64_t request_timeout_ms = 5000;
  int64_t client_silence_ms = node::Config().client_silence / 1ms;
  int64_t lease_ms = 0;        // 0: no leases
  uint32_t max_drift_ppm = 0;  // 0: not given
  std::string max_memory;      // empty: not given
  uint64_t max_clients = limits::kMaxClients;
  std::string password;
  std::string password_file;
  bool unlock_default = false;
  bool no_auth = false;
  NodeTlsFlags tls;
  std::string keyspace = "all";
  std::string events;
  uint64_t segment_bytes = 16 * limits::kMiB;  // a start reads a whole segment into memory
  uint64_t checkpoint_bytes = 64 * limits::kMiB;
  int64_t slow_turns_ms = 0;  // 0: do not measure
};

void add_node_options(CLI::App& app, NodeFlags& flags);

// A gap in a list of nodes is the sign of an unset variable, as in $N1,$N2,$N3. The rest would found a smaller cluster.
[[nodiscard]] bool has_empty_entry(const std::vector<std::string>& list);

}  // namespace mneme::cmd
