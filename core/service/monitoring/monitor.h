// MONITOR: shows the commands of this node's clients as they arrive, except those of administrators; and the
// commands of the scripts that its replicas apply.
//
// A monitor is a subscriber (core/service/clients/subscriptions.h), so one that reads too slowly is disconnected.
#pragma once

#include <memory>
#include <set>
#include <string>

#include "core/env/env.h"
#include "core/kv/effects/script_calls.h"
#include "core/replica/announcer.h"
#include "core/service/monitoring/latency.h"
#include "core/service/monitoring/traffic_sample.h"

namespace mneme::node {

class ClientTable;
struct Stats;

class Monitors final : public replica::ScriptWatcher {
 public:
  // All references outlive this object.
  Monitors(Env& env, const ClientTable& clients, replica::Announcer& announcer, Stats& stats, Latency& latency);
  ~Monitors() override;
  Monitors(const Monitors&) = delete;
  Monitors& operator=(const Monitors&) = delete;

  void add(Client& client);
  bool is_empty() const { return ids_.empty(); }
  // Shortens long commands, and hides passwords.
  void show(const Client& client, const kv::CommandSpec& spec, kv::Args args);

  // The commands of scripts count in the statistics, too, and SLOWLOG has them if it logs everything.
  bool wants_words() const override {
    return !is_empty() || latency_.settings.slower_than_us == 0 || !sample.expired();
  }
  void called(const kv::ScriptCalls& calls, bool is_counted, uint64_t connection) override;

  std::weak_ptr<TrafficSample> sample;  // While the sample exists, it gets the node's units.

 private:
  void push(uint8_t database, std::string_view origin, kv::Args args, size_t secrets_from, uint64_t skipped);

  Env& env_;
  const ClientTable& clients_;
  replica::Announcer& announcer_;
  Stats& stats_;
  Latency& latency_;
  std::set<uint64_t> ids_;  // The ids of the monitoring clients. Some may have disconnected.
};

}  // namespace mneme::node
