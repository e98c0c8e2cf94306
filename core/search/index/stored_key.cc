#include "core/search/index/stored_key.h"

#include "core/kv/table/deadlines.h"
#include "core/kv/table/string_value.h"

namespace mneme::search {

template <class T>
T StoredKey::noting_error(Result<T> result) {
  if (!result && !snapshot_.error) snapshot_.error = result.error();
  if constexpr (!std::is_void_v<T>) return std::move(result).value_or(T());
}

StoredKey::StoredKey(const KeySource& source, std::string_view key, const kv::Value& value)
    : snapshot_(source.snapshot),
      holder_(source.memory),
      held_(holder_, is_large(value.kind) ? source.bytes_of_reading() : 0) {
  open(key, value);
}

StoredKey::StoredKey(const KeySource& source, std::string_view key)
    : snapshot_(source.snapshot), holder_(source.memory), held_(holder_, source.bytes_of_reading()) {
  const kv::HeadKey head_key(snapshot_.space, key);
  const std::optional<std::string_view> bytes = noting_error(snapshot_.layers.find(head_key.view(), buffers_));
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
  noting_error(reader.visit(snapshot_.layers, snapshot_.pace, [&](kv::FieldView one) -> Result<void> {
    constexpr size_t kMaxFraming = 10;
    held_.grow(2 * (kMaxFraming + one.name.size() + one.value.size()));  // a string grows by doubling
    storage::append_entry(flat_, {one.name, one.value});
    return {};
  }));
  packed_ = flat_;
}

std::optional<std::string_view> StoredKey::stored_field(std::string_view name) {
  const std::optional<std::string_view> value = pages_ ? noting_error(pages_->find(snapshot_.layers, name))
                                                       : kv::CollectionView(kv::Type::kHash, packed_).find(name);
  snapshot_.pace.spend(pages_ ? snapshot_.tuning->block_bytes + value.value_or("").size() : packed_.size() / 8);
  return value;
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

std::string_view StoredKey::chunk(uint64_t number) {
  constexpr size_t kBytesOfChunk = 112;
  if (!pages_) return stored_field(kv::ChunkName(number)).value_or("");
  if (const auto known = chunks_.find(number); known != chunks_.end()) return known->second;
  const std::string_view text = stored_field(kv::ChunkName(number)).value_or("");
  held_.grow(kBytesOfChunk + text.size());
  return chunks_.emplace(number, text).first->second;
}

bool StoredKey::select(const kv::json::Path& path, const UseMatches& use) {
  // All replicas must give up at the same documents, so the bounds do not follow the node's memory.
  constexpr uint64_t kWorkForByte = 1024;
  constexpr uint64_t kLeastBytes = 16 * limits::kMiB;
  constexpr uint64_t kFirstBytes = 16 * limits::kKiB;
  const uint64_t size = is_large(value_->kind) ? kv::CollectionHead::decode(value_->bytes).size() : packed_.size();
  const uint64_t max_work = kWorkForByte * (kLeastBytes + size);
  const uint64_t max_bytes = kLeastBytes + 4 * size;
  kv::Meter meter;
  // Most paths need little, and a meter cannot wait for memory. So a path that needs more begins again.
  for (uint64_t bytes = kFirstBytes;; bytes = std::min(4 * bytes, max_bytes)) {
    const WorkingMemory::Block block(holder_, bytes);
    const kv::Meter::Attempt attempt(meter,
                                     {.budget = {.work = max_work - std::min(path_work_, max_work), .bytes = bytes},
                                      .lane = this,
                                      .pause_work = snapshot_.tuning->turn_work});
    const kv::json::Document document([this](uint64_t number) { return chunk(number); }, meter);
    try {
      use(document, kv::json::select(path, document));
    } catch (const kv::Meter::Stop&) {
      if (meter.exceeded() == kv::Meter::Limit::kBytes && bytes < max_bytes) continue;
      path_work_ = max_work;
      return false;
    }
    path_work_ += meter.work();
    snapshot_.pace.spend(std::min<uint64_t>(meter.work(), snapshot_.tuning->slice_bytes));
    return true;
  }
}

}  // namespace mneme::search
