// The reply of FT.INFO. The client's node sends `mneme.search INDEX PERMISSIONS` to all shards. Each replies with an
// array of one bulk string, which has the members of a Description in their order.
#pragma once

#include <string>

#include "core/base/error.h"
#include "core/kv/rows/text.h"

namespace mneme::search {

struct Description {
  std::string definition;  // The stored form (core/kv/commands/indexes/schema.h).
  uint64_t keys = 0;
  uint64_t invalid_keys = 0;
  uint64_t words = 0;
  uint64_t bytes = 0;
  uint64_t unlinked_vectors = 0;

  std::string encoded() const;
  static Result<Description> merged(kv::Args parts);
  Result<void> put_reply(std::string& out, std::string_view name, bool is_resp3) const;
};

}  // namespace mneme::search
