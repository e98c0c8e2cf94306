// A Request is one command on its way from a client to its reply. It is the same object all the way:
//
//   connection  makes it from the client's bytes, and later sends its reply (core/service/frontend/resp_session.h)
//   router      decides which group executes it; a command over several groups gets a Request for each part
//               (core/service/routing/router.h)
//   replica     executes it, or another node does, and sets its outcome and text (call.h)
#pragma once

#include <boost/container/small_vector.hpp>
#include <memory>
#include <span>
#include <string>
#include <string_view>
#include <vector>

#include "core/kv/commands/blocking.h"
#include "core/kv/effects/effects.h"
#include "core/kv/entries/batch.h"
#include "core/kv/replies/refusal.h"
#include "core/kv/rows/command.h"
#include "core/replica/receipt.h"
#include "core/replica/reply_memory.h"
#include "core/store/ids.h"

namespace mneme::replica {

enum class Outcome : uint8_t {
  kPending,
  kDone,     // answered by its shard: executed and durable, or refused (Request::refusal)
  kNotDone,  // certainly not executed, now or later; the caller may try again
  kUnknown,  // possibly executed, or still to be executed
};

struct Request {
  Request() = default;
  // Does not copy the bytes of `args`: their owner keeps them until the request is settled, or calls keep_args().
  Request(const kv::CommandSpec& spec, kv::Args args, const kv::CommandMeta& meta = {})
      : spec(&spec), words(args.begin(), args.end()), meta(meta) {}
  // A command that the node itself sends, such as those of core/kv/entries/internal.h. Copies the words.
  explicit Request(const std::vector<std::string>& words);

  // Copies the bytes of the words into the request.
  void keep_args();
  size_t encoded_bytes() const;  // in a batch
  void settle(Outcome how, std::string_view what) {
    outcome = how;
    text = what;
    refusal.reason = kv::Refusal::kNone;
  }
  bool succeeded() const { return outcome == Outcome::kDone && !text.starts_with('-'); }
  // Makes the refusal the reply. The caller sets the outcome.
  void refuse(const kv::Refusal& why);
  bool is_deferred() const { return refusal.is(kv::Refusal::kDeferred); }
  void defer() { refuse({kv::Refusal::kDeferred}); }

  const kv::CommandSpec* spec = nullptr;
  boost::container::small_vector<std::string_view, 4> words;  // most commands need no allocation
  kv::Args args() const { return {words.data(), words.size()}; }
  kv::CommandMeta meta;
  std::string_view audience;       // for the header of its batch (core/kv/entries/audience.h); owned like the words
  bool covers_all_shards = false;  // even with --keyspace led
  bool follows_pops = false;       // blocked clients are taking elements from its keys, so it must go through the log
  // A blocking pop in a batch. Unless it finds an element, the router executes no later request.
  bool may_block = false;
  bool must_block() const { return may_block && outcome == Outcome::kDone && kv::is_null_reply(text); }

  // Set by the router.
  uint16_t slot = kv::kNoSlot;    // the owner of this slot executes the request
  GroupId group;                  // if set, this group executes it instead
  bool may_cross_shards = false;  // its unit may need keys of other shards
  bool was_coordinated = false;   // so some shards may apply its changes after the reply

  Outcome outcome = Outcome::kPending;
  std::string text;     // kDone: the canonical reply; kNotDone, kUnknown: the reason, for the client
  kv::Refusal refusal;  // kDone: the shard has answered with this instead of a reply; `text` has its error
  // kDone: the messages that the client's node must send. The first request of a transaction has all of them.
  std::vector<kv::Publication> published;
  Receipt receipt;          // for `published`; none if no log has the unit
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

// Encodes the requests as the payload of a log entry (core/kv/entries/batch.h).
[[nodiscard]] std::string encode(std::span<Request* const> requests, const kv::BatchHeader& header);

}  // namespace mneme::replica
