#include "sim/store/clients/workloads/moving_token.h"

#include <fmt/format.h>

#include "core/fiber/scope.h"

namespace mneme::sim {

namespace {

std::string prefix_of_tokens(const Turn& turn) { return fmt::format("token{}:", turn.client); }

std::string key_of_token(const Turn& turn, uint64_t moves) { return prefix_of_tokens(turn) + std::to_string(moves); }

Result<Caller> connect_for_token(Turn& turn) {
  Caller caller = TRY(turn.connect(1 + turn.draw(turn.nodes.founders())));
  caller.begin(turn.nth);
  return caller;
}

}  // namespace

Result<void> MovingToken::place(Turn& turn, Caller& caller) {
  const std::string prefix = prefix_of_tokens(turn);
  if (!has_index_)
    TRY(caller.call({"FT.CREATE", prefix, "PREFIX", "1", prefix, "SCHEMA", "name", "TEXT"},
                    {.error = "already exists"}));
  has_index_ = true;
  if (!is_placed_) TRY(caller.call({"HSET", key_of_token(turn, ++moves_), "name", fmt::format("t{}", ++token_)}));
  is_placed_ = true;
  return {};
}

Result<void> MovingToken::move(Turn& turn, Caller& caller) {
  is_placed_ = false;  // this process may be killed during the call
  const std::string from = key_of_token(turn, moves_);
  TRY(caller.call({"RENAME", from, key_of_token(turn, ++moves_)}));
  is_placed_ = true;
  return {};
}

// A search with scores has one more round.
Result<void> MovingToken::find(Turn& turn, Caller& caller, bool is_scored) {
  Words command{"FT.SEARCH", prefix_of_tokens(turn), fmt::format("t{}", token_)};
  if (!is_scored) command.insert(command.end(), {"SORTBY", "name"});
  const protocol::Reply found = TRY(caller.call(command));
  return demand(found.elements.size() == 3 && found.elements[0].integer == 1,
                "a search beside RENAME must find the hash t{} once, but gets {}", token_,
                in_one_line(caller.last_reply()));
}

Result<void> MovingToken::act(Turn& turn) {
  Caller mover = TRY(connect_for_token(turn));
  Caller finder = TRY(connect_for_token(turn));
  if (!TRY(rules_at(finder)).search_rounds) return {};
  if (turn.draw(2) == 0) TRY(finder.call({"READONLY"}));
  TRY(place(turn, mover));
  const bool is_scored = turn.draw(2) == 0;
  TRY(find(turn, finder, is_scored));  // waits until the index is built
  constexpr uint64_t kMaxSearches = 16;
  uint64_t moves = 1 + turn.draw(4);
  Result<void> moved;
  Result<void> found;
  TRY(fiber::with_scope(turn.env.scheduler, [&](fiber::Scope& scope) {
    scope.spawn("mover", [&] {
      for (; moves > 0 && moved; --moves) moved = move(turn, mover);
    });
    for (uint64_t left = kMaxSearches; left > 0 && moves > 0 && moved && found; --left)
      found = find(turn, finder, is_scored);
  }));
  return is_corrupt(found) || moved ? found : moved;
}

}  // namespace mneme::sim
