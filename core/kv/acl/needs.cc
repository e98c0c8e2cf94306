#include "core/kv/acl/needs.h"

#include <algorithm>

#include "core/kv/command.h"

namespace mneme::acl {

namespace {

// clang-format off
constexpr std::string_view kShowNoValue[] = {
    "exists", "hexists", "hlen", "hstrlen", "llen", "memory", "object", "scard", "sismember", "strlen", "touch", "type",
    "watch", "xlen", "zcard"};
constexpr std::string_view kOnlyWrite[] = {
    "append", "del", "expire", "expireat", "hdel", "hmset", "hset", "hsetnx", "linsert", "lpush", "lpushx", "lrem",
    "lset", "ltrim", "mneme.setnum", "mset", "msetnx", "persist", "pexpire", "pexpireat", "pfadd", "psetex", "restore",
    "restore-asking", "rpush", "rpushx", "sadd", "setex", "setnx", "setrange", "srem", "unlink", "xack", "xadd",
    "xautoclaim", "xclaim", "xdel", "xgroup", "xsetid", "xtrim", "zadd", "zrem", "zremrangebylex", "zremrangebyrank",
    "zremrangebyscore"};
constexpr std::string_view kStoreInFirstKey[] = {
    "bitop", "sdiffstore", "sinterstore", "sunionstore", "zdiffstore", "zinterstore", "zrangestore", "zunionstore"};
constexpr std::string_view kMoveToSecondKey[] = {
    "blmove", "brpoplpush", "lmove", "rename", "renamenx", "rpoplpush", "smove"};
// clang-format on

using kv::has_word;

}  // namespace

KeyNeeds key_needs(const kv::CommandSpec& spec, kv::Args args) {
  const std::string_view name = spec.name.substr(0, spec.name.find('|'));
  const auto is_in = [&](kv::Args names) { return std::ranges::find(names, name) != names.end(); };
  const auto all = [](KeyAccess access) { return KeyNeeds{access, access}; };
  if (!spec.is(kv::kWrite)) return all(is_in(kShowNoValue) ? 0 : kReading);
  if (name == "set") return all(has_word(args.subspan(3), "get") ? kFullAccess : kWriting);
  if (is_in(kOnlyWrite)) return all(kWriting);
  if (is_in(kStoreInFirstKey)) return {kWriting, kReading};
  if (is_in(kMoveToSecondKey)) return {kFullAccess, kWriting};
  if (name == "copy" || name == "sort") return {kReading, kWriting};
  if (name == "pfmerge") return {kFullAccess, kReading};
  if (name == "xreadgroup") return all(kReading);
  if (name == "bitfield" && !has_word(args.subspan(2), "set") && !has_word(args.subspan(2), "incrby"))
    return all(kReading);
  return all(kFullAccess);
}

std::string_view sort_lookup(const kv::CommandSpec& spec, kv::Args args) {
  if (spec.name != "sort" && spec.name != "sort_ro") return {};
  for (size_t at = 2; at + 1 < args.size(); ++at) {
    if (equals_ignoring_case(args[at], "get")) return "GET";
    const bool is_by = equals_ignoring_case(args[at], "by");
    if (is_by && args[at + 1].contains('*')) return "BY";
    if (is_by || equals_ignoring_case(args[at], "store")) ++at;
  }
  return {};
}

bool returns_any_value(const kv::CommandSpec& spec) {
  return spec.first_key == 0 && spec.is(kv::kLongReply) && spec.group == "mneme";
}

kv::Args needed_channels(const kv::CommandSpec& spec, kv::Args args) {
  if (spec.name.ends_with("publish")) return args.subspan(1, 1);
  if (spec.name.ends_with("subscribe") && !spec.name.ends_with("unsubscribe")) return args.subspan(1);
  return {};
}

}  // namespace mneme::acl
