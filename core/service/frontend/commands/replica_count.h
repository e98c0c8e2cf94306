// WAIT and WAITAOF: counts the replicas that have a connection's writes on their disks.
//
// For each shard that the connection has written to, a read finds an index that is at least that of its last write.
// Then all nodes are asked how far their replicas have come. As in Redis, the count leaves one replica out: the
// primary.
//
//   request    kReplicasRequest; for each shard its group u64 and the index u64
//   answer     for each shard a u8: 1 if this node has that entry, committed and durable
#pragma once

#include <string>
#include <string_view>

#include "core/service/server/server.h"

namespace mneme::node {

inline constexpr char kReplicasRequest = 'R';

// For Client::written_slots, which has one bit for each 64th of the slots.
inline uint64_t written_slots_of(const replica::Request& request) {
  if (!request.spec->is(kv::kWrite) || request.outcome != replica::Outcome::kDone) return 0;
  const bool may_have_parts = request.spec->traits.gather != kv::Gather::kNone && request.words.size() > 2;
  return may_have_parts || request.spec->is(kv::kAllKeys) ? UINT64_MAX
                                                          : uint64_t{1} << (request.slot / (kSlots / 64) % 64);
}

// Appends the reply of either command. Suspends. With `may_wait`, until the count is reached, the command's timeout has
// passed, or the client is killed.
void put_replica_count(Server& server, Client& client, kv::Args args, bool may_wait, std::string& out);

// Fails with kCorrupt if the request is malformed. Does not suspend.
Result<std::string> answer_about_replicas(const Server& server, std::string_view peer_request);

}  // namespace mneme::node
