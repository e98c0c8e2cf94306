// The two interfaces through which pure code draws random numbers (Chance) and reports the states it reaches (Probes).
//
// Every draw names its site (the kind of decision) and its cause. The first half of the cause is what the decision is
// about and lasts, such as a replica; the second half tells the draws about it apart, such as a term. The simulator
// hashes the seed, the site, the first half and the time. So if one event is left out of a run, later draws stay as
// they were, although terms and counts have changed. Real nodes ignore all this and ask the operating system.
//
// Probes only observe: no behaviour may depend on them.
#pragma once

#include <algorithm>
#include <array>
#include <cstddef>
#include <cstdint>
#include <span>
#include <string_view>

#include "core/base/time.h"

namespace mneme {

// The kinds of random decisions in core. Recorded seeds depend on the values: append new ones, never change old ones.
enum class Site : uint32_t {
  kElectionTimeout = 1,  // cause: replica; term and attempt
  kClusterId = 2,        // unused: the id is a hash of the founding nodes
  kIncarnation = 3,      // of a data directory, and the log id; cause: node; 0 or 1
  kReconnectDelay = 4,   // before a node connects to a peer again; cause: peer, attempt
  kRestoreNonce = 5,     // ties a leader's kRestoreReply to its request; cause: replica; term and time
  kReadRound = 6,        // unused
  kRequestNumbers = 7,   // first request number of a process; cause: node
  kScanCursors = 8,      // unused
  kReadRequest = 9,      // first number of a follower's read requests; cause: replica; term and time
  kProcessStart = 10,    // tells peers which start of the process they talk to; cause: incarnation
  kPeerNonce = 11,       // nonce of a peer handshake; cause: number of the handshake in this process, word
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
  // Sites of the client library.
  kClientPause = 200,  // before a retry; cause: call, attempt; or address, failures
  kClientNode = 201,   // which node to ask if any will do; cause: call, attempt; or 0, round
};

// A site of a system outside core, declared where it is used: constexpr Site kThinkTime = named_site("think time").
constexpr Site named_site(std::string_view name) {
  uint32_t hash = 2166136261;  // FNV-1a
  for (char c : name) hash = (hash ^ static_cast<uint8_t>(c)) * 16777619;
  return static_cast<Site>(hash | 0x80000000);  // core's sites are below
}
constexpr bool is_named(Site site) { return static_cast<uint32_t>(site) >= 0x80000000; }

class Chance {
 public:
  virtual ~Chance() = default;
  // Returns 64 uniformly distributed bits.
  virtual uint64_t draw(Site site, uint64_t cause_a, uint64_t cause_b) = 0;
  // BUGGIFY: returns true from time to time in simulations that enable the site, and never in a real node. Returns the
  // same as before if the cause is that of the site's last call.
  virtual bool rarely(Site site, uint64_t cause) = 0;

