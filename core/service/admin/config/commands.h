// CONFIG GET and CONFIG SET, for the settings in the rows of options.h.
#pragma once

#include <map>
#include <optional>
#include <string>

#include "core/service/admin/config/eviction_settings.h"
#include "core/service/server/server.h"

namespace mneme::node {

// The settings that can change while a node runs. CONFIG SET edits a copy and applies it only if all arguments are
// valid.
struct LiveSettings {
  size_t max_memory_bytes = 0;
  std::optional<std::string> password;  // Nullopt if unchanged.
  LatencySettings latency;
  uint32_t idle_timeout_s = 0;
  uint64_t tracked_keys = 0;
  std::string zone;
  std::map<std::string_view, std::string> ignored;
  std::optional<kv::EventFilter> filter;  // Nullopt if unchanged, so other nodes need not be told.
  EvictionChange eviction;
  uint32_t databases = 0;
};

void config_get(Server& server, Client& client, kv::Args args, std::string& out);
void config_set(Server& server, Client& client, kv::Args args, std::string& out);  // may suspend

}  // namespace mneme::node
