// How long a pending entry or a consumer has been idle.
#pragma once

#include <algorithm>

#include "core/kv/commands/streams/stream.h"

namespace mneme::kv::streams {

// The changes of a cross-shard transaction carry its time, which can be a little ahead of this shard's.
inline int64_t idle_ms_since(const Store& store, int64_t then_ms, int64_t now_ms) {
  return store.rules->effects_at_participants ? std::max<int64_t>(now_ms - then_ms, 0) : now_ms - then_ms;
}

}  // namespace mneme::kv::streams
