#include "core/service/transactions/shard_calls.h"

#include <algorithm>

#include "core/base/check.h"
#include "core/fiber/scope.h"
#include "core/store/probes.h"

namespace mneme::node {

using replica::Outcome;
using replica::Request;

OwnerOfKey ShardCalls::owners() const {
  return [this](std::string_view key) { return map_.map().owner_of_key(key); };
}

Request ShardCalls::send(GroupId group, Request request, Instant deadline) {
  send(group, {&request}, deadline);
  return request;
}

void ShardCalls::send_each(const std::vector<ShardBatches::value_type*>& batches, Instant deadline) {
  const auto send_one = [this, deadline](ShardBatches::value_type& batch) {
    std::vector<Request*> requests;
    requests.reserve(batch.second.size());
    for (Request& request : batch.second) requests.push_back(&request);
    CHECK(!requests.empty());
    send(batch.first, requests, deadline);
    CHECK(requests.back()->outcome != Outcome::kPending);
  };
  if (batches.empty()) return;
  if (batches.size() == 1) return send_one(*batches.front());
  const auto ended = fiber::with_scope(env_.scheduler, [&](fiber::Scope& scope) {
    for (auto* batch : batches) scope.spawn("commit step", [&send_one, batch] { send_one(*batch); });
  });
  CHECK(ended.has_value());
}

void ShardCalls::send(ShardBatches& batches, Instant deadline) {
  std::vector<ShardBatches::value_type*> all;
  for (auto& batch : batches) all.push_back(&batch);
  send_each(all, deadline);
}

void ShardCalls::send_joined(ShardBatches& batches, Instant deadline) {
  // A joined batch may wait for others, which would slow down a queue that moves its jobs between two shards.
  constexpr size_t kFewShards = 2;
  if (batches.size() <= kFewShards) return send(batches, deadline);
  std::vector<Request*> requests;
  for (auto& [group, batch] : batches)
    for (Request& request : batch) requests.emplace_back(&request)->group = group;
  join_(requests, deadline);

  std::vector<ShardBatches::value_type*> left;
  for (auto& batch : batches) {
    const Request& last = batch.second.back();
    if (last.outcome != Outcome::kPending && last.outcome != Outcome::kNotDone && !last.is_deferred()) continue;
    for (Request& request : batch.second) request.settle(Outcome::kPending, {});
    left.push_back(&batch);
  }
  if (left.size() < batches.size()) env_.trace.reached(Probe::commit_steps_joined);
  send_each(left, deadline);
}

bool ShardCalls::do_all_shards_answer(bool meta_too, Instant deadline) {
  ShardBatches batches;
  for (const auto& [group, shard] : map_.map().shards())
    if (meta_too || !shard.slots.empty())
      batches[group].emplace_back(std::vector<std::string>{"mneme.fetch", kv::encode_word(kv::Fetch())});
  send(batches, deadline);
  return std::ranges::all_of(batches, [](const auto& batch) { return batch.second.front().outcome == Outcome::kDone; });
}

bool ShardCalls::unlock(Unlocking& unlocking, Duration timeout) {
  for (RequestBudget budget(env_, timeout, RequestBudget::kMaxTimeouts * timeout); !unlocking.is_done();) {
    ShardBatches batches = unlocking.has_shard_locks()
                               ? unlocking.ask_shards(map_.map(), env_.tuning.group_commit_bytes)
                               : unlocking.ask(owners());
    send_joined(batches, budget.deadline());
    if (unlocking.take(batches))
      budget.note_progress();
    else if (!budget.retry())
      return false;
  }
  return true;
}

bool ShardCalls::excuse_wait(RequestBudget& budget) const {
  if (!budget.has_aged() || !dispatcher_.do_all_shards_serve()) return false;
  env_.trace.reached(Probe::lock_wait_excused);
  budget.note_wait();
  return true;
}

bool ShardCalls::await(GroupId group, const kv::Await& await, std::span<const std::string> keys, Instant deadline) {
  std::vector<std::string> words{"mneme.await", kv::encode_word(await)};
  words.insert(words.end(), keys.begin(), keys.end());
  return send(group, Request(words), deadline).outcome == Outcome::kDone;
}

}  // namespace mneme::node
