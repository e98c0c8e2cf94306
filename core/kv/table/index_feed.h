// All that a table knows of search indexes (core/search): somebody wants the names of the keys that have changed.
#pragma once

#include <string_view>

#include "core/kv/spaces.h"

namespace mneme::kv {

class IndexFeed {
 public:
  virtual ~IndexFeed() = default;
  // For each committed write of a key. Does not suspend, and has no effect on the table.
  virtual void note_change(Space space, std::string_view key) = 0;
};

}  // namespace mneme::kv
