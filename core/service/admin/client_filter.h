// The filters of CLIENT LIST and CLIENT KILL, such as `TYPE pubsub NOT-USER default`. A client must pass all of
// them. A repeated filter replaces the earlier one, but ids add up.
#pragma once

#include <functional>
#include <map>
#include <optional>
#include <set>
#include <string>
#include <vector>

#include "core/service/clients/clients.h"

namespace mneme::node {

class ClientFilter {
 public:
  // The message of an error is the reply for the client. `clients` and the bytes of `words` must outlive the filter.
  static Result<ClientFilter> parse(const Clients& clients, kv::Args words);

  bool accepts(const Client& client) const;

  std::optional<bool> skips_caller;      // SKIPME
  std::optional<bool> covers_all_nodes;  // NODES ALL or THIS; also true if ID names a client of another node

 private:
  using Test = std::function<bool(const Client&)>;

  Result<void> parse_ids(const Clients& clients, kv::Args& words, bool is_negated);

  std::map<std::string, Test> tests_;  // Keyed by the filter's name in lower case.
  std::set<uint64_t> ids_;
  std::set<uint64_t> other_ids_;  // NOT-ID
};

}  // namespace mneme::node
