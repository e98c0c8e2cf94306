#include "cmd/store/import/target.h"

#include <algorithm>

#include "core/client/topology.h"

namespace mneme::cmd::importing {

using protocol::Reply;

Result<void> Target::open() {
  const env::Address first = nodes_.front();
  Pipeline node = TRY(Pipeline::open(dialer_, first));
  const Reply info = TRY(node.call({"INFO"}));
  if (!info.text.contains("mneme_version:"))
    return fail(ErrorCode::kRefused, env::to_string(first) + " is no node of Mneme");
  if (info.text.contains("cluster_enabled:0")) return {};
  client::Topology topology;
  TRY(retry(0, [&]() -> Result<void> { return topology.learn(TRY(pipeline_->call({"CLUSTER", "SLOTS"})), first); }));
  pipeline_.reset();  // a connection that has asked for the slots gets MOVED
  std::ranges::remove_copy(topology.nodes(), std::back_inserter(nodes_), first);
  return {};
}

// Not by DBSIZE, which with --keyspace led counts only some shards.
Result<bool> Target::has_keys(uint32_t database) {
  Reply key;
  TRY(retry(database, [&]() -> Result<void> {
    key = TRY(pipeline_->call({"RANDOMKEY"}));
    return {};
  }));
  return key.kind != Reply::Kind::kNull;
}

Result<std::vector<std::string>> Target::execute(uint32_t database, size_t units, const PutUnit& put) {
  std::vector<std::string> exceeded(units);
  TRY(retry(database, [&]() -> Result<void> {
    Commands commands;
    std::vector<size_t> bounds{0};
    for (size_t unit = 0; unit < units; ++unit) {
      commands.add({"SESSION", "SEQ", std::to_string(answered_ + 1 + unit), "ACK", std::to_string(answered_)});
      put(unit, commands);
      bounds.push_back(commands.count);
    }
    const std::vector<Reply> replies = TRY(pipeline_->exchange(commands));
    for (size_t unit = 0; unit < units; ++unit)
      exceeded[unit] = TRY(exceeded_limit(std::span(replies).first(bounds[unit + 1]).subspan(bounds[unit])));
    return {};
  }));
  answered_ += units;
  return exceeded;
}

// Looks for the first error, also in the reply to EXEC. Fails unless that error concerns only one value.
Result<std::string> Target::exceeded_limit(std::span<const Reply> replies) const {
  for (const Reply& reply : replies) {
    if (std::string inner = TRY(exceeded_limit(reply.elements)); !inner.empty()) return inner;
    if (!is_error(reply)) continue;
    if (!reply.text.contains("a collection must fit") && !reply.text.contains("exceeds maximum allowed size"))
      return pipeline_->refusal(reply.text);
    return reply.text.substr(reply.text.find(' ') + 1);
  }
  return "";
}

Result<void> Target::retry(uint32_t database, const std::function<Result<void>()>& step) {
  constexpr Duration kPause = 100ms;
  env::Clock& clock = dialer_.clock;
  for (Instant deadline = kNever;; clock.sleep_for(dialer_.scheduler, kPause)) {
    Result<void> result = prepare(database);
    if (result) result = step();
    if (result || result.error().code != ErrorCode::kUnavailable || clock.now() >= deadline) return result;
    deadline = std::min(deadline, clock.now() + retry_timeout_);
    pipeline_.reset();
    std::ranges::rotate(nodes_, nodes_.begin() + 1);
  }
}

Result<void> Target::prepare(uint32_t database) {
  if (!pipeline_) {
    pipeline_ = TRY(Pipeline::open(dialer_, nodes_.front()));
    database_ = 0;
    if (session_.empty()) session_ = std::to_string(TRY(pipeline_->call({"SESSION", "OPEN"})).integer);
    TRY(pipeline_->call({"SESSION", "RESUME", session_}));
  }
  if (database != database_) TRY(pipeline_->call({"SELECT", std::to_string(database)}));
  database_ = database;
  return {};
}

}  // namespace mneme::cmd::importing
