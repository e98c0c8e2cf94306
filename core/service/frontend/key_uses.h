// Completes the replies of OBJECT IDLETIME and OBJECT FREQ.
//
// A shard only tells whether the key exists, because its replies must be equal on all replicas. When a key was used is
// known only to all nodes together (core/service/upkeep/eviction/data_census.h), so the client's node asks them.
//
//   const KeyUses uses(server, requests);   // before a later request of the batch uses the key; may suspend
//   ...                                     // execute the requests
//   uses.complete_replies();
#pragma once

#include <span>
#include <vector>

#include "core/service/server/server.h"

namespace mneme::node {

class KeyUses {
 public:
  // The requests outlive this object.
  KeyUses(Server& server, std::span<replica::Request* const> requests);
  void complete_replies() const;

 private:
  std::span<replica::Request* const> requests_;  // Empty if no request is OBJECT IDLETIME or OBJECT FREQ.
  std::vector<kv::KeyUse> uses_;                 // One for each such request, as of before the batch.
  bool counts_uses_ = false;                     // the policy is LFU
};

}  // namespace mneme::node
