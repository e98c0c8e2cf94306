#include "core/search/index/stored_key.h"

#include "core/kv/table/deadlines.h"
#include "core/kv/table/string_value.h"

namespace mneme::search {

template <class T>
T StoredKey::noting_error(Result<T> result) {
  if (!result && !snapshot_.error) snapshot_.error = result.error();
  if constexpr (!std::is_void_v<T>) return std::move(result).value_or(T());
}

StoredKey::StoredKey(kv::Listing& snapshot, std::string_view key, const kv::Value& value) : snapshot_(snapshot) {
  open(key, value);
}

StoredKey::StoredKey(kv::Listing& snapshot, std::string_view key) : snapshot_(snapshot) {
  const kv::HeadKey head_key(snapshot.space, key);
  const std::optional<std::string_view> bytes = noting_error(snapshot.layers.find(head_key.view(), buffers_));
  if (!bytes) return;
  const std::optional<kv::KeyEntry> head = kv::decode_key_entry({head_key.view(), *bytes});
  if (head)
    open(key, head->value);
  else
    noting_error<void>(fail(ErrorCode::kInvalid, "a sorted file has a malformed entry"));
}

void StoredKey::open(std::string_view key, const kv::Value& value) {
  if (value.end_ms() != 0 && value.end_ms() <= snapshot_.log_time_ms) return;
  value_ = value;
  due_ms_ = value.end_ms();
  if (!is(kv::Type::kHash) && !is(kv::Type::kDocument)) return;
  if (!is_large(value.kind)) {
    packed_ = kv::PackedHash::of(value).fields;
    return;
  }
  kv::ValueReader reader(snapshot_.space, snapshot_.ownership.rules.slot_of(key), value);
  if (is_timed(value.kind)) deadlines_ = reader;
  if (kv::CollectionHead::decode(value.bytes).generation.is_paged()) {
    pages_ = std::move(reader);
    return;
  }
  std::string& fields = kept_.emplace_front();
  noting_error(reader.visit(snapshot_.layers, snapshot_.pace, [&](kv::FieldView one) -> Result<void> {
    storage::append_entry(fields, {one.name, one.value});
    return {};
  }));
  packed_ = fields;
}

std::optional<std::string_view> StoredKey::stored_field(std::string_view name) {
  if (!pages_) return kv::CollectionView(kv::Type::kHash, packed_).find(name);
  const std::optional<std::string_view> value = noting_error(pages_->find(snapshot_.layers, name));
  if (!value) return std::nullopt;
  const std::string& kept = kept_.emplace_front(*value);
  snapshot_.pace.spend(kept.size());
  return kept;
}

bool StoredKey::is_live(std::string_view name) {
  if (!is_timed(value_->kind)) return true;
  const int64_t deadline_ms = deadlines_ ? noting_error(deadlines_->find_deadline(snapshot_.layers, name))
                                         : kv::Deadlines(kv::PackedHash::of(*value_).deadlines, {}, nullptr).find(name);
  if (deadline_ms != 0 && deadline_ms <= snapshot_.log_time_ms) return false;
  due_ms_ = kv::earlier_expiry(due_ms_, deadline_ms);
  return true;
}

std::optional<std::string_view> StoredKey::field(std::string_view name) {
  const std::optional<std::string_view> value = stored_field(name);
  return value && is_live(name) ? value : std::nullopt;
}

void StoredKey::visit_fields(const std::function<void(kv::FieldView)>& visitor) {
  const auto visit = [&](kv::FieldView one) -> Result<void> {
    if (is_live(one.name)) visitor(one);
    return {};
  };
  if (pages_) return noting_error(kv::ValueReader(*pages_).visit(snapshot_.layers, snapshot_.pace, visit));
  storage::Entry entry;
  for (std::string_view rest = packed_; take_entry(rest, entry);) noting_error(visit({entry.key, entry.value}));
}

bool StoredKey::read_document(const std::function<void(const kv::json::Document&)>& use) {
  // All replicas must give up at the same documents, so the bounds do not follow the node's memory.
  constexpr uint64_t kWorkForByte = 1024;
  constexpr uint64_t kLeastBytes = 16 * limits::kMiB;
  const uint64_t size = is_large(value_->kind) ? kv::CollectionHead::decode(value_->bytes).size() : packed_.size();
  const kv::Meter::Budget budget{.work = kWorkForByte * (kLeastBytes + size), .bytes = kLeastBytes + 4 * size};
  kv::Meter meter;
  const kv::Meter::Attempt attempt(meter, {.budget = budget, .lane = this, .pause_work = snapshot_.tuning->turn_work});
  std::map<uint64_t, std::string_view> pieces;  // each path would load them again
  const auto find_piece = [&](uint64_t number) {
    if (!pages_) return stored_field(kv::ChunkName(number)).value_or("");
    const auto [piece, is_new] = pieces.try_emplace(number);
    if (is_new) piece->second = stored_field(kv::ChunkName(number)).value_or("");
    return piece->second;
  };
  try {
    use({find_piece, meter});
    return true;
  } catch (const kv::Meter::Stop&) {
    return false;
  }
}

}  // namespace mneme::search
