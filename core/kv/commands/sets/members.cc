#include "core/kv/commands/sets/members.h"

namespace mneme::kv {

bool may_hold_member(const Store& store, const CollectionView& view, std::string_view name, std::string& out) {
  return is_short_name(name, out) && (!is_full(store, view) || view.find(name) || may_grow(store, view, out));
}

void store_members(Store& store, std::string_view key, Type type, std::span<const ScoredMember> members,
                   std::string& out) {
  const bool has_scores = type == Type::kSortedSet;
  CollectionView result(type, {});
  for (const ScoredMember& member : members) result.bytes += member.name.size() + (has_scores ? sizeof(double) : 0);
  if (!may_grow(store, result, out)) return;
  std::string names;
  for (const ScoredMember& member : members) names += member.name;
  store.erase(key);
  std::string_view left = names;
  for (const ScoredMember& member : members) {
    store.set_field(key, type, left.substr(0, member.name.size()),
                    has_scores ? encode_score(member.score) : std::string_view(""));
    left.remove_prefix(member.name.size());
  }
  protocol::put_integer(out, std::ssize(members));
}

}  // namespace mneme::kv
