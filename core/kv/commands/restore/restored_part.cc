#include "core/kv/commands/restore/restored_part.h"

#include "core/kv/commands/collections.h"
#include "core/kv/commands/restore/stored_form.h"

namespace mneme::kv {

namespace {

constexpr std::string_view kMalformedStoredValue = "ERR the value is not in the stored form of its kind";

bool is_stored_content(const Table& table, Kind kind, Args content) {
  if (is_whole_string(kind)) return content.size() == 1 && is_well_formed(kind, content[0]);
  for (; content.size() >= 2; content = content.subspan(2)) {
    if (!is_well_formed(kind, FieldView{content[0], content[1]})) return false;
    if (has_members(type_of(kind)) && content[0].size() > table.max_member_bytes()) return false;
  }
  return content.empty();
}

// Returns false and appends an error reply if the collection is full. A repeated command adds nothing, so it is not
// refused.
bool put_restored_fields(Table& table, std::string_view key, Kind kind, Args fields, int64_t to_log_ms,
                         std::string& out) {
  const Type type = type_of(kind);
  const std::optional<CollectionView> old = table.collection(key, type);
  if (!old)
    table.erase(key);
  else if (!table.rules->paged_values && old->bytes >= kRestoredExcess * table.collection_limit &&
           !old->find(fields[0]) && !may_grow(table, *old, out))
    return false;
  for (std::string buffer; !fields.empty(); fields = fields.subspan(2)) {
    const std::string_view value = shifted_value(kind, {fields[0], fields[1]}, to_log_ms, buffer);
    const TimedValue timed = is_timed(kind) ? TimedValue::decode(value) : TimedValue{0, value};
    if (timed.deadline_ms == 0)
      table.set_field(key, type, fields[0], timed.value);
    else if (timed.deadline_ms > table.log_time_ms())
      table.set_timed_field(key, fields[0], timed.value, timed.deadline_ms);
  }
  return true;
}

void put_restored_chunks(Table& table, std::string_view key, Args chunks) {
  if (const std::optional<Head> old = table.head(key); old && !is_string(old->kind)) table.erase(key);
  for (; !chunks.empty(); chunks = chunks.subspan(2)) {
    const StringPatch patch{leading_number(chunks[0]), chunks[1]};
    table.patch(key, {&patch, 1});
  }
}

}  // namespace

Result<RestoredPart> parse_restored_part(const Table& table, Args args, int64_t to_log_ms) {
  const int64_t kind_number = parse_integer(args[4]).value_or(-1);
  const int64_t unix_ms = parse_integer(args[5]).value_or(-1);
  const Kind last = table.rules->documents      ? kLastKind
                    : table.rules->paged_values ? Kind::kLargeTimedHash
                                                : Kind::kLargeStream;
  if (kind_number < 0 || kind_number > static_cast<int64_t>(last) || unix_ms < 0)
    return fail(ErrorCode::kInvalid, std::string(kNotAnInteger));
  const auto kind = static_cast<Kind>(kind_number);
  if (!is_stored_content(table, kind, args.subspan(6)))
    return fail(ErrorCode::kInvalid, std::string(kMalformedStoredValue));
  return RestoredPart{args[3], kind, to_log_ms, shifted_expiry(unix_ms, to_log_ms), args.subspan(6)};
}

bool put_restored_part(Table& table, const RestoredPart& part, std::string& out) {
  if (is_whole_string(part.kind)) {
    table.put(part.key, {part.kind, part.content[0], part.expire_at_ms});
    return true;
  }
  if (part.kind == Kind::kLargeString)
    put_restored_chunks(table, part.key, part.content);
  else if (!put_restored_fields(table, part.key, part.kind, part.content, part.to_log_ms, out))
    return false;
  table.set_expiry(part.key, part.expire_at_ms);
  return true;
}

}  // namespace mneme::kv
