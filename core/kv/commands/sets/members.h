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

inline void put_stored_score(std::string& out, std::string_view value) {
  protocol::put_double(out, ScoreText(decode_score(value)));
}

inline void put_name_and_score(std::string& out, FieldView field) {
  protocol::put_bulk(out, field.name);
  put_stored_score(out, field.value);
}

// False, and an error reply: the name is too long, or it is new and the collection is full.
bool may_hold_member(const Store& store, const CollectionView& view, std::string_view name, std::string& out);

// Replaces `key` by a set or sorted set, and replies with its size. The names may be bytes of the old value.
void store_members(Store& store, std::string_view key, Type type, std::span<const ScoredMember> members,
                   std::string_view event, std::string& out);

}  // namespace mneme::kv
