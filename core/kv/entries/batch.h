// The payload of a log entry: a batch of commands, which the state machine executes in order.
//
//   BatchBuilder builder(header);                          // the node that received the commands
//   builder.add(meta, args);
//   std::string payload = std::move(builder).finish();
//   set_times(payload, log_time_ms, wall_time_ms);         // the leader, before it appends the entry
//   set_limits(payload, limits);
//
//   BatchReader reader = TRY(BatchReader::open(payload));  // the state machine
//   while (reader.next(meta, args)) ...
//
// Format, version 3; integers are little-endian:
//
//   offset size
//        0    1  format version (3)
//        1    1  flags: 1 has an audience, 2 the leader had the long values in its cache, 4 is a part; only from
//                version 3 on
//        2    2  reserved, 0
//        4    4  the cluster version in the origin's map, but at least 2; 0 in entries of earlier releases
//        8    8  shard epoch at which the commands were routed
//       16    8  log time (store.h), milliseconds since the Unix epoch, signed
//       24    8  origin: the node that received the commands from a client
//       32    8  origin: the incarnation of that node
//       40    8  origin: request number, by which that node finds the call that waits for the replies
//       48    4  number of commands; 0: the entry only advances log time ("time entry")
//       52    4  size in KiB from which a collection may not grow, by the leader's memory; 0: no limit.
//                Ignored from version 3 on
//       56    8  wall clock of the leader, milliseconds since the Unix epoch (store.h); 0: not known
//       64    4  work that one unit may do (meter.h), in thousands; 0: no limit
//       68    4  KiB that one unit may hold; 0: no limit
//       72       with flag 1: the subscriptions for PUBLISH in scripts (audience.h), with a 4-byte length in front
//                the commands; with flag 4 there are none, and a part of a longer batch follows (staging.h)
//
// Version 3 is written if the cluster version is at least 4, and otherwise version 2, whose commands begin at
// offset 64. In version 1 they begin at offset 56, and the log time is also the wall time. Version 1 is read, not
// written.
//
//   A command:
//        0    1  flags: 1 in a transaction, 2 first command of it, 4 last command of it, 8 has permissions;
//                from cluster version 4 on: 16 the earlier commands are of other clients;
//                from cluster version 5 on: 32 a script that runs on a full disk (script_host.h); 64 a script
//                or an idle write that is tried as a read (script_reader.h), which no entry has;
//                from cluster version 6 on: 128 a script whose reply also lists what it has read (script_reads.h)
//        1    1  database; other than 0 only from cluster version 2 on
//        2    1  from cluster version 6 on: 1 if the client has sent CLIENT NO-TOUCH ON; plus 2 for a read of the
//                transaction that has locked the shard, which no entry has
//        3    1  from cluster version 6 on: the number of the cluster's databases minus 16
//        4    4  number of arguments, including the name; at least 1
//        8    8  session; 0: none
//       16    8  sequence number within the session; without one, a number that names the writer or
//                that transaction, or 0
//       24    8  ack: the client has received the replies to all sequence numbers up to this one
//       32       the arguments, each with a 4-byte length in front
//                with flag 8, from cluster version 3 on: the permissions, with a 4-byte length in front
//
// The commands of one transaction are adjacent and have the same session and sequence number. No bytes follow the last
// command. The format has no checksum: the write-ahead log and the peer protocol have their own.
//
// A payload is untrusted input: another build may have written it, or a damaged disk returned it. open() validates the
// whole payload, so a damaged entry is never applied in part.
#pragma once

#include <string>
#include <vector>

#include "core/base/bytes.h"
#include "core/base/error.h"
#include "core/kv/rows/text.h"
#include "core/store/ids.h"
#include "core/store/limits.h"
#include "core/store/rules.h"

namespace mneme::kv {

inline constexpr uint8_t kBatchVersion = 3;
// The lowest cluster version that a new batch names.
inline constexpr uint32_t kLeastVersionInBatch = first_version_with(&Rules::databases);
inline constexpr size_t kBatchHeaderBytes = 72;   // at most
inline constexpr size_t kBatchCommandBytes = 32;  // of a command, without its arguments

// Identifies the call that waits for a batch's replies. All fields are 0 in batches that no client waits for.
struct Origin {
  NodeId node;
  Incarnation incarnation;
  uint64_t request = 0;