  // Returns a uniformly distributed duration in [0, bound). `bound` must be positive.
  Duration draw_below(Duration bound, Site site, uint64_t cause_a, uint64_t cause_b) {
    return Duration(static_cast<int64_t>(draw(site, cause_a, cause_b) % static_cast<uint64_t>(bound.count())));
  }
};

// States of core that the simulations together should reach. The names appear in reports; the order does not matter.
// From calm_stretch_judged on, they count the runs in which an oracle applied, or accepted an exception.
#define MNEME_PROBES(X)              \
  X(joint_configuration_entered)     \
  X(joint_configuration_left)        \
  X(configuration_rolled_back)       \
  X(second_change_refused)           \
  X(change_before_commit_refused)    \
  X(removed_leader_left)             \
  X(leadership_handed_over)          \
  X(torn_tail_dropped)               \
  X(damaged_tail_found)              \
  X(damaged_middle_found)            \
  X(suspect_restored_by_leader)      \
  X(suspect_did_not_vote)            \
  X(unsynced_tail_rewritten)         \
  X(sync_failed_node_ended)          \
  X(segment_rotated)                 \
  X(segments_freed)                  \
  X(checkpoint_completed)            \
  X(checkpoint_interrupted)          \
  X(checkpoint_loaded)               \
  X(snapshot_sent)                   \
  X(snapshot_installed)              \
  X(snapshot_over_diverged_log)      \
  X(election_won)                    \
  X(election_lost)                   \
  X(election_during_recovery)        \
  X(pre_vote_refused)                \
  X(check_quorum_stepped_down)       \
  X(uncommitted_overwritten)         \
  X(old_term_entry_not_counted)      \
  X(append_rejected)                 \
  X(read_index_confirmed)            \
  X(read_index_retried)              \
  X(read_deferred_no_commit_in_term) \
  X(forwarded_to_leader)             \
  X(outcome_unknown)                 \
  X(outcome_certain_after_overwrite) \
  X(session_retry_answered)          \
  X(session_expired)                 \
  X(key_expired)                     \
  X(expiry_committed_for_read)       \
  X(wiped_node_refused)              \
  X(old_connection_bytes_late)       \
  X(out_of_memory_refused)           \
  X(disk_full_met)                   \
  X(vote_given)                      \
  X(checkpoint_renewed)              \
  X(checkpoint_written)              \
  X(read_round_begun)                \
  X(acknowledged_entries_missing)    \
  X(replica_made)                    \
  X(replica_removed)                 \
  X(shard_split)                     \
  X(stale_epoch_refused)             \
  X(leader_quiesced)                 \
  X(follower_quiesced)               \
  X(quiescence_ended)                \
  X(follower_read_requested)         \
  X(follower_read_answered)          \
  X(lease_read_answered)             \
  X(lagging_group_rewritten)         \
  X(split_repeated)                  \
  X(split_lost)                      \
  X(node_known_from_log)             \
  X(stranger_refused)                \
  X(changed_frame_refused)           \
  X(lost_segment_found)              \
  X(older_copy_noticed)              \
  X(calm_stretch_judged)             \
  X(service_audited)                 \
  X(transcript_played)               \
  X(commands_audited)                \
  X(operations_audited)              \
  X(excused_damaged_identity)        \
  X(excused_only_copy_damaged)       \
  X(excused_log_damaged_twice)       \
  X(excused_stray_write)             \
  X(excused_majority_damaged)        \
  X(excused_needed_machine_down)

enum class Probe : uint16_t {
#define X(name) name,
  MNEME_PROBES(X)
#undef X
};

inline constexpr std::array kProbeNames = {
#define X(name) std::string_view(#name),
    MNEME_PROBES(X)
#undef X
};
inline constexpr size_t kProbeCount = kProbeNames.size();
inline constexpr std::array kCoreProbes = {
#define X(name) Probe::name,
    MNEME_PROBES(X)
#undef X
};

// A probe of a system outside core, declared where it is used:
//
//   env.trace.reached(named_probe<"old token refused">);
//
// A program has at most kMaxNamedProbes of them; with more, it ends at its start with a message. All are registered
// before main() begins, so reports can list those that no run has reached.
inline constexpr size_t kMaxNamedProbes = 64;
Probe register_probe(std::string_view name);  // for named_probe; `name` is valid until the program ends
template <size_t kSize>
struct ProbeName {
  consteval ProbeName(const char (&literal)[kSize]) { std::copy_n(literal, kSize, text); }
  char text[kSize];
};
template <ProbeName kName>
inline const Probe named_probe = register_probe(kName.text);

// The order in which probes are registered depends on the linker, so the values of named probes must not influence a
// run. This list has the order of the names.
std::span<const Probe> named_probes();
constexpr bool is_named(Probe probe) { return static_cast<size_t>(probe) >= kProbeCount; }
[[nodiscard]] std::string_view name_of(Probe probe);

// How often each probe was reached, by its value.
using ProbeCounts = std::array<uint64_t, kProbeCount + kMaxNamedProbes>;

class Probes {
 public:
  virtual ~Probes() = default;
  virtual void reached(Probe probe) = 0;
};

}  // namespace mneme
