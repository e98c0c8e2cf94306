#include "core/kv/commands/sets/members.h"

#include "core/kv/costs/work.h"
#include "core/kv/stored/totals.h"

namespace mneme::kv {

namespace {

template <bool is_old>
struct ScorePrinter {
  static void score(std::string& out, std::string_view stored) {
    protocol::put_double(out, ScoreText(decode_score(stored), is_old));
  }
  static void string(std::string& out, std::string_view stored) {
    protocol::put_bulk(out, ScoreText(decode_score(stored), is_old));
  }
  static void name_and_score(std::string& out, FieldView field) {
    protocol::put_bulk(out, field.name);
    score(out, field.value);
  }
  static void pair(std::string& out, FieldView field) {
    protocol::put_array(out, 2);
    name_and_score(out, field);
  }
  static constexpr ScoreForm kForm{score, string, name_and_score, pair};
};

}  // namespace

const ScoreForm& score_form(const Store& store) {
  return !store.rules->valkey_replies ? ScorePrinter<true>::kForm : ScorePrinter<false>::kForm;
}

bool may_hold_member(const Store& store, const CollectionView& view, std::string_view name, std::string& out) {
  if (name.size() > store.max_member_bytes() && !is_short_name(name, out)) return false;
  return !is_full(store, view) || view.find(name) || may_grow(store, view, out);
}

void store_members(Store& store, std::string_view key, Type type, std::span<const ScoredMember> members,
                   std::string_view event, std::string& out) {
  const auto value_of = [type](std::string_view score) { return type == Type::kSortedSet ? score : ""; };
  size_t name_bytes = 0;
  for (const ScoredMember& member : members) {
    store.meter.spend_unpriced(kWorkOfVisit + work_of_reading(member.name.size()));
    store.meter.check();
    name_bytes += member.name.size();
  }
  CollectionView result(type, {});
  result.bytes = name_bytes + members.size() * bytes_of_element(value_of(encode_score(0)).size());
  if (!may_grow(store, result, out)) return;
  store.meter.borrow(result.bytes);
  store.meter.check();
  std::string names;
  names.reserve(name_bytes);
  for (const ScoredMember& member : members) names += member.name;
  const bool existed = store.erase(key);
  std::string_view left = names;
  SortableBytes score(0);
  store.fill(key, type, members.size(), [&](size_t i) {
    const std::string_view name = left.substr(0, members[i].name.size());
    left.remove_prefix(name.size());
    return FieldView{name, value_of(score = encode_score(members[i].score))};
  });
  store.notify_stored(type == Type::kSortedSet ? EventClass::kSortedSet : EventClass::kSet, event, key, existed);
  protocol::put_integer(out, std::ssize(members));
}

}  // namespace mneme::kv
