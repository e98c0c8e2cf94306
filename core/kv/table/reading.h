// Executes the data commands on a store, with the semantics and error texts of Redis 7.0.
//
//   std::get<WriteFunction>(spec->execute)(args, store, out);       // when a log entry is applied
//
//   Reading reading{.store = store, .now_ms = now_ms};
//   std::get<ReadFunction>(spec->execute)(args, reading, out);      // also for reads that bypass the log
//   if (reading.expiry_due) ...                                     // advance log time by a log entry, then read again
//
// The functions depend on nothing but their arguments and append one canonical reply (core/protocol/reply.h) to `out`.
// `args` passed check() (command.h); options and numbers are checked here. A time to live starts at the store's log
// time.
#pragma once

#include <cstdint>
#include <optional>
#include <string>

#include "core/kv/replies/errors.h"
#include "core/kv/rows/command.h"
#include "core/kv/table/store.h"
#include "core/protocol/reply.h"

namespace mneme::kv {

// Input of a read command, and whether the read met a key that is due to expire.
struct Reading {
  Store& store;             // only for reading
  int64_t now_ms = 0;       // estimate of the current log time, at or after that of the store
  uint64_t pick = 0;        // random number from which HRANDFIELD derives its choice
  bool expiry_due = false;  // set if the command met a key that exists in the store but expires at or before now_ms
  bool is_locked = false;   // set by a command that waits for locks itself

  const char* counted_key = nullptr;  // the argument that Store::lookups has counted last

  // Those of Store, which also set expiry_due, and count the lookup unless the one before it had the same argument.
  std::optional<Head> head(std::string_view key);
  std::optional<Value> find(std::string_view key);
  std::optional<StringValue> string(std::string_view key);
  std::optional<CollectionView> collection(std::string_view key, Type type);
  void note(int64_t expire_at_ms);
  void next_key() { counted_key = nullptr; }  // for a command that builds one key after the other in one buffer
  void count(std::string_view key, bool found);
};

// Appends the bytes [begin, end) of a string as a bulk string. False, and an error: they exceed a reply.
bool put_string(std::string& out, const Store& store, const StringValue& value, size_t begin = 0,
                size_t end = SIZE_MAX);
// Appends the string, or a null, or an error. False: an error.
bool put_value_or_null(std::string& out, const Store& store, const std::optional<StringValue>& value);

// The bound on the size of a reply that begins at the present end of `out`.
struct ReplyBound {
  ReplyBound(Store& store, const std::string& out)
      : meter(&store.meter), begin(out.size()), max_bytes(store.max_reply_bytes()) {}
  ReplyBound(const Reading& reading, const std::string& out) : ReplyBound(reading.store, out) {}
  bool holds(const std::string& out) const { return out.size() - begin <= max_bytes; }

  Meter* meter;  // gets the work of a reply that is discarded
  size_t begin;
  size_t max_bytes;
};

// If the reply exceeds its bound, replaces it with an error and returns true.
bool too_long(std::string& out, ReplyBound bound);

// True, with an error reply, if the key has another type. `found`: its Head or Value.
template <class Found>
bool is_no_string(const std::optional<Found>& found, std::string& out) {
  if (!found || is_string(found->kind)) return false;
  protocol::put_error(out, kWrongType);
  return true;
}

}  // namespace mneme::kv
