#include "core/kv/commands/restore/stored_form.h"

#include <algorithm>
#include <cmath>
#include <utility>

#include "core/kv/commands/score.h"
#include "core/kv/commands/streams/layout.h"
#include "core/kv/rows/text.h"
#include "core/kv/table/deadlines.h"
#include "core/store/limits.h"

namespace mneme::kv {

namespace {

// A section and a serial precede the name of a consumer.
constexpr size_t kMaxStreamFieldNameBytes = limits::kMaxKeyBytes + 10;
// Log time differs from Unix time by up to kMaxTimeMs.
constexpr int64_t kMaxStreamTimeMs = 2 * limits::kMaxTimeMs;

int64_t clamped_sum(int64_t a, int64_t b, int64_t lowest, int64_t highest) {
  return static_cast<int64_t>(std::clamp<__int128>(__int128{a} + b, lowest, highest));
}

bool is_stream_field(FieldView field) {
  using streams::Section;
  if (field.name.empty() || field.name.size() > kMaxStreamFieldNameBytes) return false;
  const auto section = static_cast<Section>(field.name[0]);
  if (section < Section::kPending) return true;
  if (section <= Section::kOwnership) {
    streams::Decoder name(field.name.substr(1));
    const uint64_t serial = name.number();
    return field.name == streams::encoded(section, serial, name.id());
  }
  const uint64_t words = streams::Decoder(field.value).number();
  return field.name == streams::encoded(streams::Decoder(field.name).id()) && words > 0 && words % 2 == 0 &&
         words < field.value.size();
}

}  // namespace

bool is_well_formed(Kind kind, std::string_view string) {
  return kind == Kind::kString || std::in_range<int32_t>(parse_integer(string).value_or(INT64_MAX));
}

TimedValue TimedValue::decode(std::string_view bytes) {
  return {static_cast<int64_t>(SortableBytes::decode(bytes.substr(0, sizeof(int64_t)))), bytes.substr(sizeof(int64_t))};
}

std::string TimedValue::encoded() const {
  return std::string(SortableBytes(static_cast<uint64_t>(deadline_ms))).append(value);
}

bool is_well_formed(Kind kind, FieldView field) {
  const bool is_short =
      field.name.size() <= (has_members(type_of(kind)) ? limits::kMaxArgumentBytes : limits::kMaxKeyBytes);
  switch (type_of(kind)) {
    case Type::kString:
      return field.name.size() == sizeof(uint64_t) &&
             SortableBytes::decode(field.name) <= limits::kMaxStringBytes - field.value.size();
    case Type::kHash:
      return is_short && (!is_timed(kind) ||
                          (field.value.size() >= sizeof(int64_t) && TimedValue::decode(field.value).deadline_ms >= 0));
    case Type::kDocument:
    case Type::kList: return field.name.size() == sizeof(uint64_t);
    case Type::kSet: return is_short && field.value.empty();
    case Type::kSortedSet:
      return is_short && field.value.size() == sizeof(double) && !std::isnan(decode_score(field.value));
    case Type::kStream: return is_stream_field(field);
  }
  return false;
}

int64_t shifted_expiry(int64_t expire_at_ms, int64_t by_ms) {
  return expire_at_ms == 0 ? 0 : clamped_sum(expire_at_ms, by_ms, 1, INT64_MAX);
}

std::string_view shifted_value(Kind kind, FieldView field, int64_t by_ms, std::string& buffer) {
  if (is_timed(kind)) {
    const auto [deadline_ms, value] = TimedValue::decode(field.value);
    return buffer = TimedValue{shifted_expiry(deadline_ms, by_ms), value}.encoded();
  }
  if (type_of(kind) != Type::kStream || field.name.empty()) return field.value;
  const auto section = static_cast<streams::Section>(field.name[0]);
  if (section != streams::Section::kConsumers && section != streams::Section::kPending) return field.value;
  streams::Decoder value(field.value);
  const uint64_t serial = value.number();
  const int64_t time_ms = clamped_sum(value.time_ms(), by_ms, -kMaxStreamTimeMs, kMaxStreamTimeMs);
  buffer = streams::encoded(serial, time_ms);
  // A pending entry's number of deliveries, or the time of a consumer's last delivery.
  const uint64_t third = value.number();
  if (section == streams::Section::kPending || third == 1)
    streams::append_part(buffer, third);
  else if (third != 0)
    streams::append_part(buffer, clamped_sum(static_cast<int64_t>(third), by_ms, 2, kMaxStreamTimeMs));
  return buffer;
}

Result<void> visit_stored_form(const storage::Layers& layers, Space space, uint16_t slot, const Value& value,
                               storage::Pace& pace, const ValueReader::Visitor& visitor) {
  const auto visit = [&](const ValueReader::Visitor& take) -> Result<void> {
    if (is_large(value.kind)) return ValueReader(space, slot, value).visit(layers, pace, take);
    for (std::string_view rest = PackedHash::of(value).fields; !rest.empty();) {
      storage::Entry entry;
      if (!take_entry(rest, entry)) return fail(ErrorCode::kInvalid, "a packed collection is malformed");
      TRY(take({entry.key, entry.value}));
    }
    return {};
  };
  if (!is_timed(value.kind)) return visit(visitor);
  std::optional<ValueReader> large;
  if (is_large(value.kind)) large.emplace(space, slot, value);
  const Deadlines packed(large ? "" : PackedHash::of(value).deadlines, {}, nullptr);
  return visit([&](FieldView field) -> Result<void> {
    const int64_t deadline_ms = large ? TRY(large->find_deadline(layers, field.name)) : packed.find(field.name);
    return visitor({field.name, TimedValue{deadline_ms, field.value}.encoded()});
  });
}

}  // namespace mneme::kv
