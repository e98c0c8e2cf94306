#include "core/kv/executor/obstacle.h"

#include <charconv>

#include "core/kv/table/store.h"

namespace mneme::kv {

namespace {
constexpr std::string_view kForeignReply = "-TRYAGAIN not executed, because it needs other shards";
constexpr std::string_view kLockedReply = "-TRYAGAIN not executed, because a key is locked by grant ";
}  // namespace

std::string Obstacle::error() const {
  if (cause == Cause::kForeign) return std::string(kForeignReply.substr(1));
  return std::string(kLockedReply.substr(1)) + std::to_string(grant);
}

std::optional<Obstacle> Obstacle::of_reply(std::string_view reply) {
  if (reply.starts_with(kForeignReply)) return Obstacle();
  if (!reply.starts_with(kLockedReply)) return std::nullopt;
  Obstacle obstacle{Cause::kLocked};
  std::from_chars(reply.data() + kLockedReply.size(), reply.data() + reply.size(), obstacle.grant);
  return obstacle;
}

bool concerns_all_keys(const CommandSpec& spec) {
  return spec.lists() || spec.is(kNamesSlot) || spec.traits.gather == Gather::kCursor ||
         (spec.is(kAllKeys) && spec.group == "server");
}

bool has_fixed_slot(std::string_view pattern) {
  const size_t open = pattern.find('{');
  const size_t close = pattern.find('}', open);
  return close != std::string_view::npos && close > open + 1 && close < pattern.find('*');
}

std::optional<Obstacle> lock_before(const Store& store, const CommandSpec& spec, Args args, uint64_t last_grant) {
  const Locks& locks = store.loans.locks;
  if (spec.is(kLoanStep)) return std::nullopt;
  const bool changes_keys = spec.is(kWrite) && !spec.is(kInternal) && (spec.first_key != 0 || concerns_all_keys(spec));
  if (changes_keys && locks.stops_writes(store.log_time_ms())) return Obstacle{Obstacle::Cause::kLocked};
  std::optional<Obstacle> found;
  for_each_key(spec, args, [&](std::string_view key) {
    if (const Lock* lock = found ? nullptr : locks.find(key)) found = {Obstacle::Cause::kLocked, lock->grant};
  });
  if (found) return found;
  const bool computes_keys = spec.traits.find_lookup != nullptr && !spec.traits.find_lookup(args).empty();
  const Lock* oldest = computes_keys || concerns_all_keys(spec) ? locks.oldest() : nullptr;
  if (oldest == nullptr || (oldest->grant > last_grant && !computes_keys)) return std::nullopt;
  return Obstacle{Obstacle::Cause::kLocked, oldest->grant};
}

}  // namespace mneme::kv
