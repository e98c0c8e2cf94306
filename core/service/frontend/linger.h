// Lets a client finish writing before the node closes the connection because of an error.
//
// Many clients write a whole request or pipeline before they read. If the node closed the connection at once, their
// write would fail with a broken pipe, and they would never see the error (RFC 9112, section 9.6).
//
//   (void)stream.write(error);
//   linger(env, stream);   // then close the stream
#pragma once

#include "core/env/env.h"

namespace mneme::node {

inline constexpr Duration kLingerSilence = 500ms;
inline constexpr Duration kMaxLinger = 10s;

// Reads and drops the client's bytes until the client closes the connection or sends nothing for kLingerSilence, but
// for at most kMaxLinger. Suspends.
void linger(Env& env, env::Stream& stream);

}  // namespace mneme::node
