#include "core/service/frontend/disconnect.h"

#include "core/service/notify/blocking/waiter.h"

namespace mneme::node {

void disconnect_clients(Clients& clients, Instant deadline) {
  constexpr Duration kPollInterval = 10ms;
  while (clients.table.size() > 0 && clients.local.env.clock.now() < deadline) {
    for (const auto& [id, client] : clients.table) {
      client->killed = true;
      // A blocked client may have popped an element already, so its connection stays open for the reply.
      if (client->waiter != nullptr)
        client->waiter->unblock(Waiter::Unblock::kTimeout);
      else if (client->idle_since != kNever || client->commands == 0)
        client->stream->close();
    }
    clients.local.env.clock.sleep_for(clients.local.env.scheduler, kPollInterval);
  }
}

}  // namespace mneme::node
