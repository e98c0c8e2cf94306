// PFADD, PFCOUNT and PFMERGE. Unlike in Redis, PFCOUNT stores no estimate in the string, so it needs no log entry.
#include <cstring>

#include "core/kv/commands/hyperloglog/sketch.h"
#include "core/kv/commands/replying.h"
#include "core/kv/commands/rows.h"

namespace mneme::kv::hyperloglog {

using namespace protocol;

namespace {

constexpr uint64_t kWorkOfSketchByte = 8;
constexpr uint64_t kWorkOfSketch = 16'384;  // one pass over all registers, however short their encoding is

// A key that does not exist has an empty sketch.
Result<Sketch> sketch_of(const std::optional<Value>& found) {
  return TRY(checked_string(found)) ? Sketch::decode(found->bytes) : Sketch();
}

Result<Sketch> union_of(Args keys, Reading& reading) {
  Sketch all;
  reading.store.meter.spend_unpriced(kWorkOfSketch);
  WorkLimit work(reading.store);
  for (const std::string_view key : keys) {
    const std::optional<Value> value = reading.find(key);
    if (!value) continue;
    TRY(work.spend(kWorkOfSketchByte * value->bytes.size()));
    reading.store.meter.spend_unpriced(kWorkOfSketch);
    all.merge(TRY(sketch_of(value)));
  }
  return all;
}

// The key keeps its time to live.
void put_sketch(Store& store, std::string_view key, const Sketch& sketch) {
  store.put(key, {Kind::kString, sketch.encode(), store.head(key).value_or(Head()).expire_at_ms});
  store.notify(EventClass::kString, "pfadd", key);
}

Result<void> add_elements(Args args, Store& store, std::string& out) {
  const std::optional<Value> value = store.find(args[1]);
  store.meter.spend_unpriced(2 * kWorkOfSketch);
  Sketch sketch = TRY(sketch_of(value));
  bool changed = !value;
  for (const std::string_view element : args.subspan(2)) changed |= sketch.add(element);
  if (changed) put_sketch(store, args[1], sketch);
  put_integer(out, changed ? 1 : 0);
  return {};
}

// Returns the estimate, and caches it in the value's note. The estimate is charged even if it was cached, because the
// budget must not depend on whether this replica has the note.
Result<int64_t> noted_estimate(const StringValue& value, Meter& meter) {
  const uint64_t price = kWorkOfSketchByte * value.size;
  meter.spend(0, price);
  meter.charge(price);
  uint64_t note = 0;
  std::memcpy(&note, value.note, sizeof note);
  if (note == 0) {
    note = static_cast<uint64_t>(TRY(Sketch::decode(value.bytes)).estimate()) + 1;
    std::memcpy(value.note, &note, sizeof note);
    meter.spend_aside(price);
  }
  return note - 1;
}

Result<void> count_elements(Args args, Reading& reading, std::string& out) {
  // A second lookup would change the price in old logs.
  const bool may_note = args.size() == 2 && reading.store.rules->unit_budgets;
  const std::optional<StringValue> one = may_note ? reading.string(args[1]) : std::nullopt;
  if (one && one->note != nullptr)
    put_integer(out, TRY(noted_estimate(*one, reading.store.meter)));
  else
    put_integer(out, TRY(union_of(args.subspan(1), reading)).estimate());
  return {};
}

Result<void> merge_sketches(Args args, Store& store, std::string& out) {
  Reading reading{store, store.log_time_ms()};
  put_sketch(store, args[1], TRY(union_of(args.subspan(1), reading)));
  put_ok(out);
  return {};
}

// clang-format off
constexpr CommandSpec kRows[] = {
  {"pfadd", -2, kGrowFast, 1, 1, 1, "hyperloglog", "2.8.9", "Adds elements to a HyperLogLog", replying<add_elements>, {.needs = acl::kOnlyWrites}},
  {"pfcount", -2, kRead, 1, -1, 1, "hyperloglog", "2.8.9", "Estimates the number of distinct elements in HyperLogLogs", replying<count_elements>},
  {"pfmerge", -2, kGrow, 1, -1, 1, "hyperloglog", "2.8.9", "Adds HyperLogLogs to another one", replying<merge_sketches>, {.needs = acl::kMergesIntoFirstKey}},
};
// clang-format on

}  // namespace

}  // namespace mneme::kv::hyperloglog

std::span<const mneme::kv::CommandSpec> mneme::kv::hyperloglog_commands() { return hyperloglog::kRows; }
