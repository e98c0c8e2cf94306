// What an index takes from one key.
#pragma once

#include "core/kv/commands/indexes/schema.h"
#include "core/search/index/stored_key.h"

namespace mneme::search {

struct Extraction {
  // For each attribute: strings, the texts of numbers, or the bytes of one vector.
  std::vector<std::vector<std::string>> values;
  // As in RediSearch, a key with a value of the wrong type is left out as a whole.
  bool is_flawed = false;

  uint64_t hash() const;
};

// Nothing: the key is not of the index's type. Suspends.
[[nodiscard]] std::optional<Extraction> extract(StoredKey& key, const kv::indexes::Schema& schema);
// Bytes in the order of SORTBY, for a TAG or TEXT.
[[nodiscard]] std::string sorting_text(std::string_view value, const kv::indexes::Attribute& attribute);

}  // namespace mneme::search
