// The message layer: requests and replies that are plain structs. This header includes all of it.
//
//   struct Add {
//     using Reply = int64_t;
//     int64_t amount;
//   };
//   message::serve(env, cluster.listen, {[&](const Add& add) { return sum += add.amount; }});   // server.h
//   message::Client(env).call(cluster.server(1), Add{5}, 500ms);                               // client.h
//
// The layer uses only Env, so the same code runs in the simulator and on real sockets. It neither encrypts nor
// authenticates. docs/simulator/RUNTIME.md is the manual.
#pragma once

#include "core/fiber/mutex.h"
#include "core/message/client.h"
#include "core/message/cluster.h"
#include "core/message/file.h"
#include "core/message/server.h"
