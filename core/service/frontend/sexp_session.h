// Serves one client of the S-expression protocol (core/protocol/sexp.h). Each frame of commands is executed in order as
// one batch, and answered by one frame.
#pragma once

#include <string>

#include "core/service/server/server.h"

namespace mneme::node {

// Suspends until the client leaves. `buffer`: the bytes already read from the stream.
void serve_sexp(Server& server, Client& client, env::Stream& stream, std::string buffer);

}  // namespace mneme::node
