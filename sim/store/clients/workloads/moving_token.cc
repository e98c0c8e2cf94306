#include "sim/store/clients/workloads/moving_token.h"

#include <fmt/format.h>

#include "core/fiber/scope.h"

namespace mneme::sim {

namespace {

std::string prefix_of_tokens(const ClientStep& step) { return fmt::format("token{}:", step.client); }

std::string key_of_token(const ClientStep& step, uint64_t moves) {
  return prefix_of_tokens(step) + std::to_string(moves);
}

Result<Caller> connect_for_token(ClientStep& step) {
  Caller caller = TRY(step.connect(1 + step.draw(step.nodes.founders())));
  caller.begin(step.nth);
  return caller;
}

}  // namespace

Result<void> MovingToken::place(ClientStep& step, Caller& caller) {
  const std::string prefix = prefix_of_tokens(step);
  if (!has_index_)
    TRY(caller.call({"FT.CREATE", prefix, "PREFIX", "1", prefix, "SCHEMA", "name", "TEXT"},
                    {.error = "already exists"}));
  has_index_ = true;
  if (!is_placed_) TRY(caller.call({"HSET", key_of_token(step, ++moves_), "name", fmt::format("t{}", ++token_)}));
  is_placed_ = true;
  return {};
}

Result<void> MovingToken::move(ClientStep& step, Caller& caller) {
  is_placed_ = false;  // this process may be killed during the call
  const std::string from = key_of_token(step, moves_);
  TRY(caller.call({"RENAME", from, key_of_token(step, ++moves_)}));
  is_placed_ = true;
  return {};
}

// A search with scores has one more round.
Result<void> MovingToken::find(ClientStep& step, Caller& caller, bool is_scored) {
  Words command{"FT.SEARCH", prefix_of_tokens(step), fmt::format("t{}", token_)};
  if (!is_scored) command.insert(command.end(), {"SORTBY", "name"});
  const protocol::Reply found = TRY(caller.call(command));
  return demand(found.elements.size() == 3 && found.elements[0].integer == 1,
                "a search beside RENAME must find the hash t{} once, but gets {}", token_,
                in_one_line(caller.last_reply()));
}

Result<void> MovingToken::act(ClientStep& step) {
  Caller mover = TRY(connect_for_token(step));
  Caller finder = TRY(connect_for_token(step));
  if (!TRY(rules_at(finder)).search_rounds) return {};
  if (step.draw(2) == 0) TRY(finder.call({"READONLY"}));
  TRY(place(step, mover));
  const bool is_scored = step.draw(2) == 0;
  TRY(find(step, finder, is_scored));  // waits until the index is built
  constexpr uint64_t kMaxSearches = 16;
  uint64_t moves = 1 + step.draw(4);
  Result<void> moved;
  Result<void> found;
  TRY(fiber::with_scope(step.env.scheduler, [&](fiber::Scope& scope) {
    scope.spawn("mover", [&] {
      for (; moves > 0 && moved; --moves) moved = move(step, mover);
    });
    for (uint64_t left = kMaxSearches; left > 0 && moves > 0 && moved && found; --left)
      found = find(step, finder, is_scored);
  }));
  return is_corrupt(found) || moved ? found : moved;
}

}  // namespace mneme::sim
