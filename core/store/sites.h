// The store's random decisions and BUGGIFY sites (core/base/chance.h).
#pragma once

#include "core/base/chance.h"

namespace mneme {

// Recorded seeds depend on the values: append new ones, never change old ones.
// NOLINTNEXTLINE(performance-enum-size): as chance.h declares it
enum class Site : uint32_t {
  kElectionTimeout = 1,  // cause: replica; term and attempt
  kClusterId = 2,        // unused: the id is a hash of the founding nodes
  kIncarnation = 3,      // id of a data directory, and the log id; cause: node; 0 or 1
  kReconnectDelay = 4,   // before a node connects to a peer again; cause: peer, attempt
  kRestoreNonce = 5,     // ties a leader's kRestoreReply to its request; cause: replica; term and time
  kReadRound = 6,        // unused
  kRequestNumbers = 7,   // first request number of a process; cause: node
  kScanCursors = 8,      // unused
  kReadRequest = 9,      // first number of a follower's read requests; cause: replica; term and time
  kProcessStart = 10,    // tells peers which start of the process they talk to; cause: incarnation
  kPeerNonce = 11,       // nonce of a peer handshake; cause: number of the handshake in this process, word
  kFileIdentities = 12,  // seed of the identities of a process's sorted files; cause: incarnation
  kPassword = 20,        // result of ACL GENPASS; cause: client; command and digit
  // BUGGIFY sites: behaviour that is legal but rare, forced by the simulator (Chance::rarely).
  kShortBatch = 100,         // LogWriter: begin a new frame although the open one has room
  kEarlySegment = 101,       // wal::Log: begin a new segment before the current one is full
  kEarlyCheckpoint = 102,    // replica: take a checkpoint before the log is long enough
  kSmallAppend = 103,        // raft: send one entry although more would fit
  kTinyRead = 104,           // node: read at most 4 KiB from a client at a time
  kTinySnapshotChunk = 105,  // unused
  kHastyElection = 106,      // raft: use less than an eighth of the election timeout
  kEarlySnapshot = 107,      // raft: send a snapshot although the log has the entries
  kLateTimer = 108,          // replica: run a timer up to an election timeout too late
  kLateFlush = 109,          // LogWriter: wait up to 20 ms before an append
  kEagerCompact = 110,       // replica: keep no entries that a checkpoint covers
  kSlowCheckpoint = 111,     // replica: pause in the middle of a checkpoint
  kSnapshotFirst = 112,      // raft: send a new follower a snapshot before any probe
  kEagerRewrite = 113,       // LogTruncator: free the oldest segment although the log is short
  kQueuedReply = 114,        // node: queue replies that the connection would accept at once
  kLateJoin = 115,           // Batcher: wait up to 40 ms for the commands of further clients
  kSlowCommit = 116,         // wait before a COMMIT or an UNLOCK; CommitResolver: do not ask the coordinator
  kNoReshardBarrier = 117,   // ReshardDriver: seal the shards although transactions may be under way
  kDropStaleState = 118,     // a follower drops its state for a snapshot although the disk has room for both
  // BUGGIFY sites that override a preference: a choice that is usually best, but that nothing may rely on.
  kAnyFirstLeader = 150,  // ReplicaManager: other replicas than the parent's leader stand first in a split child
  kAnyTransferee = 151,   // a leader hands over to another voter than the best one
  kAnyRoute = 152,        // a request goes to another replica than the presumed leader
  // Sites of the client library.
  kClientPause = 200,  // before a retry; cause: call, attempt; or address, failures
  kClientNode = 201,   // the node to ask if any will do; cause: call, attempt; or 0, round
};

inline constexpr SiteHint kSiteHints[] = {
    {.site = Site::kElectionTimeout, .redraw = "draws an election timeout"},
    // Frequent elections, pauses or segments would leave the system no time or space to work.
    {Site::kHastyElection, 1},
    {Site::kLateTimer, 1},
    {Site::kLateFlush, 1},
    {Site::kEarlySegment, 1},
    // These are reached only rarely.
    {Site::kSlowCheckpoint, 10},
    {Site::kSnapshotFirst, 25},
    {Site::kEagerCompact, 25},
    {Site::kEagerRewrite, 25},
    {Site::kAnyFirstLeader, 25},
    {Site::kAnyTransferee, 25},
    {Site::kLateJoin, 25},
    {Site::kSlowCommit, 25},
    {Site::kNoReshardBarrier, 25},
    {Site::kDropStaleState, 25},
};
inline const bool kSiteHintsAreRegistered = register_site_hints(kSiteHints);

}  // namespace mneme
