// What the commands of sets and sorted sets have in common.
#pragma once

#include <span>

#include "core/kv/commands/ranks.h"
#include "core/kv/commands/score.h"

namespace mneme::kv {

struct ScoredMember {
  std::string_view name;
  double score = 0;
};

// How replies show scores. Each function exists for both values of Rules::valkey_replies.
struct ScoreForm {
  void (*put_score)(std::string& out, std::string_view stored);
  void (*put_score_as_string)(std::string& out, std::string_view stored);
  PutField put_name_and_score;
  PutField put_pair;  // Appends the name and the score as an array of two.
};
[[nodiscard]] const ScoreForm& score_form(const Store& store);

// Returns false and appends an error reply if the name is too long, or if it is new and the collection is full.
bool may_hold_member(const Store& store, const CollectionView& view, std::string_view name, std::string& out);

// Replaces `key` by a set or sorted set, and replies with its size. The names may be bytes of the old value.
void store_members(Store& store, std::string_view key, Type type, std::span<const ScoredMember> members,
                   std::string_view event, std::string& out);

}  // namespace mneme::kv
