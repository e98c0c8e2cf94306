#include "core/kv/commands/dump/stored.h"

#include <algorithm>
#include <utility>

#include "core/kv/commands/collections.h"
#include "core/kv/commands/dump/payload.h"
#include "core/kv/commands/lists.h"
#include "core/kv/commands/restore/stored_form.h"
#include "core/kv/commands/score.h"
#include "core/kv/commands/streams/layout.h"
#include "core/kv/json/editor.h"

namespace mneme::kv::dump {

namespace {

void collect_group(Contents& contents, const streams::Stream& stream, const streams::Group& group,
                   int64_t wall_minus_log_ms) {
  StreamContents::Group to{contents.keep(group.name), group.last_delivered, group.entries_read};
  for (const streams::Consumer& consumer : stream.consumers(group)) {
    const Ranks ranks = stream.pending_ranks(consumer);
    for (size_t rank = ranks.begin; rank < ranks.end; ++rank) {
      const streams::Pending pending = stream.pending_at(group, rank);
      to.pending.push_back(
          {pending.id, pending.delivered_ms + wall_minus_log_ms, pending.deliveries, to.consumers.size()});
    }
    to.consumers.push_back({contents.keep(consumer.name), consumer.seen_ms + wall_minus_log_ms});
  }
  std::ranges::stable_sort(to.pending, {}, &StreamContents::Pending::id);
  contents.stream.groups.push_back(std::move(to));
}

Result<void> collect_stream(Contents& contents, const streams::Stream& stream, const Store& store) {
  // An empty word takes one byte in a stream, but 16 in Contents.
  const size_t max_words = store.tuning->reply_bytes / 8;
  contents.stream.extent = stream.extent();
  const Ranks ranks = stream.entry_ranks();
  for (size_t rank = ranks.begin; rank < ranks.end; ++rank) {
    const streams::StreamEntry entry = stream.entry_at(rank);
    streams::Decoder decoder(entry.content);
    const uint64_t words = decoder.number();
    if (contents.words.size() + words > max_words) return rejected(kReplyTooLong);
    contents.stream.entries.push_back({entry.id, contents.words.size(), words});
    for (uint64_t i = 0; i < words; ++i) contents.words.push_back(decoder.bytes(decoder.number()));
  }
  for (const streams::Group& group : stream.groups()) collect_group(contents, stream, group, store.wall_minus_log_ms());
  return {};
}

// As with XCLAIM, no time of a stream is in the future or before 1970, so idle times cannot overflow.
int64_t past_log_time(const Store& store, int64_t unix_ms) {
  return std::min(std::clamp<int64_t>(unix_ms, 0, limits::kMaxTimeMs) - store.wall_minus_log_ms(), store.log_time_ms());
}

Result<void> store_group(const Store& store, streams::WritableStream& stream, const StreamContents::Group& from) {
  const streams::Group group = TRY(stream.add_group(
      {.name = std::string(from.name), .last_delivered = from.last_delivered, .entries_read = from.entries_read}));
  std::vector<streams::Consumer> consumers;
  consumers.reserve(from.consumers.size());
  for (const auto& [name, seen_ms, active_ms] : from.consumers) {
    const auto active_log_ms = active_ms.transform([&](int64_t unix_ms) { return past_log_time(store, unix_ms); });
    consumers.push_back(TRY(stream.add_consumer(group, name, past_log_time(store, seen_ms), active_log_ms)));
  }
  for (const auto& [id, delivered_ms, deliveries, consumer] : from.pending)
    stream.put_pending(group, {.id = id, .delivered_ms = past_log_time(store, delivered_ms), .deliveries = deliveries},
                       consumers[consumer]);
  return {};
}

Result<void> store_stream(Store& store, std::string_view key, const Contents& contents) {
  streams::WritableStream stream = TRY(streams::WritableStream::open(store, key));
  stream.ignore_collection_limit();
  for (const StreamContents::Entry& entry : contents.stream.entries)
    TRY(stream.append(entry.id, contents.words_of(entry)));
  stream.put_extent(contents.stream.extent);
  for (const StreamContents::Group& group : contents.stream.groups) TRY(store_group(store, stream, group));
  return {};
}

void store_elements(Store& store, std::string_view key, const Contents& contents) {
  const Type type = contents.type;
  const auto& words = contents.words;
  SortableBytes number(0);
  store.fill(key, type, words.size() / (type == Type::kHash ? 2 : 1), [&](size_t i) -> FieldView {
    if (type == Type::kHash) return {words[2 * i], words[2 * i + 1]};
    if (type == Type::kList) return {number = SortableBytes(kMiddlePosition + i * kPositionGap), words[i]};
    if (type == Type::kSet) return {words[i], ""};
    return {words[i], number = encode_score(contents.scores[i])};
  });
}

void store_deadlines(Store& store, std::string_view key, const Contents& contents) {
  for (size_t at = 0; at < contents.deadlines.size(); ++at) {
    const int64_t deadline_ms = shifted_expiry(contents.deadlines[at], -store.wall_minus_log_ms());
    if (deadline_ms > store.log_time_ms())
      store.set_timed_field(key, contents.words[2 * at], std::nullopt, deadline_ms);
    else if (deadline_ms != 0)
      store.erase_field(key, contents.words[2 * at]);
  }
}

// Estimates CollectionView::bytes, without positions, scores and ids.
uint64_t bytes_when_stored(const Contents& contents) {
  uint64_t fields = contents.words.size() / (contents.type == Type::kHash ? 2 : 1);
  if (contents.type == Type::kStream) fields = contents.stream.entries.size();
  uint64_t bytes = 0;
  for (const std::string_view word : contents.words) bytes += word.size();
  for (const StreamContents::Group& group : contents.stream.groups) {
    fields += 1 + 2 * (group.consumers.size() + group.pending.size());
    bytes += group.name.size();
    for (const StreamContents::Consumer& consumer : group.consumers) bytes += 2 * consumer.name.size();
  }
  return bytes + fields * Budget::kItemBytes;
}

}  // namespace

Result<Contents> contents_of(Reading& reading, std::string_view key, Type type) {
  Contents contents(type);
  if (type == Type::kString) {
    contents.words.push_back(reading.find(key).value_or(Value()).bytes);
  } else if (type == Type::kDocument) {
    const CollectionView chunks = reading.collection(key, type).value_or(CollectionView());
    const json::Document document(chunks, reading.store.meter);
    contents.words.push_back(contents.keep(document.printed(document.root())));
  } else if (type == Type::kStream) {
    TRY(collect_stream(contents, TRY(streams::Stream::open(reading, key)), reading.store));
  } else {
    const CollectionView view = reading.collection(key, type).value_or(CollectionView());
    view.visit_ranks(0, SIZE_MAX, Direction::kForward, Viewed::kUntilWritten, [&](FieldView field) {
      if (type != Type::kList) contents.words.push_back(field.name);
      if (type == Type::kList || type == Type::kHash) contents.words.push_back(field.value);
      if (type == Type::kSortedSet) contents.scores.push_back(decode_score(field.value));
      if (view.is_timed())
        contents.deadlines.push_back(shifted_expiry(reading.store.clock.true_time(view.deadline_of(field.name)),
                                                    reading.store.wall_minus_log_ms()));
      return true;
    });
  }
  return contents;
}

Result<void> store_contents(Store& store, std::string_view key, const Contents& contents, int64_t expire_at_ms) {
  if (contents.type == Type::kString) {
    store.erase(key);  // Erasing first causes the event `new`, as in Redis.
    store.put(key, {.bytes = contents.words[0], .expire_at_ms = expire_at_ms});
    return {};
  }
  if (contents.type == Type::kDocument) {
    json::Editor editor(store, key, {});
    editor.replace(contents.words[0]);
    TRY(editor.check_size());
    store.erase(key);
    editor.commit();
    store.set_expiry(key, expire_at_ms);
    return {};
  }
  CollectionView whole(contents.type, {});
  whole.bytes = bytes_when_stored(contents);
  if (std::string reply; !may_grow(store, whole, reply)) return rejected_as(reply);
  store.erase(key);
  if (contents.type == Type::kStream)
    TRY(store_stream(store, key, contents));
  else
    store_elements(store, key, contents);
  store_deadlines(store, key, contents);
  if (expire_at_ms != 0) store.set_expiry(key, expire_at_ms);
  return {};
}

}  // namespace mneme::kv::dump
