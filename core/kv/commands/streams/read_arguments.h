// Finds the parts of XREAD and XREADGROUP, for routing and for the service that makes their clients wait.
//
//   XREADGROUP GROUP g c BLOCK 100 STREAMS a b > >      timeout_at 5, keys_at 7, streams 2, ids_at() 9
//
// Only the structure is examined. The command itself checks numbers and ids, and replies with the errors.
#pragma once

#include <cstddef>

#include "core/kv/rows/text.h"

namespace mneme::kv {

struct StreamReadArguments {
  size_t timeout_at = 0;  // position of the milliseconds of the last BLOCK; 0: the command does not block
  size_t keys_at = 0;     // position of the first key
  size_t streams = 0;     // number of keys, and of ids; 0: the command is malformed

  size_t ids_at() const { return keys_at + streams; }
  Args keys(Args args) const { return args.subspan(keys_at, streams); }
  Args ids(Args args) const { return args.subspan(ids_at(), streams); }
};

[[nodiscard]] inline StreamReadArguments locate_stream_read(Args args) {
  size_t timeout_at = 0;
  for (size_t at = 1; at < args.size(); ++at) {
    if (equals_ignoring_case(args[at], "streams")) {
      const size_t rest = args.size() - at - 1;
      if (rest == 0 || rest % 2 != 0) break;
      return {.timeout_at = timeout_at, .keys_at = at + 1, .streams = rest / 2};
    }
    if (equals_ignoring_case(args[at], "block")) {
      timeout_at = ++at;
    } else if (equals_ignoring_case(args[at], "count")) {
      at += 1;
    } else if (equals_ignoring_case(args[at], "group")) {
      at += 2;
    } else if (!equals_ignoring_case(args[at], "noack")) {
      break;
    }
  }
  return {};
}

}  // namespace mneme::kv
