// An index of 64 keys. The six bits of a key's number say which of the tags t0 to t2 and of the words w0 to w2 it has.
#pragma once

#include <bitset>

#include "core/search/query/matching.h"
#include "tests/unit/search/values.h"

namespace mneme::search::testing {

using KeySet = std::bitset<64>;

struct SmallIndex {
  static constexpr std::string_view kSchema[] = {
      "SCHEMA", "tag", "TAG",  "text",    "TEXT", "number", "NUMERIC",         "vector", "VECTOR",
      "FLAT",   "6",   "TYPE", "FLOAT32", "DIM",  "1",      "DISTANCE_METRIC", "L2"};

  SmallIndex() {
    for (size_t key = 0; key < KeySet().size(); ++key) {
      ValuesByAttribute values{{}, {""}, {std::to_string(key)}, {}};
      for (size_t bit = 0; bit < 3; ++bit) {
        if ((key >> bit & 1) != 0) values[0].push_back("t" + std::to_string(bit));
        if ((key >> (bit + 3) & 1) != 0) values[1][0] += " w" + std::to_string(bit);
      }
      put_values(index, std::to_string(key), values, footprint);
    }
  }

  KeySet matches(const Condition& condition) {
    KeySet keys;
    for (const Id id : matches_of(condition, index, *index.view().ids, pace).list())
      keys.set(std::stoul(index.key_of(id)));
    return keys;
  }

  Tuning tuning{.bucket_numbers = 4};
  storage::Pace pace;
  size_t bytes = 0;
  size_t all_bytes = 0;
  Footprint footprint{bytes, all_bytes, SIZE_MAX, pace};
  Blueprint blueprint{kv::indexes::parse_schema(kSchema).value(), tuning};
  Index index{blueprint};
};

}  // namespace mneme::search::testing
