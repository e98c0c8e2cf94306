// SET and GET for any store that speaks RESP, with the redirections MOVED and ASK of Redis Cluster.
#pragma once

#include "sim/guest/protocols/protocol.h"

namespace mneme::sim::guest {

// Suspends. After an error, the outcome is unknown.
Result<KeyReply> ask_by_resp(env::Stream& stream, const KeyRequest& request);

}  // namespace mneme::sim::guest
