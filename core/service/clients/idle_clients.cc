#include "core/service/clients/idle_clients.h"

#include "core/service/clients/client.h"
#include "core/service/clients/client_table.h"

namespace mneme::node {

void IdleClients::set_timeout(uint32_t seconds) {
  timeout_s_ = seconds;
  if (seconds != 0 && !armed()) env_.clock.timers().arm(*this, env_.clock.now() + 1s);
}

void IdleClients::review(fiber::Timer& timer) {
  auto& self = static_cast<IdleClients&>(timer);
  if (self.timeout_s_ == 0) return;
  const Instant before = self.env_.clock.now() - self.timeout_s_ * 1s;
  for (const auto& [id, client] : self.clients_) {
    const bool has_unsent_replies = client->subscriber != nullptr && client->subscriber->unsent_bytes() > 0;
    if (client->idle_since < before && !client->is_subscribed() && !client->is_monitor && !has_unsent_replies)
      client->stream->close();
  }
  self.set_timeout(self.timeout_s_);
}

}  // namespace mneme::node
