#include "core/kv/stored/deadline_format.h"

#include "core/storage/entry.h"

namespace mneme::kv {

namespace {

constexpr size_t kTimedTailBytes = sizeof(uint32_t) + sizeof(FieldTimes);

uint32_t bytes_of_deadlines(std::string_view timed_hash) {
  return load_le<uint32_t>(as_bytes(timed_hash).data() + timed_hash.size() - kTimedTailBytes);
}

}  // namespace

bool PackedHash::is_valid(const Value& timed_hash) {
  const std::string_view bytes = timed_hash.bytes;
  return bytes.size() > kTimedTailBytes && bytes_of_deadlines(bytes) < bytes.size() - kTimedTailBytes &&
         timed_hash.field_times().first_ms > 0;
}

PackedHash PackedHash::split(std::string_view bytes) {
  const size_t deadlines = bytes_of_deadlines(bytes);
  const size_t fields = bytes.size() - kTimedTailBytes - deadlines;
  return {bytes.substr(0, fields), bytes.substr(fields, deadlines)};
}

std::string PackedHash::joined(size_t count) const {
  FieldTimes times;
  storage::Entry entry;
  for (std::string_view rest = deadlines; take_entry(rest, entry); --count)
    if (times.first_ms == 0) times.first_ms = DeadlineItems::time_of(entry.value);
  if (count == 0) times.last_ms = DeadlineItems::time_of(deadlines);
  std::string bytes;
  bytes.reserve(fields.size() + deadlines.size() + kTimedTailBytes);
  Writer out(bytes.append(fields).append(deadlines));
  out.u32(static_cast<uint32_t>(deadlines.size()));
  out.i64(times.first_ms);
  out.i64(times.last_ms);
  return bytes;
}

DeadlineItems::DeadlineItems(std::string_view name, int64_t deadline_ms) : name_(name) {
  const uint64_t position = uint64_t{1} << 63 | key_of(Type::kHash, Order::kByName, {name}).number >> 1;
  store_le(reinterpret_cast<uint8_t*>(bytes_), std::byteswap(position));
  store_le(reinterpret_cast<uint8_t*>(bytes_ + 8), std::byteswap(static_cast<uint64_t>(deadline_ms)));
}

}  // namespace mneme::kv
