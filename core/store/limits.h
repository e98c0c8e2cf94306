// The bounds that parts of the store share, with compile-time checks of how the bounds relate.
//
// Code that decodes outside input returns an error if a bound is exceeded. Other code enforces a bound where it keeps
// the data. Bounds that tuning.h lists are read from there, so that simulations can lower them.
#pragma once

#include <cstddef>
#include <cstdint>

#include "core/base/units.h"

namespace mneme::limits {

// Commands.
inline constexpr size_t kMaxKeyBytes = 64 * kKiB - 1;
inline constexpr size_t kMaxValueBytes = 8 * kMiB;  // of an argument on the smallest nodes, and in old log entries
inline constexpr size_t kMaxStringBytes = 512 * kMiB;
inline constexpr size_t kMaxCommandArgs = 64 * kKiB;
inline constexpr size_t kMaxCommandBytes = 12 * kMiB;  // all arguments of one command; also one batch of commands
inline constexpr size_t kMaxInlineBytes = 64 * kKiB;   // one line of an inline command, as in Redis
inline constexpr size_t kMaxTransactionCommands = 16 * kKiB;  // queued between MULTI and EXEC
// From cluster version 4 on, a request may exceed one log entry (core/kv/entries/staging.h), and these bounds hold
// instead.
inline constexpr size_t kMaxLargeCommandArgs = kMiB;
inline constexpr size_t kMaxArgumentBytes = 64 * kMiB;  // a value, an element or a message
// The longest argument with its key, also beside the other elements that a restore or a reshard sends with it.
inline constexpr size_t kMaxLargeCommandBytes = kMaxArgumentBytes + 2 * kMiB;
inline constexpr size_t kMaxStreamEntryBytes = kMaxArgumentBytes + 256 * kKiB;  // all fields together
inline constexpr size_t kMaxLargeTransactionCommands = 500'000;
inline constexpr size_t kMaxBatchBytes = 96 * kMiB;  // such a request, encoded

// Commands whose cost their arguments do not bound.
inline constexpr uint64_t kMaxCommandWork = 512 * kMiB;  // for reading keys in SORT, BITOP, PFCOUNT and PFMERGE
inline constexpr size_t kMaxLcsCells = 16 * kMiB;        // the product of the two lengths, each plus one
inline constexpr size_t kFullDeliveryBytes = 16 * kMiB;  // a reply of XREADGROUP or XCLAIM takes no further entry

// S-expressions.
inline constexpr size_t kMaxSexpFrameBytes = 16 * kMiB - 1;  // so that the first byte of the length is 0
inline constexpr size_t kMaxSexpDepth = 32;

// Connections.
inline constexpr size_t kMaxBatchCommands = 1024;            // commands of one connection that are executed at once
inline constexpr size_t kFullBatchBytes = 512 * kKiB;        // such a batch is executed before more is parsed
inline constexpr size_t kKeptClientBufferBytes = 32 * kKiB;  // memory that a client's empty read buffer may keep
inline constexpr size_t kKeptPeerBufferBytes = 16 * kKiB;    // the same for a peer's; a node may have hundreds of peers
inline constexpr size_t kMaxReplyBytes = 64 * kMiB;          // replies of one batch; further reads get an error
inline constexpr size_t kMaxUnsentBytes = 64 * kMiB;         // replies that one client has not read yet
inline constexpr size_t kMaxAllUnsentBytes = 256 * kMiB;     // the same for all clients of a node together
inline constexpr size_t kMaxClients = 10'000;
// Connections above kMaxClients that may send their first bytes at the same time, because a peer must get through.
inline constexpr size_t kMaxUnplacedConnections = 16;
// Incomplete or unexecuted requests of all connections together.
inline constexpr size_t kMaxBufferedBytes = 256 * kMiB;
// Before a client has given the password, as in Redis: arguments per command, and bytes per argument.
inline constexpr size_t kMaxUnauthenticatedArgs = 10;
inline constexpr size_t kMaxUnauthenticatedBytes = 16 * kKiB;
// File descriptors that are reserved for the node itself: for its log, checkpoints, snapshots and connections above
// kMaxClients; and for the connections with each other node.
inline constexpr size_t kOwnDescriptors = 96;
inline constexpr size_t kOwnSortedFiles = 24;  // of those, for sorted files; more if clients cannot use them
inline constexpr size_t kDescriptorsPerNode = 4;
inline constexpr size_t kMaxSnapshotTransfers = 8;  // that a node sends at the same time, and as many that it receives

// Blocking commands and channels.
inline constexpr size_t kMaxAwaitedBytes = 256 * kKiB;       // keys of one blocking command, each counted with 64 more
inline constexpr size_t kMaxChannelPatternBytes = kKiB;      // each message is matched against each pattern
inline constexpr size_t kMaxSubscriptionBytes = 256 * kMiB;  // memory for the subscriptions of a node's clients
inline constexpr size_t kMaxSubscriberBytes = 32 * kMiB;     // unsent to one subscriber; then it is disconnected
// By the scripts of one batch; further messages are dropped.
inline constexpr size_t kMaxPublishedBytes = kMaxLargeCommandBytes;

// Users.
inline constexpr size_t kMaxUsers = 1024;
inline constexpr size_t kMaxUserNameBytes = 256;
inline constexpr size_t kMaxUserRules = 1024;            // of one user
inline constexpr size_t kMaxUserBytes = 16 * kKiB;       // of those rules
inline constexpr size_t kMaxAllUsersBytes = 512 * kKiB;  // each change sends all users to all nodes

// Entries and peers.
inline constexpr size_t kMaxEntryBytes = 13 * kMiB;  // an encoded log entry with its header
inline constexpr size_t kMaxReasonBytes = 512;       // of a reason that one node tells another; more is cut off
inline constexpr size_t kMaxPeerFrameBytes = 16 * kMiB;
inline constexpr size_t kMaxAppendBytes = 1 * kMiB;    // entries in one append message, unless the first one is larger
inline constexpr size_t kMaxInflightAppends = 64;      // unanswered append messages from a leader to one follower
inline constexpr size_t kMaxWaitingReads = 16 * kKiB;  // unanswered linearizable reads of a replica, also for followers
inline constexpr size_t kMaxUncommittedBytes = 64 * kMiB;  // payload that a leader has accepted and not committed
inline constexpr size_t kMaxPeerQueueBytes = 32 * kMiB;    // queued for one peer; above this, new messages are dropped
inline constexpr size_t kMaxForwards = 4096;               // requests of other nodes that a node serves at a time
inline constexpr size_t kForwardPieceBytes = 8 * kMiB;     // of the reply to such a request, in one frame
inline constexpr size_t kSnapshotChunkBytes = 256 * kKiB;
inline constexpr size_t kMaxGroupReplicas = 64;          // replicas of a Raft group, and nodes that --cluster can name
inline constexpr size_t kMaxUnprovenPeers = 256;         // connections that have not proven the cluster secret yet
inline constexpr uint64_t kTermEnd = uint64_t{1} << 48;  // terms and log indexes in messages are smaller

// Clusters and shards.
inline constexpr size_t kMaxClusterNodes = 4096;           // nodes of a cluster at the same time
inline constexpr size_t kMaxClusterNodesEver = 64 * kKiB;  // including removed nodes, because their ids stay reserved
inline constexpr size_t kMaxReplicas = 16;                 // of one shard, including learners
inline constexpr size_t kMaxAddressBytes = 255;
inline constexpr size_t kMaxRackBytes = 64;
inline constexpr size_t kMaxMapBytes = 256 * kMiB;  // an encoded shard map; far more than the other bounds allow

// Write-ahead log.
inline constexpr size_t kBlockBytes = 4096;  // the unit in which disks and file systems lose data
inline constexpr size_t kMaxFrameBytes = 32 * kMiB;
inline constexpr size_t kSegmentBytes = 64 * kMiB;
inline constexpr size_t kGroupCommitBytes = 4 * kMiB;        // a batch of this size takes no more records
inline constexpr size_t kCheckpointChunkBytes = 256 * kKiB;  // of a sorted file, written in one step
// Long writes, such as checkpoints and new segments, are synced after each part of this size. A single sync at the end
// would delay the syncs of the write-ahead log.
inline constexpr size_t kWritebackBytes = 1 * kMiB;

// Time.
inline constexpr int64_t kMaxTimeMs = int64_t{1} << 48;  // latest time of any clock, since the Unix epoch: year 10889

// State machine.
inline constexpr size_t kMaxPackedBytes = 2 * kKiB;  // of a collection that lies in its key's record
inline constexpr size_t kMaxDocumentBytes = kMaxArgumentBytes;
inline constexpr size_t kMaxDocumentDepth = 128;  // levels of arrays and objects, as in RedisJSON
inline constexpr size_t kMaxPathBytes = 64 * kKiB;
inline constexpr size_t kMaxIndexes = 4096;
inline constexpr size_t kMaxDefinitionBytes = 64 * kKiB - 64;  // of an index, whose name is part of an entry's key
inline constexpr size_t kMaxAttributes = 1024;                 // of an index
inline constexpr size_t kMaxDimensions = 32'768;
inline constexpr size_t kMaxGraphNeighbours = 512;
inline constexpr size_t kMaxGraphBreadth = 4096;  // a walk through a graph cannot pause
inline constexpr size_t kMaxQueryBytes = kMiB;
inline constexpr size_t kMaxSearchResults = 1'000'000;
inline constexpr size_t kDatabases = 16;                   // of a cluster, unless its operator raises the number
inline constexpr size_t kMaxDatabases = 256;               // log entries and manifests name a database in one byte
inline constexpr size_t kRememberedCreations = 4096;       // of keys in a shard, for WATCH of a key that does not exist
inline constexpr size_t kMaxLoadedScriptBytes = 8 * kMiB;  // that a shard keeps for SCRIPT LOAD; then it refuses more
inline constexpr size_t kMaxEvalScriptBytes = 4 * kMiB;    // that a shard keeps for EVAL; then it forgets the oldest
inline constexpr uint64_t kMaxScriptWork =
    512 * kMiB;  // of the commands that one script calls; see core/kv/costs/work.h
// Of a script, and of each command that it calls: half of the largest heap that Lua may have.
inline constexpr size_t kMaxScriptReplyBytes = 512 * kMiB;
inline constexpr size_t kMaxScriptOverruns =
    2;  // scripts of one batch that exceed their budget; later ones are refused
inline constexpr size_t kMaxSessions = 100'000;
inline constexpr size_t kMaxSessionReplies = 1024;  // that a session has not acknowledged

static_assert(kMaxValueBytes + kMaxKeyBytes < kMaxCommandBytes);
static_assert(kMaxCommandBytes < kMaxEntryBytes);
static_assert(kMaxEntryBytes < kMaxPeerFrameBytes);
static_assert(kMaxEntryBytes < kMaxFrameBytes);
static_assert(kMaxFrameBytes < kSegmentBytes);
static_assert(kMaxReplicas <= kMaxGroupReplicas);
static_assert(kMaxClusterNodes * (2 * kMaxAddressBytes + kMaxRackBytes + 64) <
              kMaxEntryBytes);  // founding is one entry
static_assert(kForwardPieceBytes + 64 <= kMaxPeerFrameBytes);
static_assert(kMaxAppendBytes <= kMaxPeerFrameBytes);
static_assert(4 * kMaxSexpFrameBytes < kMaxBufferedBytes);
static_assert(4 * kMaxSnapshotTransfers + kMaxUnplacedConnections + kOwnSortedFiles < kOwnDescriptors);
static_assert(kSegmentBytes % kSectorBytes == 0);

// Of the commands that the scripts of one unit call, MONITOR shows about so much.
inline constexpr size_t kShownScriptBytes = 256 * kKiB;

}  // namespace mneme::limits