  bool operator==(const Origin&) const = default;
};

// The limits that a leader stamps on an entry, so that all replicas refuse the same commands. 0: no limit.
struct EntryLimits {
  uint32_t collection_kib = 0;
  uint32_t unit_kilowork = 0;  // from here on: only with Rules::unit_budgets
  uint32_t unit_kib = 0;
  bool is_cached = false;  // see StateMachine::has_cached()

  bool operator==(const EntryLimits&) const = default;
};

// The header fields, as in the format above.
struct BatchHeader {
  uint32_t cluster_version = kLeastVersionInBatch;
  Epoch epoch;
  int64_t log_time_ms = 0;
  int64_t wall_time_ms = 0;
  Origin origin;
  EntryLimits limits;
  std::string_view audience;  // only with Rules::unit_budgets; a view, like the arguments

  const Rules& rules() const { return rules_of(cluster_version); }
  bool operator==(const BatchHeader&) const = default;
};

enum BatchFlag : uint8_t {
  kInTransaction = 1,
  kFirstOfTransaction = 2,
  kLastOfTransaction = 4,
  kNextClient = 16,
  kOnFullDisk = 32,
  kAsRead = 64,
  kReportsReads = 128
};

// The fields of a command beside its arguments, as in the format above.
struct CommandMeta {
  uint8_t flags = 0;
  SessionId session;
  uint64_t sequence = 0;
  uint64_t ack = 0;
  uint8_t database = 0;
  bool is_untouching = false;   // only with Rules::access_of_keys; see table/uses/use_recorder.h
  bool has_shard_lock = false;  // the read is served only under the lock of the transaction with the number `sequence`
  uint8_t more_databases = 0;   // than limits::kDatabases, when the client's node has admitted the command
  // Of the user who runs a script (acl/permissions.h); empty: everything is allowed. A view, like the arguments.
  std::string_view permissions;

  size_t databases() const { return limits::kDatabases + more_databases; }
  uint64_t writer() const { return session ? 0 : sequence; }  // see recent_changes.h
  // Without its session and its transaction.
  CommandMeta for_read() const {
    return {.sequence = has_shard_lock ? sequence : 0,
            .database = database,
            .is_untouching = is_untouching,
            .has_shard_lock = has_shard_lock};
  }
  bool operator==(const CommandMeta&) const = default;
};

// Encodes a batch into one string. Copies each argument once.
class BatchBuilder {
 public:
  explicit BatchBuilder(const BatchHeader& header);
  void reserve(size_t more_bytes) { payload_.reserve(payload_.size() + more_bytes); }

  // `args` passed check() (command.h). The caller keeps size() within limits::kMaxBatchBytes.
  void add(const CommandMeta& meta, Args args);

  size_t size() const { return payload_.size(); }
  size_t commands() const { return commands_; }
  // The bytes that add() would append for `args`.
  static size_t encoded_size(Args args);
  static size_t encoded_size_of_permissions(std::string_view permissions);

  // Leaves the builder empty and unusable.
  std::string finish() &&;
  std::string finish_before_part() &&;  // without commands

 private:
  std::string payload_;
  uint32_t commands_ = 0;
};

// These overwrite fields in the header of an encoded payload of version 2 or later.
void set_times(std::string& payload, int64_t log_time_ms, int64_t wall_time_ms);
void set_limits(std::string& payload, const EntryLimits& limits);

// Reads the commands of a validated payload. Arguments are views into the payload.
class BatchReader {
 public:
  // kUnsupported: the payload has a version or a flag of a later build; kCorrupt: the payload is not a valid batch.
  static Result<BatchReader> open(std::string_view payload);

  const BatchHeader& header() const { return header_; }
  size_t commands() const { return commands_; }

  std::string_view part() const { return part_; }  // empty: the payload is no part

  bool at_end() const { return rest_.empty(); }
  // Reads the next command; false after the last one. To look ahead, copy the reader and read from the copy.
  bool next(CommandMeta& meta, std::vector<std::string_view>& args);

 private:
  BatchHeader header_;
  uint32_t commands_ = 0;
  std::string_view rest_;
  std::string_view part_;
};

}  // namespace mneme::kv
