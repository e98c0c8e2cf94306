#include "core/service/transactions/barrier.h"

#include <algorithm>

#include "core/transport/backoff.h"

namespace mneme::node {

ClusterBarrier::Replies ClusterBarrier::send(const kv::BarrierChange& change, Instant deadline) {
  ShardBatches batches;
  for (const auto& [group, shard] : map_.map().shards())
    if (!shard.slots.empty())
      batches[group].emplace_back(std::vector<std::string>{"mneme.barrier", kv::encode_word(change)});
  calls_.send(batches, deadline);
  Replies replies;
  for (const auto& [group, requests] : batches)
    if (const auto reply = reply_of<kv::BarrierReply>(requests.front())) replies[group] = *reply;
  return replies;
}

bool ClusterBarrier::has_stood(const Replies& replies) const {
  uint64_t slots = 0;
  for (const auto& [group, reply] : replies)
    if (const auto end = ends_ms_.find(group);
        end != ends_ms_.end() && end->second == reply.until_ms && end->second != 0)
      slots += reply.slots;
  return slots == kSlots;
}

bool ClusterBarrier::raise(Instant deadline) {
  for (Backoff backoff;;) {
    const Replies replies = send(terms_, deadline);
    for (const auto& [group, reply] : replies)
      if (ends_ms_.try_emplace(group, reply.until_ms).first->second != reply.until_ms) return false;
    const auto locked = std::ranges::find_if(replies, [](const auto& one) { return one.second.oldest_lock_id != 0; });
    if (locked == replies.end() && has_stood(replies)) return true;
    if (locked != replies.end() ? !calls_.await(locked->first, {.lock_id = locked->second.oldest_lock_id}, {}, deadline)
                                : !backoff.sleep(env_, deadline))
      return false;
  }
}

bool ClusterBarrier::lift(Instant deadline) { return has_stood(send({.id = terms_.id}, deadline)); }

}  // namespace mneme::node
