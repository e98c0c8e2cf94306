#include "core/search/query/hit_writer.h"

#include <fmt/format.h>

#include "core/kv/commands/replying.h"

namespace mneme::search {

Result<void> HitWriter::make_room(size_t bytes) {
  kv::Listing& snapshot = at_.source.snapshot;
  if (results.size() + bytes > snapshot.tuning->reply_bytes) return kv::rejected(kv::kReplyTooLong);
  held_.grow(2 * bytes);
  snapshot.pace.spend(Footprint::kEffortOfEntry + bytes);
  return {};
}

Result<void> HitWriter::add_hit(Id id, std::string_view nearness, std::string_view rank, double score) {
  const std::string& key = at_.index.key_of(id);
  TRY(make_room(ResultsWriter::kBytesOfHit + key.size() + nearness.size() + rank.size()));
  results.add_hit(key, nearness, rank, score);
  return {};
}

Result<void> HitWriter::add_field(std::string_view name, std::string_view value) {
  TRY(make_room(ResultsWriter::kBytesOfField + name.size() + value.size()));
  results.add_field(name, value);
  return {};
}

Result<void> HitWriter::add_all_fields(StoredKey& key) {
  Result<void> added;
  if (key.is(kv::Type::kHash))
    key.visit_fields([&](kv::FieldView field) {
      if (added) added = add_field(field.name, field.value);
    });
  return added;
}

Result<void> HitWriter::add_content(Id id) {
  kv::Listing& snapshot = at_.source.snapshot;
  std::optional<StoredKey> key;
  const auto stored = [&]() -> StoredKey& { return key ? *key : key.emplace(at_.source, at_.index.key_of(id)); };
  const auto add_distance = [&](std::string_view name) {
    return add_field(name, fmt::format("{:.12g}", distance_of(id, query_, at_)));
  };
  if (query_.returned) {
    for (const Returned& wanted : *query_.returned) {
      if (query_.nearest && wanted.source == query_.nearest->name)
        TRY(add_distance(wanted.name));
      else if (wanted.source == "__key" && !at_.index.schema.find(wanted.source))
        TRY(add_field(wanted.name, at_.index.key_of(id)));
      else
        TRY(add_value(stored(), wanted));
    }
  } else {
    if (query_.nearest) TRY(add_distance(query_.nearest->name));
    if (at_.index.schema.is_on_documents) {
      if (!query_.sorted_by.empty() && at_.index.schema.find(query_.sorted_by))
        TRY(add_value(stored(), {query_.sorted_by, query_.sorted_by}));
      TRY(add_value(stored(), {"$", "$"}));
    } else {
      TRY(add_all_fields(stored()));
    }
  }
  if (key && key->due_ms() != 0 && key->due_ms() <= snapshot.now_ms) snapshot.expiry_due = true;
  return {};
}

Result<void> HitWriter::add_value(StoredKey& key, const Returned& wanted) {
  const kv::indexes::Schema& schema = at_.index.schema;
  const std::optional<size_t> attribute = schema.find(wanted.source);
  at_.source.snapshot.pace.spend(schema.attributes.size() + wanted.source.size());
  if (key.is(kv::Type::kHash)) {
    const std::optional<std::string_view> value =
        key.field(attribute ? schema.attributes[*attribute].source : wanted.source);
    return value ? add_field(wanted.name, *value) : Result<void>();
  }
  if (!key.is(kv::Type::kDocument)) return {};
  if (attribute) return add_first_match(key, schema.attributes[*attribute].path, wanted);
  if (!wanted.source.starts_with('$')) return {};
  const WorkingMemory::Block of_path(
      at_.source.memory, kv::json::kBytesOfPathByte * std::min(wanted.source.size(), limits::kMaxPathBytes));
  at_.source.snapshot.pace.spend(of_path.bytes() / 8);
  return add_first_match(key, TRY(kv::json::parse_path(wanted.source)), wanted);
}

Result<void> HitWriter::add_first_match(StoredKey& key, const kv::json::Path& path, const Returned& wanted) {
  using kv::json::Form;
  Result<void> added;
  const bool is_read = key.select(path, [&](const kv::json::Document& document, const kv::json::Matches& matches) {
    const kv::json::Text value = matches.empty() ? "null" : matches[0].value;
    const Form form = wanted.source == "$" ? Form::kObject : kv::json::form_of(value);
    if (form == Form::kString) {
      const WorkingMemory::Block copy(at_.source.memory, value.size());
      added = add_field(wanted.name, kv::json::unquoted(value));
    } else if (form == Form::kBoolean) {
      added = add_field(wanted.name, value == "true" ? "1" : "0");
    } else if (form != Form::kNull) {
      added = add_field(wanted.name, document.printed(value));
    }
  });
  if (is_read) return added;
  return kv::rejected(fmt::format("ERR the path {} takes too much work", kv::quoted_word(wanted.source)));
}

}  // namespace mneme::search
