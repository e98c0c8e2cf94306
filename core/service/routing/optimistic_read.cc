#include "core/service/routing/optimistic_read.h"

#include "core/kv/executor/obstacle.h"
#include "core/service/transactions/shard_calls.h"

namespace mneme::node {

using replica::Request;

namespace {

// A request about the keys of `part`, which follow `words`.
Request about_keys_of(const Request& part, std::initializer_list<std::string_view> words) {
  Request request(*kv::store_commands().find(*words.begin()), words, {.database = part.meta.database});
  request.words.insert(request.words.end(), part.words.begin() + 1, part.words.end());
  request.slot = part.slot;
  return request;
}

}  // namespace

OptimisticRead::OptimisticRead(Request& whole, const shard::Map& map) : scatter_(whole, map.slot_rules(), &map) {}

void OptimisticRead::first_round(std::vector<Request*>& requests) {
  for (Request& part : scatter_.parts()) {
    requests.push_back(&tokens_.emplace_back(about_keys_of(part, {"mneme.watch"})));
    requests.push_back(&part);
  }
}

OptimisticRead::Result OptimisticRead::result_of(const Request& request) {
  if (request.outcome != replica::Outcome::kDone || request.refusal.is(kv::Refusal::kWrongShard))
    return Result::kFailed;
  return request.is_deferred() || request.refusal.is_obstacle() ? Result::kChanged : Result::kDone;
}

OptimisticRead::Result OptimisticRead::result_of_first_round() {
  Result result = Result::kDone;
  for (size_t at = 0; const Request& part : scatter_.parts())
    result = std::max({result, result_of(tokens_[at++]), result_of(part)});
  return result;
}

void OptimisticRead::second_round(std::vector<Request*>& requests) {
  if (result_of_first_round() != Result::kDone) return;
  for (size_t at = 0; const Request& part : scatter_.parts())
    requests.push_back(&checks_.emplace_back(about_keys_of(part, {"mneme.steady", bulk_reply_of(tokens_[at++])})));
}

OptimisticRead::Result OptimisticRead::finish(size_t reply_bytes) {
  Result result = result_of_first_round();
  for (const Request& check : checks_)
    result = std::max({result, result_of(check), check.text == ":1\r\n" ? Result::kDone : Result::kChanged});
  // An error, such as that for a long reply, says nothing about the keys.
  const bool is_error = std::ranges::any_of(scatter_.parts(), [](const Request& part) {
    return result_of(part) == Result::kDone && part.text.starts_with('-');
  });
  if (is_error && result_of_first_round() == Result::kDone) result = Result::kDone;
  if (result == Result::kDone) scatter_.finish(0, reply_bytes);
  return result;
}

}  // namespace mneme::node
