#include "core/service/frontend/disconnect.h"

#include "core/service/notify/blocking/waiter.h"

namespace mneme::node {

void disconnect_clients(Server& server, Instant deadline) {
  constexpr Duration kPollInterval = 10ms;
  while (server.clients.size() > 0 && server.env.clock.now() < deadline) {
    for (const auto& [id, client] : server.clients) {
      client->killed = true;
      // A blocked client may have popped an element already, so its connection stays open for the reply.
      if (client->waiter != nullptr)
        client->waiter->unblock(Waiter::Unblock::kTimeout);
      else if (client->idle_since != kNever || client->commands == 0)
        client->stream->close();
    }
    server.env.clock.sleep_for(server.env.scheduler, kPollInterval);
  }
}

}  // namespace mneme::node
