// What the other side of a connection can make a server or client hold. Both sides should have the same limits.
#pragma once

#include <cstddef>
#include <cstdint>

#include "core/base/time.h"

namespace mneme::message {

struct Limits {
  uint32_t message_bytes = 1 << 20;      // of an encoded request or reply
  size_t connections = 1024;             // of a server; further ones wait to be accepted
  size_t requests = 1024;                // that a server handles at a time; further ones are not done
  size_t requests_per_connection = 128;  // further ones wait in the connection
  Duration idle = 60s;                   // a server closes a connection that brings no whole request for so long
  Duration silence = 10s;  // a connection breaks if the other machine is silent, or takes no reply; at least 2 s
};

}  // namespace mneme::message
