#include "core/service/loans/shard_calls.h"

#include "core/base/hash.h"
#include "core/fiber/scope.h"
#include "core/service/backoff.h"
#include "core/service/elements.h"

namespace mneme::node {

using replica::Outcome;
using replica::Request;

GroupId ShardCalls::owner_of(std::string_view key) const { return map_.map().owner_of_key(key); }

Outcome ShardCalls::send(GroupId group, const std::vector<Request*>& requests, Instant deadline) {
  for (Backoff backoff;;) {
    replica::Call call(env_.scheduler, group, dispatcher_.next_origin(), requests);
    call.epoch = dispatcher_.epoch_of(group);
    dispatcher_.attempt(call, Dispatcher::Place::kLeader, deadline);
    if (call.outcome != Outcome::kNotDone || !backoff.sleep(env_, deadline)) return call.outcome;
  }
}

Request ShardCalls::send(GroupId group, const std::vector<std::string>& words, Instant deadline) {
  Request request(words);
  send(group, {&request}, deadline);
  return request;
}

void ShardCalls::send(ShardBatches& batches, Instant deadline) {
  const auto send_one = [this, deadline](ShardBatches::value_type& batch) {
    std::vector<Request*> requests;
    requests.reserve(batch.second.size());
    for (Request& request : batch.second) requests.push_back(&request);
    send(batch.first, requests, deadline);
  };
  if (batches.size() == 1) return send_one(*batches.begin());
  const auto ended = fiber::with_scope(env_.scheduler, [&](fiber::Scope& scope) {
    for (auto& batch : batches) scope.spawn("loan call", [&send_one, &batch] { send_one(batch); });
  });
  CHECK(ended.has_value());
}

bool ShardCalls::give_back(const kv::LoanId& loan, kv::Repayments repayments, kv::Age reserving, Instant deadline) {
  for (Backoff backoff; !repayments.empty();) {
    std::map<GroupId, kv::Repayments> by_owner;
    for (const kv::Repayment& one : std::exchange(repayments, {})) by_owner[owner_of(one.key)].push_back(one);
    ShardBatches batches;
    for (const auto& [group, some] : by_owner)
      batches[group].emplace_back(std::vector<std::string>{
          "mneme.return", kv::encode_word(kv::Return{loan, reserving, some}), std::string(some.front().key)});
    send(batches, deadline);
    for (const auto& [group, some] : by_owner)
      if (!batches[group].front().succeeded()) repayments.insert(repayments.end(), some.begin(), some.end());
    if (!repayments.empty() && !backoff.sleep(env_, deadline)) return false;
  }
  return true;
}

bool ShardCalls::await(GroupId group, const kv::Await& await, std::span<const std::string> keys, Instant deadline) {
  std::vector<std::string> words{"mneme.await", kv::encode_word(await)};
  words.insert(words.end(), keys.begin(), keys.end());
  return send(group, words, deadline).outcome == Outcome::kDone;
}

std::string_view bulk_reply_of(const Request& request) {
  std::string_view reply = request.text;
  if (request.outcome != Outcome::kDone || !reply.starts_with('$')) return {};
  return take_element(reply).value_or(Element{}).text.value_or("");
}

}  // namespace mneme::node
