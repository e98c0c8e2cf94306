#include "core/kv/executor/idle_write.h"

#include "core/kv/table/reading.h"

namespace mneme::kv {

namespace {

Idleness idleness_of(const CommandSpec& spec, Args args) {
  if (spec.traits.find_idleness != nullptr) return spec.traits.find_idleness(args);
  // Blocking commands are handled separately, and only a log entry says which databases exist.
  const bool is_plain = std::holds_alternative<WriteFunction>(spec.execute) && spec.first_key != 0 &&
                        !spec.is(kInternal) && !spec.is(kBlocking) && spec.traits.find_databases == nullptr;
  return is_plain && !spec.is(kDenyOom) ? Idleness::kWithoutKeys : Idleness::kNever;
}

bool is_idle(const CommandSpec& spec, Args args, Reading& reading) {
  switch (idleness_of(spec, args)) {
    case Idleness::kNever: return false;
    case Idleness::kWithFirstKey: return reading.head(args[1]).has_value();
    case Idleness::kWithoutFirstKey: return !reading.head(args[1]);
    case Idleness::kWithoutKeys: break;
  }
  bool has_key = false;
  for_each_key(spec, args, [&](std::string_view key) { has_key = has_key || reading.head(key); });
  return !has_key;
}

}  // namespace

bool may_be_idle(const CommandSpec& spec, Args args) { return idleness_of(spec, args) != Idleness::kNever; }

bool answer_if_idle(const CommandSpec& spec, Args args, Reading& reading, std::string& out) {
  const Lookups counted = reading.store.lookups;
  const bool is_answered = is_idle(spec, args, reading);
  reading.store.lookups = counted;
  if (is_answered) std::get<WriteFunction>(spec.execute)(args, reading.store, out);
  return is_answered;
}

}  // namespace mneme::kv
