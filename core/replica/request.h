// A Request is one command on its way from a client to its reply. It is the same object all the way:
//
//   connection  makes it from the client's bytes, and later sends its reply (core/service/resp_session.h)
//   router      decides which group executes it; a command over several groups gets a Request for each part
//               (core/service/router.h)
//   replica     executes it, or another node does, and sets its outcome and text (call.h)
#pragma once

#include <boost/container/small_vector.hpp>
#include <memory>
#include <span>
#include <string>
#include <string_view>
#include <vector>

#include "core/base/ids.h"
#include "core/kv/batch.h"
#include "core/kv/command.h"
#include "core/replica/reply_memory.h"

namespace mneme::replica {

enum class Outcome : uint8_t {
  kPending,
  kDone,     // executed and durable
  kNotDone,  // certainly not executed, now or later; the caller may try again
  kUnknown,  // possibly executed, or still to be executed
};

// A message of PUBLISH or SPUBLISH. Between nodes: 1 if sharded u8, then channel and message, each with a u32 length.
struct Published {
  std::string channel;
  std::string message;
  bool is_sharded = false;

  void encode(std::string& out) const;
  static Published decode(Reader& reader);  // check reader.ok() afterwards
};

struct Request {
  Request() = default;
  // Does not copy the bytes of `args`: their owner keeps them until the request is settled, or calls keep_args().
  Request(const kv::CommandSpec& spec, kv::Args args, const kv::CommandMeta& meta = {})
      : spec(&spec), words(args.begin(), args.end()), meta(meta) {}
  // A command that the node itself sends, such as those of core/kv/internal.h. Copies the words.
  explicit Request(const std::vector<std::string>& words);

  // Copies the bytes of the words into the request.
  void keep_args();
  void settle(Outcome how, std::string_view what) {
    outcome = how;
    text = what;
  }
  bool succeeded() const { return outcome == Outcome::kDone && !text.starts_with('-'); }
  // The reply is kv::kDeferred: the shard has left the request to a later batch.
  bool is_deferred() const;
  void defer();

  const kv::CommandSpec* spec = nullptr;
  boost::container::small_vector<std::string_view, 4> words;  // most commands need no allocation
  kv::Args args() const { return {words.data(), words.size()}; }
  kv::CommandMeta meta;
  std::string_view audience;       // for the header of its batch (core/kv/audience.h); owned like the words
  bool covers_all_shards = false;  // even with --keyspace led

  // Set by the router.
  uint16_t slot = kv::kNoSlot;     // the owner of this slot executes the request
  GroupId group;                   // if set, this group executes it instead
  bool atomic_over_slots = false;  // its unit must be atomic over several slots
  bool may_borrow = false;         // its unit may need keys of other shards

  Outcome outcome = Outcome::kPending;
  std::string text;  // kDone: the canonical reply; kNotDone, kUnknown: the reason, for the client
  // kDone: the messages that the client's node must send. The first request of a transaction has all of them.
  std::vector<Published> published;
  ReplyMemory::Share held;  // for `text` and `published`

  // For Config::observer: the connection, and the number of the command on it, from 1. 0: not a client's command.
  uint64_t connection = 0;
  uint64_t number = 0;

 private:
  std::unique_ptr<char[]> own_bytes_;  // see keep_args()
};

// Whether one of the requests must go through the log. Then all requests of the batch do, so that each command sees the
// ones before it.
[[nodiscard]] bool writes(std::span<Request* const> requests);

// Encodes the requests as the payload of a log entry (core/kv/batch.h).
[[nodiscard]] std::string encode(std::span<Request* const> requests, const kv::BatchHeader& header);

}  // namespace mneme::replica
