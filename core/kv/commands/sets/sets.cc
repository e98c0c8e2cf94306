// The commands on the members of a set. algebra.cc has those that combine sets.
#include <vector>

#include "core/base/hash.h"
#include "core/kv/commands/rows.h"
#include "core/kv/commands/sets/members.h"

namespace mneme::kv {

using namespace protocol;

namespace {

void has_set_members(Args args, Reading& reading, std::string& out) {
  const auto set = collection_of(reading, args[1], Type::kSet, out);
  if (!set) return;
  put_array(out, args.size() - 2);
  for (const std::string_view name : args.subspan(2)) put_integer(out, set->find(name) ? 1 : 0);
}

void get_set_members(Args args, Reading& reading, std::string& out) {
  const auto set = collection_of(reading, args[1], Type::kSet, out);
  if (!set) return;
  if (exceeds_reply(reading.store, *set)) return put_error(out, kReplyTooLong);
  const ReplyBound bound(reading, out);
  const size_t size = set->size();
  put_set(out, size);
  put_ranks(out, bound, *set, {0, size}, Direction::kForward, put_field_name);
}

void random_set_members(Args args, Reading& reading, std::string& out) {
  random_fields(args, reading, out, {Type::kSet});
}

void scan_set(Args args, Reading& reading, std::string& out) { scan_fields(args, reading, out, {Type::kSet}); }

void add_set_members(Args args, Store& store, std::string& out) {
  const auto set = collection_of(store, args[1], Type::kSet, out);
  if (!set) return;
  const Args names = args.subspan(2);
  for (const std::string_view name : names)
    if (!may_hold_member(store, *set, name, out)) return;
  // Without a new member nothing is written, so WATCH sees no change.
  auto name = std::ranges::find_if(names, [&](std::string_view one) { return !set->find(one); });
  int64_t added = 0;
  for (; name != names.end(); ++name) added += store.set_field(args[1], Type::kSet, *name, "") ? 1 : 0;
  if (added > 0) store.notify(EventClass::kSet, "sadd", args[1]);
  put_integer(out, added);
}

// SMOVE source destination member
void move_set_member(Args args, Store& store, std::string& out) {
  const auto source = collection_of(store, args[1], Type::kSet, out);
  if (!source) return;
  if (source->size() == 0) return put_integer(out, 0);
  const auto target = collection_of(store, args[2], Type::kSet, out);
  if (!target) return;
  if (!source->find(args[3])) return put_integer(out, 0);
  const bool is_new = !target->find(args[3]);
  if (is_new && !may_grow(store, *target, out)) return;
  if (args[1] != args[2] && store.erase_field(args[1], args[3]))
    store.notify_removal(EventClass::kSet, "srem", args[1]);
  if (is_new && store.set_field(args[2], Type::kSet, args[3], "")) store.notify(EventClass::kSet, "sadd", args[2]);
  put_integer(out, 1);
}

void pop_set_member(Store& store, std::string_view key, const CollectionView& set, std::string& out) {
  const size_t size = set.size();
  if (size == 0) return put_null(out);
  const std::string_view name = set.nth(mix(store.pick) % size).name;
  put_bulk(out, name);
  store.erase_field(key, name);
  store.notify_removal(EventClass::kSet, "spop", key);
}

// SPOP key [count]
void pop_set_members(Args args, Store& store, std::string& out) {
  if (args.size() > 3) return put_error(out, kSyntaxError);
  const std::optional<size_t> count = args.size() == 3 ? parse_size_from(0, args[2]) : 1;
  if (!count) return put_error(out, kNegativeCount);
  const auto set = collection_of(store, args[1], Type::kSet, out);
  if (!set) return;
  if (args.size() == 2) return pop_set_member(store, args[1], *set, out);
  if (*count >= set->size()) {
    const auto header = [](std::string& reply, std::string_view, size_t popped) { put_set(reply, popped); };
    return pop_ranks(store, args[1], *set, Direction::kForward, *count, {header, put_field_name}, out);
  }
  const ReplyBound bound(store, out);
  put_set(out, *count);
  std::vector<std::string> names;
  for (const size_t rank : distinct_ranks(*count, set->size(), store.pick, store.meter)) {
    put_bulk(out, names.emplace_back(set->nth(rank).name));
    if (too_long(out, bound)) return;
  }
  for (const std::string& name : names) store.erase_field(args[1], name);
  if (!names.empty()) store.notify(EventClass::kSet, "spop", args[1]);
}

}  // namespace

std::span<const CommandSpec> set_commands() {
  // clang-format off
  static constexpr CommandSpec kRows[] = {
    {"sadd", -3, kGrowFast, 1, 1, 1, "set", "1.0.0", "Adds members and counts the new ones", add_set_members, {.needs = acl::kOnlyWrites}},
    {"scard", 2, kReadFast, 1, 1, 1, "set", "1.0.0", "Counts the members", count_fields<Type::kSet>, {.needs = acl::kShowsNoValue}},
    {"sismember", 3, kReadFast, 1, 1, 1, "set", "1.0.0", "Tells whether a member exists", has_field<Type::kSet>, {.needs = acl::kShowsNoValue}},
    {"smembers", 2, kRead | kLongReply, 1, 1, 1, "set", "1.0.0", "Returns all members", get_set_members, {.max_values = all_values}},
    {"smismember", -3, kReadFast, 1, 1, 1, "set", "6.2.0", "Tells for several members whether they exist", has_set_members},
    {"smove", 4, kWriteFast, 1, 2, 1, "set", "1.0.0", "Moves a member to another set", move_set_member, {.needs = acl::kMovesToSecondKey}},
    {"spop", -2, kWriteFast | kLongReply | kPops, 1, 1, 1, "set", "1.0.0", "Removes and returns some members", pop_set_members, {.max_values = values_of_pop}},
    {"srandmember", -2, kRead | kLongReply, 1, 1, 1, "set", "1.0.0", "Returns some members", random_set_members, {.max_values = values_of_pop}},
    {"srem", -3, kWriteFast, 1, 1, 1, "set", "1.0.0", "Removes members, and the set with its last member", erase_fields<Type::kSet>, {.needs = acl::kOnlyWrites}},
    {"sscan", -3, kRead | kLongReply, 1, 1, 1, "set", "2.8.0", "Iterates over the members", scan_set},
  };
  // clang-format on
  return kRows;
}

}  // namespace mneme::kv
