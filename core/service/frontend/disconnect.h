// Ends the connections of all clients without losing the reply to a running command.
#pragma once

#include "core/service/clients/clients.h"

namespace mneme::node {

// Disconnects idle, subscribed and blocked clients at once, and the others after their replies. Suspends until no
// client is left, but not beyond `deadline`.
void disconnect_clients(Clients& clients, Instant deadline);

}  // namespace mneme::node
