// The tokens of WATCH; see transactions.cc.
#pragma once

#include "core/kv/table/store.h"

namespace mneme::kv {

// True if the key may have changed since the token was given.
[[nodiscard]] bool has_changed_since(Store& store, std::string_view key, std::string_view token);

}  // namespace mneme::kv
