// What each shard answers to the client's node, and how that node makes one reply of it.
//
// The request is `mneme.search INDEX PERMISSIONS [QUERY OPTIONS...]`. PERMISSIONS are those of the user, or empty if
// everything is allowed. Without a query it asks for FT.INFO. A shard replies with an array of one bulk string, which
// has the members of Results or Statistics in their order.
#pragma once

#include <string>
#include <vector>

#include "core/base/error.h"
#include "core/kv/text.h"

namespace mneme::search {

// The beginning of the error of a shard whose index is not complete yet.
inline constexpr std::string_view kStillBuilding = "TRYAGAIN the index is being built";

struct Hit {
  std::string key;
  std::string nearness;  // sorts as the distance of KNN does
  std::string rank;      // sorts as the reply does; then the key decides
  double score = 0;
  std::vector<std::string> fields;  // names and values in turn
};

struct Results {
  uint64_t total = 0;
  uint64_t nearest = UINT64_MAX;  // only so many of the nearest hits of all shards count
  uint64_t offset = 0;            // among the hits
  uint64_t count = 0;
  bool shows_scores = false;
  bool shows_content = false;
  std::vector<Hit> hits;

  std::string encoded() const;
  // The hits of the reply, in their order. kCorrupt: a part is malformed.
  static Result<Results> merged(kv::Args parts);
  // In the canonical form (core/protocol/reply.h), but for one version.
  void put_reply(std::string& out, bool is_resp3) const;
};

struct Statistics {
  std::string definition;  // as it is stored (core/kv/commands/indexes/schema.h)
  uint64_t keys = 0;
  uint64_t flawed_keys = 0;
  uint64_t words = 0;
  uint64_t bytes = 0;
  uint64_t unlinked_vectors = 0;

  std::string encoded() const;
  static Result<Statistics> merged(kv::Args parts);
  Result<void> put_reply(std::string& out, std::string_view name, bool is_resp3) const;
};

}  // namespace mneme::search
