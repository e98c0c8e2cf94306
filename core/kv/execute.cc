#include "core/kv/execute.h"

#include <utility>

#include "core/kv/errors.h"

namespace mneme::kv {

using namespace protocol;

void Reading::note(int64_t expire_at_ms) {
  if (expire_at_ms != 0 && expire_at_ms <= now_ms) expiry_due = true;
}

void Reading::count(std::string_view key, bool found) {
  if (std::exchange(counted_key, key.data()) != key.data()) store.count_lookup(found);
}

std::optional<Head> Reading::head(std::string_view key) {
  const std::optional<Head> head = store.head(key);
  if (head) note(head->expire_at_ms);
  count(key, head.has_value());
  return head;
}

std::optional<Value> Reading::find(std::string_view key) {
  const std::optional<Value> value = store.find(key);
  if (value) note(value->expire_at_ms);
  count(key, value.has_value());
  return value;
}

std::optional<CollectionView> Reading::collection(std::string_view key, Type type) {
  std::optional<CollectionView> view = store.collection(key, type);
  if (view) {
    note(view->expire_at_ms);
    count(key, view->bytes > 0);
  } else {
    head(key);
  }
  return view;
}

void put_value_or_null(std::string& out, const std::optional<Value>& value) {
  if (!value) return put_null(out);
  is_string(value->kind) ? put_bulk(out, value->bytes) : put_error(out, kWrongType);
}

bool too_long(std::string& out, ReplyBound bound) {
  if (bound.holds(out)) return false;
  bound.meter->spend_unpriced(2 * bound.max_bytes);
  out.resize(bound.begin);
  put_error(out, kReplyTooLong);
  return true;
}

}  // namespace mneme::kv
