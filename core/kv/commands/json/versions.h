// For CommandTraits::find_version. With some paths, nodes of the last release would select other values, disagree among
// themselves, stall, or run out of memory. Such paths need a newer cluster version.
#pragma once

#include "core/kv/rows/text.h"

namespace mneme::kv::json {

// Every `step`-th word is a path, beginning with the first.
[[nodiscard]] uint32_t version_for_paths(Args words, size_t step = 1);

// The path is args[kAt], if there is such a word.
template <size_t kAt = 2>
uint32_t version_for_path(Args args) {
  return version_for_paths(args.size() > kAt ? args.subspan(kAt, 1) : Args());
}

}  // namespace mneme::kv::json
