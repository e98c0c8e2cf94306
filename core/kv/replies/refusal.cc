#include "core/kv/replies/refusal.h"

#include <fmt/format.h>

#include "core/kv/replies/errors.h"
#include "core/protocol/reply.h"

namespace mneme::kv {

// Released nodes parse these error messages, and sessions store some of them, so none may change.
std::string_view error_message_pattern(Refusal::Reason reason) {
  switch (reason) {
    case Refusal::kNone: break;
    case Refusal::kDeferred: return "TRYAGAIN not executed, because earlier commands of the batch took long";
    case Refusal::kLocked: return "TRYAGAIN not executed, because a key is locked by grant {}";
    case Refusal::kNeedsOtherShards: return "TRYAGAIN not executed, because it needs other shards";
    case Refusal::kWrongShard: return kNotServed;
    case Refusal::kCrossSlot: return kCrossSlot;
    case Refusal::kOverWork:
      return "ERR command exceeded the limit of {} units of work, and had no effect; ask for less at once";
    case Refusal::kOverMemory:
      return "ERR command exceeded the limit of {} bytes of memory, and had no effect; ask for less at once, or raise "
             "--max-memory on all nodes";
    case Refusal::kOverLockedKeys:
      return "ERR command exceeded the limit of {} locks for keys of several shards, and had no effect; "
             "keep the keys in one shard with a placement rule (--together) or a hash tag";
    case Refusal::kOverFetchedBytes:
      return "ERR command exceeded the limit of {} bytes of reads for keys of several shards, and had no effect; "
             "keep the keys in one shard with a placement rule (--together) or a hash tag";
    case Refusal::kOverCommitRecord:
      return "ERR command exceeded the limit of {} bytes of writes for keys of several shards, and had no effect; "
             "keep the keys in one shard with a placement rule (--together) or a hash tag";
    case Refusal::kDiskFull: return kDiskIsFull;
    case Refusal::kUnknownSession: return "EXPIRED session {} is unknown";
    case Refusal::kAcknowledged: return "EXPIRED the reply to number {} of session {} was acknowledged";
    case Refusal::kSessionFull:
      return "ERR session {} holds too many replies, acknowledge some with SESSION SEQ n ACK m";
    case Refusal::kReplyNotKept:
      return "EXPIRED the reply was too long to be kept for a retry; the command was executed";
    case Refusal::kRestoring: return "LOADING a backup is being restored; see `mneme cluster status`";
  }
  return {};
}

std::string error_message_of(const Refusal& refusal) {
  return fmt::format(fmt::runtime(error_message_pattern(refusal.reason)), refusal.number, refusal.second_number);
}

void put_refusal(std::string& out, const Refusal& refusal) { protocol::put_error(out, error_message_of(refusal)); }

}  // namespace mneme::kv
