#include "core/service/clients/open_import.h"

#include "core/service/clients/client.h"

namespace mneme::node {

namespace {

constexpr std::string_view kImportIsOpen =
    "LOADING an import is not finished, so only plain reads work; let `mneme import` end, or run `mneme import "
    "--finish` if it was killed";
constexpr std::string_view kImportIsOver = "REFUSED another import has taken over, or has finished this one";

bool reads_several_shards(const shard::Map& map, const kv::CommandSpec& spec, kv::Args args) {
  GroupId first;
  bool has_other = false;
  kv::for_each_key(spec, args, [&](std::string_view key) {
    const GroupId owner = map.owner_of_key(key);
    if (!first) first = owner;
    has_other = has_other || owner != first;
  });
  return has_other;
}

// Only a read that bypasses the log uses the true expiry times.
bool could_meet_held_time(const shard::Map& map, const kv::CommandSpec& spec, kv::Args args, bool is_numbered) {
  if (spec.traits.transaction == kv::TransactionEffect::kExecutes) return true;
  if (spec.is(kv::kLocal) || spec.is(kv::kMeta)) return false;
  // A restore may bring the mark along, and FLUSHALL is the way to begin an import again.
  if (spec.is(kv::kAdmin) || &spec == kv::store_commands().find("flushall")) return false;
  return spec.is(kv::kWrite) || spec.is(kv::kScript) || is_numbered || reads_several_shards(map, spec, args);
}

}  // namespace

uint64_t open_import(const shard::Map& map) {
  const shard::StoredUser* mark = map.users().find(kImportUser);
  return mark != nullptr ? mark->created : 0;
}

std::optional<std::string> refusal_for_import(const shard::Map& map, const Client& client, const kv::CommandSpec& spec,
                                              kv::Args args, bool is_numbered) {
  const uint64_t open = open_import(map);
  if (client.joined_import != 0) {
    // No later pass would release the times that a superseded import writes.
    if (client.joined_import != open && spec.is(kv::kWrite)) return std::string(kImportIsOver);
    return std::nullopt;
  }
  if (open != 0 && could_meet_held_time(map, spec, args, is_numbered)) return std::string(kImportIsOpen);
  return std::nullopt;
}

shard::Eviction eviction_in_force(const shard::Map& map) {
  shard::Eviction settings = map.eviction();
  if (open_import(map) != 0) settings.policy = shard::EvictionPolicy::kNone;
  return settings;
}

}  // namespace mneme::node
