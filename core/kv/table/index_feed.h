// The interface through which a table tells search indexes (core/search) the names of changed keys.
#pragma once

#include <cstdint>
#include <string_view>

#include "core/kv/state/spaces.h"

namespace mneme::kv {

class IndexFeed {
 public:
  virtual ~IndexFeed() = default;
  // Called for each committed write of a key. Does not suspend, and has no effect on the table.
  virtual void note_change(Space space, std::string_view key) = 0;
  // Called likewise for each key that a cross-shard transaction changes in any database. `transaction` is a hash of its
  // id.
  virtual void note_transaction(uint64_t transaction, std::string_view key) = 0;
};

}  // namespace mneme::kv
