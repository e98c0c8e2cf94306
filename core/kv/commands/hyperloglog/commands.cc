// PFADD, PFCOUNT and PFMERGE. Unlike in Redis, PFCOUNT stores no estimate in the string, so it needs no log entry.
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

Result<void> count_elements(Args args, Reading& reading, std::string& out) {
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
  {"pfadd", -2, kGrowFast | kVersion2, 1, 1, 1, "hyperloglog", "2.8.9", "Adds elements to a HyperLogLog", replying<add_elements>, {.needs = acl::kOnlyWrites}},
  {"pfcount", -2, kRead | kVersion2, 1, -1, 1, "hyperloglog", "2.8.9", "Estimates the number of distinct elements in HyperLogLogs", replying<count_elements>},
  {"pfmerge", -2, kGrow | kVersion2, 1, -1, 1, "hyperloglog", "2.8.9", "Adds HyperLogLogs to another one", replying<merge_sketches>, {.needs = acl::kMergesIntoFirstKey}},
};
// clang-format on

}  // namespace

}  // namespace mneme::kv::hyperloglog

std::span<const mneme::kv::CommandSpec> mneme::kv::hyperloglog_commands() { return hyperloglog::kRows; }
