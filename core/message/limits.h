// Bounds on the resources that the other side of a connection can make a server or client hold. Both sides should have
// the same limits.
#pragma once

#include <cstddef>
#include <cstdint>

#include "core/base/time.h"

namespace mneme::message {

struct Limits {
  uint32_t message_bytes = 1 << 20;      // The maximum size of an encoded request or reply.
  size_t connections = 1024;             // Per server. Further connections wait to be accepted.
  size_t requests = 1024;                // How many a server handles at a time. Further requests are not done.
  size_t requests_per_connection = 128;  // Further requests wait in the connection.
  Duration idle = 60s;                   // A server closes a connection that brings no whole request for this long.
  // A connection breaks if the other machine is silent, or accepts no reply, for this long. At least 2 s.
  Duration silence = 10s;
};

}  // namespace mneme::message
