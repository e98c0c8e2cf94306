#include "core/kv/table/reading.h"

#include <utility>

#include "core/kv/replies/errors.h"
#include "core/kv/table/reply_charges.h"

namespace mneme::kv {

using namespace protocol;

void Reading::note(int64_t expire_at_ms) {
  if (expire_at_ms != 0 && expire_at_ms <= now_ms) expiry_due = true;
}

void Reading::count(std::string_view key, bool found) {
  if (counted_key == key.data()) return;
  counted_key = key.data();
  store.count_lookup(found);
}

std::optional<Head> Reading::head(std::string_view key) {
  const std::optional<Head> head = store.head(key);
  if (head) note(head->end_ms);
  count(key, head.has_value());
  return head;
}

std::optional<Value> Reading::find(std::string_view key) {
  const std::optional<Value> value = store.find(key);
  if (value) note(value->end_ms());
  count(key, value.has_value());
  return value;
}

std::optional<StringValue> Reading::string(std::string_view key) {
  std::optional<StringValue> value = store.string(key);
  if (value) note(value->end_ms());
  count(key, value.has_value());
  return value;
}

std::optional<CollectionView> Reading::collection(std::string_view key, Type type) {
  std::optional<CollectionView> view = store.collection(key, type);
  if (view) {
    view->reading = this;
    note(view->end_ms);
    count(key, view->bytes > 0);
  } else {
    head(key);
  }
  return view;
}

bool put_string(std::string& out, const Store& store, const StringValue& value, size_t begin, size_t end) {
  const size_t size = std::min(end, value.size) - begin;
  if (value.kind != Kind::kLargeString) {
    put_bulk(out, value.bytes.substr(begin, size));
    return true;
  }
  if (size > std::max(store.max_reply_bytes(), limits::kMaxValueBytes)) {
    put_error(out, fmt::format("{}: the limit is {} bytes, and GETRANGE reads a part", kReplyTooLong,
                               store.max_reply_bytes()));
    return false;
  }
  constexpr size_t kFrameBytes = 16;
  out.reserve(out.size() + size + kFrameBytes);
  out += fmt::format("${}\r\n", size);
  value.append_to(out, begin, end);
  out += "\r\n";
  return true;
}

bool put_value_or_null(std::string& out, const Store& store, const std::optional<StringValue>& value) {
  if (value) return !is_no_string(value, out) && put_string(out, store, *value);
  put_null(out);
  return true;
}

bool too_long(std::string& out, ReplyBound bound) {
  if (bound.holds(out)) return false;
  out.resize(bound.begin);
  put_error(out, kReplyTooLong);
  pay_for_discarded_reply(*bound.meter, bound.max_bytes);
  return true;
}

}  // namespace mneme::kv
