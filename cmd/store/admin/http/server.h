// An HTTP server with one fiber and one request per connection.
//
// A connection beyond kMaxConnections closes the oldest one, so idle or slow clients cannot keep a probe out.
#pragma once

#include <functional>

#include "cmd/store/admin/http/message.h"
#include "core/env/env.h"

namespace mneme::cmd::http {

inline constexpr size_t kMaxConnections = 32;
inline constexpr size_t kMaxDescriptors = kMaxConnections + 2;  // with the listener, and the connection just accepted
inline constexpr Duration kRequestTime = 5s;                    // The time that a client has to send its request.
inline constexpr Duration kConnectionTime = 30s;                // The max lifetime of a connection.

// May suspend, and may be cancelled.
using Handler = std::function<Response(const Request&)>;

// Serves until the fiber is cancelled, or the listener fails.
Result<void> serve(Env& env, env::Listener& listener, const Handler& handler);

}  // namespace mneme::cmd::http
