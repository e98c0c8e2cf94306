// Commands and replies as short texts, for tests in which several clients talk to a cluster.
//
//   Talker client(cluster, 2);
//   CHECK(client.ask("RPUSH q a b; LRANGE q 0 -1") == "2; [a b]");   // one pipeline
#pragma once

#include <algorithm>

#include "tests/unit/node/cluster.h"

namespace mneme::node {

inline std::string short_text(const Reply& reply) {
  if (reply.kind == Reply::Kind::kNull) return "nil";
  if (reply.kind == Reply::Kind::kInteger) return std::to_string(reply.integer);
  if (reply.kind < Reply::Kind::kArray) return reply.text;
  std::string text;
  for (const Reply& element : reply.elements) text += (text.empty() ? "" : " ") + short_text(element);
  return fmt::format("{}[{}]", reply.kind == Reply::Kind::kPush ? "push" : "", text);
}

class Talker {
 public:
  Talker(Cluster& cluster, uint64_t node) : cluster_(&cluster), connection_(cluster.connect(node)) {}

  // Sends inline commands that are separated by semicolons, in one write.
  void send(std::string commands) {
    std::ranges::replace(commands, ';', '\n');
    REQUIRE(connection_.send_bytes(commands + "\n"));
  }
  std::string read(ptrdiff_t replies = 1) {
    std::string text;
    for (ptrdiff_t i = 0; i < replies; ++i) {
      Env& env = cluster_->env();
      const auto reply = fiber::with_deadline(env.scheduler, env.clock.timers(), env.clock.now() + 20s,
                                              [&] { return connection_.reply(); });
      if (i != 0) text += "; ";
      text += reply ? short_text(*reply) : reply.error().code == ErrorCode::kTimeout ? "silent" : "closed";
    }
    return text;
  }
  std::string ask(const std::string& commands) {
    send(commands);
    return read(std::ranges::count(commands, ';') + 1);
  }

 private:
  Cluster* cluster_;
  ClientConnection connection_;
};

// Group 2 has all slots, with replicas on nodes 1 to 3.
inline void one_data_shard(Config& config) { config.shards = 1; }

// Runs the body once the cluster serves.
inline void with_cluster(const std::function<void(Config&)>& adjust, const std::function<void(Cluster&)>& body) {
  Cluster cluster(adjust);
  cluster.run([&] {
    REQUIRE(cluster.serves());
    body(cluster);
  });
}

inline uint64_t leader_of_data(Cluster& cluster) { return cluster.shard(1, 2)["leader"]; }

inline void crash_node(Cluster& cluster, uint64_t node, sim::CrashKind kind = sim::CrashKind::kKill) {
  cluster.in_world([&] { cluster.machine(node).crash(kind); });
}

}  // namespace mneme::node
