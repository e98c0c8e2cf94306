#include "core/kv/acl/needs.h"

#include "core/kv/command.h"

namespace mneme::acl {

KeyNeeds key_needs(const kv::CommandSpec& spec, kv::Args args) {
  if (spec.traits.find_needs != nullptr) return spec.traits.find_needs(args);
  return spec.traits.needs.value_or(spec.is(kv::kWrite) ? kReadsAndWrites : kOnlyReads);
}

kv::Args needed_channels(const kv::CommandSpec& spec, kv::Args args) {
  if (spec.traits.channels == kv::ChannelUse::kNone) return {};
  return spec.publishes() ? args.subspan(1, 1) : args.subspan(1);
}

}  // namespace mneme::acl
