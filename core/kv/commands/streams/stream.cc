#include "core/kv/commands/streams/stream.h"

#include "core/kv/commands/collections.h"
#include "core/kv/commands/streams/layout.h"

namespace mneme::kv::streams {

namespace {

StreamEntry decode_entry(FieldView field) { return {Decoder(field.name).id(), field.value}; }

Group decode_group(std::string_view name, std::string_view value) {
  Decoder decoder(value);
  Group group{std::string(name), decoder.number(), decoder.id()};
  if (const uint64_t read = decoder.number(); read != 0) group.entries_read = read - 1;
  return group;
}

Consumer decode_consumer(std::string_view name, std::string_view value) {
  Decoder decoder(value);
  Consumer consumer{std::string(name), decoder.number(), decoder.time_ms()};
  if (const int64_t active = decoder.time_ms(); active != 1)
    consumer.active_ms = active == 0 ? consumer.seen_ms : active - 2;
  return consumer;
}

Pending decode_pending(EntryId id, std::string_view value) {
  Decoder decoder(value);
  return {id, decoder.number(), decoder.time_ms(), decoder.number()};
}

// Decodes the fields whose names begin with `prefix`.
template <class T>
std::vector<T> decode_all(const CollectionView& fields, std::string_view prefix,
                          T (*decode)(std::string_view, std::string_view)) {
  std::vector<T> all;
  // A statement of its own: the unit can pause in both lower_bound() and size(), and compilers evaluate arguments in
  // different orders.
  const size_t begin = fields.lower_bound({prefix, {}});
  fields.visit_ranks(begin, fields.size(), Direction::kForward, Viewed::kUntilWritten, [&](FieldView field) {
    if (!field.name.starts_with(prefix)) return false;
    all.push_back(decode(field.name.substr(prefix.size()), field.value));
    return true;
  });
  return all;
}

}  // namespace

std::optional<uint64_t> Extent::added_through(EntryId id) const {
  if (entries_added == 0) return 0;
  if (id > last_id) return std::nullopt;
  if (id == last_id || length == 0) return entries_added;
  if (id > first_id || has_gap_from(first_id)) return std::nullopt;
  return entries_added - length + (id == first_id ? 1 : 0);
}

void put_entry(std::string& out, const StreamEntry& entry) {
  protocol::put_array(out, 2);
  put_id(out, entry.id);
  Decoder decoder(entry.content);
  const uint64_t words = decoder.number();
  protocol::put_array(out, words);
  for (uint64_t i = 0; i < words; ++i) protocol::put_bulk(out, decoder.bytes(decoder.number()));
}

std::unexpected<Error> no_such_group(std::string_view key, std::string_view group) {
  return rejected(
      fmt::format("NOGROUP No such consumer group {} for key name {}", quoted_word(group), quoted_word(key)));
}

std::unexpected<Error> no_such_key_or_group(std::string_view key, std::string_view group, std::string_view suffix) {
  return rejected(
      fmt::format("NOGROUP No such key {} or consumer group {}{}", quoted_word(key), quoted_word(group), suffix));
}

Result<Stream> Stream::open(Reading& reading, std::string_view key) {
  const std::optional<CollectionView> fields = reading.collection(key, Type::kStream);
  if (!fields) return rejected(kWrongType);
  return Stream(*fields);
}

Stream::Header Stream::header() const {
  Decoder decoder(fields_.find(encoded(Section::kHeader)).value_or(""));
  return {decoder.id(), decoder.id(), decoder.number(), decoder.number()};
}

EntryId Stream::last_id() const {
  if (!exists()) return kMinId;
  const FieldView last = fields_.nth(fields_.size() - 1);
  const bool is_entry = static_cast<uint8_t>(last.name[0]) >= kFirstNumberByte;
  return std::max(header().last_id, is_entry ? decode_entry(last).id : kMinId);
}

Extent Stream::extent() const {
  const Header stored = header();
  const Ranks entries = entry_ranks();
  return {.length = entries.size(),
          .entries_added = stored.removed_entries + entries.size(),
          .first_id = entries.size() > 0 ? entry_at(entries.begin).id : kMinId,
          .last_id = last_id(),
          .max_deleted_id = stored.max_deleted_id};
}

Ranks Stream::ranks_of(std::string_view prefix, const Interval& ids) const {
  if (ids.first > ids.last) return {};
  return {rank_of(encoded(prefix, ids.first)), rank_of(encoded(prefix, ids.last) + '\0')};
}

Ranks Stream::entry_ranks(const Interval& ids) const {
  return ids.last == kMaxId ? Ranks{rank_of(encoded(ids.first)), fields_.size()} : ranks_of({}, ids);
}

StreamEntry Stream::entry_at(size_t rank) const { return decode_entry(fields_.nth(rank)); }

std::optional<StreamEntry> Stream::entry(EntryId id) const {
  const std::optional<std::string_view> content = fields_.find(encoded(id));
  if (!content) return std::nullopt;
  return StreamEntry{id, *content};
}

Result<void> Stream::put_entries(std::string& out, ReplyBound bound, Ranks ranks, Direction direction) const {
  protocol::put_array(out, ranks.size());
  fields_.visit_ranks(ranks.begin, ranks.end, direction, Viewed::kInPassing, [&](FieldView field) {
    put_entry(out, decode_entry(field));
    return check_reply_size(out, bound).has_value();
  });
  return check_reply_size(out, bound);
}

std::optional<Group> Stream::group(std::string_view name) const {
  const std::optional<std::string_view> value = fields_.find(encoded(Section::kGroups, name));
  if (!value) return std::nullopt;
  return decode_group(name, *value);
}

std::vector<Group> Stream::groups() const { return decode_all(fields_, encoded(Section::kGroups), decode_group); }

std::optional<Consumer> Stream::consumer(const Group& group, std::string_view name) const {
  const std::optional<std::string_view> value = fields_.find(encoded(Section::kConsumers, group.serial, name));
  if (!value) return std::nullopt;
  return decode_consumer(name, *value);
}

std::vector<Consumer> Stream::consumers(const Group& group) const {
  return decode_all(fields_, encoded(Section::kConsumers, group.serial), decode_consumer);
}

std::string_view Stream::owner_of(const Pending& pending) const {
  return fields_.find(encoded(Section::kConsumerNames, pending.owner)).value_or("");
}

Ranks Stream::pending_ranks(const Group& group, const Interval& ids) const {
  return ranks_of(encoded(Section::kPending, group.serial), ids);
}

Ranks Stream::pending_ranks(const Consumer& consumer, const Interval& ids) const {
  return ranks_of(encoded(Section::kOwnership, consumer.serial), ids);
}

Pending Stream::pending_at(const Group& group, size_t rank) const {
  const FieldView field = fields_.nth(rank);
  Decoder name(field.name.substr(1));
  name.number();  // the serial
  const EntryId id = name.id();
  if (static_cast<Section>(field.name[0]) == Section::kPending) return decode_pending(id, field.value);
  return pending(group, id).value_or(Pending{id});
}

std::optional<Pending> Stream::pending(const Group& group, EntryId id) const {
  const std::optional<std::string_view> value = fields_.find(encoded(Section::kPending, group.serial, id));
  if (!value) return std::nullopt;
  return decode_pending(id, *value);
}

Result<WritableStream> WritableStream::open(Store& store, std::string_view key) {
  const std::optional<CollectionView> fields = store.collection(key, Type::kStream);
  if (!fields) return rejected(kWrongType);
  return WritableStream(*fields, store, key);
}

Result<void> WritableStream::append(EntryId id, Args words) {
  TRY(check_growth());
  std::string content = encoded(words.size());
  content.reserve(128);  // most entries then need one allocation
  for (const std::string_view word : words) {
    append_part(content, word.size());
    content += word;
  }
  if (content.size() > store_.max_entry_bytes()) return rejected("ERR Elements are too large to be stored");
  set(encoded(id), content);
  return {};
}

bool WritableStream::erase_entry(EntryId id) {
  if (!entry(id)) return false;
  count_removed(1, id);
  erase(encoded(id));
  return true;
}

void WritableStream::erase_oldest(size_t count) {
  if (count == 0) return;
  count_removed(count, kMinId);
  erase_ranks(store_, key_, fields_, oldest(entry_ranks(), count));
  renew_view();
}

// Call before the removal, while last_id() can still be read from the last entry.
void WritableStream::count_removed(size_t entries, EntryId deleted_id) {
  const Header old = header();
  put_header({last_id(), std::max(old.max_deleted_id, deleted_id), old.removed_entries + entries, old.last_serial});
}

void WritableStream::put_extent(const Extent& extent) {
  put_header({extent.last_id, extent.max_deleted_id, extent.entries_added - extent.length, header().last_serial});
}

Result<Group> WritableStream::add_group(Group group) {
  TRY(check_growth());
  group.serial = TRY(serial_for(group.name));
  put_group(group);
  return group;
}

void WritableStream::put_group(const Group& group) {
  const uint64_t read = group.entries_read ? *group.entries_read + 1 : 0;
  set(encoded(Section::kGroups, group.name), encoded(group.serial, group.last_delivered, read));
}

void WritableStream::erase_group(const Group& group) {
  for (const Consumer& consumer : consumers(group)) erase_consumer(group, consumer);
  erase(encoded(Section::kGroups, group.name));
}

Result<Consumer> WritableStream::add_consumer(const Group& group, std::string_view name, int64_t seen_ms,
                                              std::optional<int64_t> active_ms) {
  const uint64_t serial = TRY(serial_for(name));
  Consumer added{std::string(name), serial, seen_ms, active_ms};
  set(encoded(Section::kConsumerNames, serial), name);
  put_consumer(group, added);
  return added;
}

Result<Consumer> WritableStream::meet_consumer(const Group& group, std::string_view name, bool is_active) {
  const int64_t now_ms = store_.log_time_ms();
  std::optional<Consumer> met = consumer(group, name);
  if (!met) {
    met = TRY(add_consumer(group, name, now_ms, is_active ? std::optional(now_ms) : std::nullopt));
    store_.notify(EventClass::kStream, "xgroup-createconsumer", key_);
  } else if (met->seen_ms != now_ms || (is_active && met->active_ms != now_ms && store_.rules->valkey_replies)) {
    met->seen_ms = now_ms;
    if (is_active) met->active_ms = now_ms;
    put_consumer(group, *met);
  }
  return *std::move(met);
}

void WritableStream::put_consumer(const Group& group, const Consumer& consumer) {
  std::string value = encoded(consumer.serial, consumer.seen_ms);
  if (store_.rules->valkey_replies)
    append_part(value, consumer.active_ms ? std::max<int64_t>(*consumer.active_ms, 0) + 2 : int64_t{1});
  set(encoded(Section::kConsumers, group.serial, consumer.name), value);
}

size_t WritableStream::erase_consumer(const Group& group, const Consumer& consumer) {
  const Ranks ranks = pending_ranks(consumer);
  std::vector<Pending> owned;
  for (size_t rank = ranks.begin; rank < ranks.end; ++rank) owned.push_back(pending_at(group, rank));
  for (const Pending& pending : owned) erase_pending(group, pending);
  erase(encoded(Section::kConsumerNames, consumer.serial));
  erase(encoded(Section::kConsumers, group.serial, consumer.name));
  return owned.size();
}

void WritableStream::put_pending(const Group& group, const Pending& pending, const Consumer& new_owner) {
  set(encoded(Section::kPending, group.serial, pending.id),
      encoded(new_owner.serial, pending.delivered_ms, pending.deliveries));
  if (pending.owner == new_owner.serial) return;
  if (pending.owner != 0) erase(encoded(Section::kOwnership, pending.owner, pending.id));
  set(encoded(Section::kOwnership, new_owner.serial, pending.id), "");
}

void WritableStream::erase_pending(const Group& group, const Pending& pending) {
  erase(encoded(Section::kPending, group.serial, pending.id));
  erase(encoded(Section::kOwnership, pending.owner, pending.id));
}

// Deliveries skip this check, so consumers can empty a stream that is full.
Result<void> WritableStream::check_growth() const {
  if (std::string reply; is_limited_ && !may_grow(store_, fields_, reply)) return rejected_as(reply);
  return {};
}

Result<uint64_t> WritableStream::serial_for(std::string_view name) {
  if (std::string reply; !is_short_name(name, reply)) return rejected_as(reply);
  Header changed = header();
  ++changed.last_serial;
  put_header(changed);
  return changed.last_serial;
}

void WritableStream::put_header(const Header& header) {
  set(encoded(Section::kHeader),
      encoded(header.last_id, header.max_deleted_id, header.removed_entries, header.last_serial));
}

void WritableStream::set(std::string_view name, std::string_view value) {
  store_.set_field(key_, Type::kStream, name, value);
  renew_view();
}

void WritableStream::erase(std::string_view name) {
  store_.erase_field(key_, name);
  renew_view();
}

void WritableStream::renew_view() { fields_ = *store_.collection(key_, Type::kStream); }

}  // namespace mneme::kv::streams
