// The internal commands of two-phase commit (core/kv/locks/two_phase_commit.h), and their replies. Each struct is one
// word of a command, or one bulk string of a reply, with its fields in their order: integers little-endian, strings and
// lists with a u32 length in front. The commands have released names, which differ from those of their steps.
//
//   step      command                         reply
//   PREPARE   mneme.lend Claim key ...        PrepareReply
//   LOCK      mneme.lock ShardClaim           ShardLockReply; takes the place of PREPARE in an escalated transaction
//   AWAIT     mneme.await Await key ...       OK, when the keys could be locked and the named lock has ended; a read
//   FETCH     mneme.fetch Fetch [brief]       FetchReply; a read of keys that the transaction has locked
//   COMMIT    mneme.run Commit [first key]    CommitReply. With a session, another reply means that it has not run
//   UNLOCK    mneme.return Unlock [first key] OK
//   RESOLVE   mneme.resolve TransactionId     1 if it has a commit record; 0: its keys may be unlocked as they are
//   FORGET    mneme.paid TransactionId ...    OK
//   BARRIER   mneme.barrier BarrierChange     BarrierReply
//
// Commands for all shards (core/kv/locks/command_order.h):
//
//   ORDER     mneme.order OrderedCommand          its number; 0: too many are pending
//   TURN      mneme.turn number                   1 if no earlier command is pending; a read that waits for that
//   APPLY     mneme.apply number OrderedCommand   OrderedReply
//   DONE      mneme.done number                   OK
//
// A shard that lacks one of the keys, or one of the locks that FETCH needs, replies with an error and changes nothing.
// The string views of a decoded struct point into its bytes. decode() returns nothing if those are malformed.
#pragma once

#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "core/kv/locks/locks.h"
#include "core/kv/stored/field_key.h"
#include "core/shard/slot_set.h"
#include "core/store/limits.h"

namespace mneme::kv {

struct Claim {
  TransactionId transaction;
  Age age = 0;
};

struct PrepareReply {
  PrepareVerdict verdict = PrepareVerdict::kTake;
  Age newest_age = 0;
  uint64_t round = 0;
  int64_t log_time_ms = 0;
  int64_t wall_minus_log_ms = 0;
  int64_t script_time_us = 0;  // RunningUnit::script_time_us()
};

struct ShardClaim {
  Claim claim;
  shard::SlotSet slots;         // The slots that the shard must have.
  bool passes_restore = false;  // the unit may run while a backup is loading
};

struct ShardLockReply {
  PrepareReply prepared;  // kTake or kGiveWay
  // The id of the new lock, or of a lock in its way. 0 if there is neither, as during the cooldown (locks.h).
  uint64_t lock_id = 0;
};

struct Await {
  Claim claim;
  uint64_t lock_id = 0;  // The lock that a plain command has met. 0 for a barrier, or if the waiter is a transaction.
  // The transaction keeps its locks while it waits, so the wait also ends if it must give way.
  bool keeps_locks = false;
};

// --- Fetching

// A part of a key's value.
struct WantedPart {
  enum class Extent : uint8_t {
    kFirst,   // All of a short value. For a long one, the head and the fields at its ends.
    kString,  // a string whole, however long it is
    kWindow,  // the ranks [offset, offset + count) of one tree, counted from the place of (number, name)
  };

  uint8_t database = 0;
  std::string key;
  Extent extent = Extent::kFirst;
  std::string token;  // The key's WATCH token. May be empty.
  Order order = Order::kByName;
  uint64_t number = 0;
  std::string name;
  int64_t offset = 0;
  uint64_t count = 0;
};

// An entry of the shard's ScriptTable: a script by its SHA-1, or a function with its library. An empty name
// of a function stands for all libraries.
struct WantedScript {
  std::string name;
  bool is_function = false;
  bool needs_source = true;
};

// The bound on the reply to one FETCH. It fits the longest element with its neighbours.
inline constexpr size_t kMaxFetchBytes = limits::kMaxLargeCommandBytes;

struct Fetch {
  TransactionId transaction;
  uint64_t margin_bytes = 0;  // The size of the extra fields to send on each side of a window.
  uint64_t max_bytes = 0;     // FETCH is refused if the reply would be larger.
  std::vector<WantedPart> parts;
  std::vector<WantedScript> scripts;
};

// Consecutive fields of one tree.
struct Window {
  // In place of the length of a value that a brief FETCH has not sent, because it is long and was not wanted.
  static constexpr uint32_t kWithheld = UINT32_MAX;

