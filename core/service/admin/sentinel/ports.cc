#include "core/service/admin/sentinel/ports.h"

#include <fmt/format.h>

#include "core/cluster/address.h"

namespace mneme::node {

std::optional<std::string> refusal_on_sentinel_port(const kv::CommandSpec& spec) {
  if (spec.group == "connection" || spec.is(kv::kForSubscribers) || spec.is(kv::kForSentinels)) return std::nullopt;
  return fmt::format("ERR unknown command '{}': this port is only a Sentinel; ask it for the master's address",
                     spec.name);
}

void follow_sentinel_ports(Server& server) {
  for (;; server.local.env.clock.sleep_for(server.local.env.scheduler, server.local.env.tuning.member_pause)) {
    for (const std::string& answer : server.local.peers.broadcast.ask({&kSentinelPortRequest, 1})) {
      Reader reader(answer);
      const auto node = reader.id<NodeId>();
      if (reader.ok() && server.local.map.map().node(node) != nullptr)
        server.sentinel_ports[node] = as_text(reader.raw(reader.remaining()));
    }
  }
}

std::string answer_about_sentinel_port(const Server& server) {
  std::string answer;
  Writer(answer).id(server.local.identity.node);
  env::Address address = server.local.config.sentinel;
  const shard::Node* self = server.local.map.map().node(server.local.identity.node);
  if (address.host.empty() || self == nullptr) return answer;
  if (is_unspecified(address) || address.host == server.local.config.listen.host) {
    const auto advertised = env::parse_address(self->client_address);
    if (!advertised) return answer;
    address.host = advertised->host;
  }
  return answer + env::to_string(address);
}

}  // namespace mneme::node
