#include "core/kv/rows/acl_needs.h"

#include "core/kv/rows/command.h"

namespace mneme::acl {

KeyNeeds key_needs(const kv::CommandSpec& spec, kv::Args args) {
  if (spec.traits.find_needs != nullptr) return spec.traits.find_needs(args);
  return spec.traits.needs.value_or(spec.is(kv::kWrite) ? kReadsAndWrites : kOnlyReads);
}

kv::Args needed_channels(const kv::CommandSpec& spec, kv::Args args) {
  if (spec.traits.channels == kv::ChannelUse::kNone) return {};
  return spec.publishes() ? args.subspan(1, 1) : args.subspan(1);
}

Databases named_database(std::string_view word) {
  const auto number = static_cast<uint64_t>(parse_integer(word).value_or(-1));
  return number < limits::kMaxDatabases ? only_database(static_cast<uint8_t>(number)) : Databases();
}

Databases needed_databases(const kv::CommandSpec& spec, kv::Args args, uint8_t selected) {
  if (spec.traits.find_databases != nullptr) return spec.traits.find_databases(args, selected);
  if (spec.is(kv::kAdmin))  // Backup and restore need all databases.
    return spec.is(kv::kReturnsAnyValue) || spec.is(kv::kWrite) ? all_databases(args, selected) : Databases();
  if (spec.group == "pubsub" || spec.is(kv::kMeta) || (spec.group == "scripting" && !spec.is(kv::kScript))) return {};
  return spec.first_key != 0 || !spec.is(kv::kLocal) ? only_database(selected) : Databases();
}

}  // namespace mneme::acl