  Order order = Order::kByName;
  uint64_t first_rank = 0;
  std::string fields;  // name and value of each, as blobs
};

// The answer to a WantedPart. Its times are the participant's.
struct Excerpt {
  uint64_t lock_id = 0;
  bool has_changed = false;  // The key has changed since WantedPart::token.
  bool exists = false;
  Kind kind = Kind::kString;
  int64_t expire_at_ms = 0;
  std::string bytes;           // Value::bytes
  uint64_t withheld_size = 0;  // The size of a long string whose bytes were not sent.
  std::vector<Window> windows;
};

struct ScriptEntry {
  std::string name;
  std::string value;  // empty unless WantedScript::needs_source
};

struct FetchReply {
  std::vector<Excerpt> excerpts;     // one for each wanted part
  std::vector<ScriptEntry> scripts;  // The wanted scripts that the shard has.
};

// --- Committing and unlocking

// One key that its participant must change and unlock.
struct KeyRelease {
  std::string_view key;
  uint64_t lock_id = 0;      // 0 stands for any lock of the transaction, and is valid only without changes.
  std::string_view changes;  // See changes.h. May be empty.
};
using KeyReleases = std::vector<KeyRelease>;

struct LockedSlots {
  shard::SlotSet slots;  // The slots of one shard.
  uint64_t lock_id = 0;  // 0 stands for any lock of the transaction, and is valid only without changes.
};

// A command that each shard executes, such as FLUSHDB or FUNCTION LOAD.
struct ShardCommand {
  uint8_t database = 0;
  std::vector<std::string> words;
};

// What an escalated transaction has beside the KeyReleases of its changed keys. Each shard takes the scripts, executes
// the commands, changes its keys and unlocks, all in one entry. Encoded last in its message, after a byte 2, and only
// if it has locks.
struct ShardReleases {
  std::vector<LockedSlots> locks;  // An UNLOCK has only the lock of its own shard.
  std::vector<ScriptEntry> scripts;
  std::vector<ShardCommand> commands;

  bool has_changes() const { return !scripts.empty() || !commands.empty(); }
};

struct CommitRecord {
  KeyReleases releases;
  ShardReleases shards;
};

struct Commit {
  TransactionId transaction;
  KeyReleases releases;
  std::vector<TransactionId> finished;  // Transactions whose commit records can be dropped, as by FORGET.
  std::vector<ScriptEntry> scripts;     // Scripts that the primary should remember, as after EVAL.
  std::string_view replies;             // The replies that the session keeps, in the form of KeptReplies.
  // The coordinator has messages to send, and needs a replica::Receipt. Encoded as a byte 1, or not at all.
  bool publishes = false;
  ShardReleases shards;
};

struct CommitReply {
  TransactionId transaction;
  uint64_t round = 0;       // The primary's round. The transaction has committed if this equals its own round.
  std::string is_unlocked;  // a byte for each KeyRelease: 1 if the key is the primary's, so COMMIT has unlocked it
};

struct Unlock {
  TransactionId transaction;
  Age reserving = 0;  // The unit's age if it will ask for the keys again, so that they are reserved. Otherwise 0.
  KeyReleases releases;
  ShardReleases shards;
};

// --- Barriers

struct BarrierChange {
  uint64_t id = 0;
  uint64_t duration_ms = 0;  // 0: lifts the barrier
  bool stops_writes = false;
};

struct BarrierReply {
  int64_t until_ms = 0;         // 0 if the barrier is not up.
  uint64_t slots = 0;           // The number of slots that the shard has.
  uint64_t oldest_lock_id = 0;  // 0: the shard has no locks
};

// --- Commands for all shards

struct OrderedCommand {
  uint64_t cluster = 0;
  uint8_t database = 0;
  std::vector<std::string_view> words;
};

struct OrderedReply {
  uint64_t slots = 0;      // The number of slots that the shard has.
  std::string_view reply;  // Empty if the shard has applied a later command since.
};

// Defined for TransactionId, and for the structs above that are whole messages.
template <class Message>
[[nodiscard]] std::string encode_word(const Message& message);
template <class Message>
[[nodiscard]] std::optional<Message> decode_word(std::string_view bytes);

}  // namespace mneme::kv
