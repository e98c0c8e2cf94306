// Gives the commands for all shards, such as FLUSHDB, SWAPDB and FUNCTION LOAD, one order, in a cluster without
// Rules::lock_escalation. Replicated state.
//
//   client's node           meta group                         each shard
//   ORDER command      ->   numbers it, and keeps it pending
//   TURN number        ->   answers when it is the first
//   APPLY command      ------------------------------------>   executes it, unless it has had this or a higher number
//   DONE number        ->   drops it
//
// Only the first pending command is applied anywhere, so all shards execute all commands in the same order. A split
// child inherits its parent's number. Only nodes of cluster version 5 have sent ORDER and TURN. The meta group's leader
// completes the commands that they have left pending (core/service/transactions/ordered_commands.h).
//
// Encoded, little-endian; a blob has a u32 length: cluster u64, last number u64, last reply blob, number of pending
// commands u32; each: number u64, an encoded OrderedCommand (transactions/messages.h) as a blob.
#pragma once

#include <map>
#include <memory>
#include <string>

#include "core/base/bytes.h"
#include "core/base/hash.h"
#include "core/store/limits.h"

namespace mneme::kv {

class CommandOrder {
 public:
  // --- The meta group
  using Pending = std::map<uint64_t, std::shared_ptr<const std::string>>;  // Keyed by the command's number.

  const Pending& pending() const { return pending_; }
  uint64_t add(std::string_view command);  // Returns the command's number, or 0 if too many commands are pending.
  void finish(uint64_t number) { pending_.erase(number); }

  // --- A shard. A recovered cluster has a new id, and counts from 1 again.
  bool has_applied(uint64_t cluster, uint64_t number) const { return cluster == cluster_ && number <= last_; }
  void note_applied(uint64_t cluster, uint64_t number, std::string reply);
  // Empty if a later command was applied.
  std::string_view reply_to(uint64_t number) const { return number == last_ ? last_reply_ : std::string_view(); }

  uint64_t last() const { return last_; }  // 0 if the group has never had a command for all shards.
  uint64_t digest() const;                 // 0 while last() is 0.
  void encode(std::string& out) const;
  void decode(Reader& in);  // Call this on a new object, and check in.ok() afterwards.

 private:
  uint64_t cluster_ = 0;
  uint64_t last_ = 0;
  std::string last_reply_;
  Pending pending_;
};

}  // namespace mneme::kv
