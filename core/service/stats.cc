#include "core/service/stats.h"

#include "core/service/elements.h"

namespace mneme::node {

namespace {

// The reply with which a read of one key says that the key is missing, if that is not a null; otherwise empty.
std::string_view reply_without_key(std::string_view command) {
  if (command.ends_with("ttl") || command.ends_with("expiretime")) return ":-2\r\n";
  if (command == "type") return "+none\r\n";
  if (command.ends_with("len") || command.ends_with("card")) return ":0\r\n";
  if (command == "hgetall") return "%0\r\n";
  if (command == "smembers") return "~0\r\n";
  if (command == "getrange" || command == "substr") return "$0\r\n\r\n";
  return {};
}

uint64_t strings_in(std::string_view array) {
  uint64_t strings = 0;
  for (auto elements = Elements::open(array); elements && elements->left() > 0;)
    if (const auto element = elements->next(); element && element->text) ++strings;
  return strings;
}

}  // namespace

void RateMeter::add(Instant now, uint64_t events) {
  const uint64_t number = tick_at(now);
  Tick& tick = ticks_[number % kTicks];
  if (tick.number != number) tick = {.number = number};
  tick.events += events;
}

uint64_t RateMeter::per_second(Instant now) const {
  uint64_t events = 0;
  for (const Tick& tick : ticks_)
    if (tick_at(now) - tick.number < kTicks) events += tick.events;
  return events * static_cast<uint64_t>(1s / kTick) / kTicks;
}

void Stats::count_lookups(const kv::CommandSpec& spec, kv::Args args, std::string_view reply) {
  if (spec.first_key != 1 || !(spec.is(kv::kRead) || spec.is(kv::kReturnsValues)) || reply.starts_with('-')) return;
  if (spec.is(kv::kBlocking)) return;
  const uint64_t keys = spec.gather != kv::Gather::kNone ? args.size() - 1 : 1;
  uint64_t found = 0;
  if (spec.gather == kv::Gather::kInOrder)
    found = strings_in(reply);
  else if (spec.gather == kv::Gather::kSum)
    found = static_cast<uint64_t>(take_number(reply, ':').value_or(0));
  else if (!reply.starts_with('_') && reply != reply_without_key(spec.name))
    found = 1;
  keyspace_hits += found;
  keyspace_misses += keys - found;
}

}  // namespace mneme::node
