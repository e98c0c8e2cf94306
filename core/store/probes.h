// The store's probes (core/base/chance.h). The harness knows only the registered names.
#pragma once

#include "core/base/chance.h"

namespace mneme {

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
  X(key_loaded)                      \
  X(key_evicted)                     \
  X(cache_warmed)                    \
  X(unit_undone)                     \
  X(entry_waited_for_files)          \
  X(read_waited_for_files)           \
  X(applying_waited_for_flush)       \
  X(append_dropped_for_backlog)      \
  X(expiries_loaded)                 \
  X(fields_swept)                    \
  X(field_sweep_waited_for_pages)    \
  X(large_hash_lost_last_deadline)   \
  X(large_hash_made)                 \
  X(large_hash_loaded)               \
  X(page_loaded)                     \
  X(page_evicted)                    \
  X(range_cut)                       \
  X(collection_converted)            \
  X(value_moved)                     \
  X(string_chunked)                  \
  X(request_staged)                  \
  X(staged_request_dropped)          \
  X(merge_continued)                 \
  X(merge_completed)                 \
  X(all_runs_merged)                 \
  X(tombstone_dropped)               \
  X(manifest_replaced)               \
  X(backup_file_reused)              \
  X(restore_repeated)                \
  X(sorted_file_removed)             \
  X(damaged_file_found)              \
  X(damaged_replica_emptied)         \
  X(differing_replica_emptied)       \
  X(differing_files_kept)            \
  X(snapshot_resumed)                \
  X(snapshot_during_merge)           \
  X(disk_full_refused)               \
  X(entry_yielded)                   \
  X(entry_spilled)                   \
  X(slow_unit_run)                   \
  X(slow_read_run)                   \
  X(slow_unit_cancelled)             \
  X(unit_overran)                    \
  X(units_deferred)                  \
  X(writes_joined)                   \
  X(reads_joined)                    \
  X(joined_read_deferred)            \
  X(joined_batch_left)               \
  X(transaction_committed)           \
  X(group_committed)                 \
  X(group_dissolved)                 \
  X(group_shrank)                    \
  X(lock_wait_excused)               \
  X(units_joined)                    \
  X(script_read)                     \
  X(script_read_declined)            \
  X(snapshot_read)                   \
  X(snapshot_read_declined)          \
  X(pop_served_at_once)              \
  X(pop_served_in_batch)             \
  X(pop_taken_back)                  \
  X(idle_write_read)                 \
  X(commit_waited_for_records)       \
  X(spare_follower_needed)           \
  X(leaders_follow_clients)          \
  X(tombstones_compacted)            \
  X(hot_key_reserved)                \
  X(ordered_command_applied)         \
  X(ordered_command_adopted)         \
  X(transaction_waited)              \
  X(transaction_gave_way)            \
  X(window_fetched)                  \
  X(locks_resolved)                  \
  X(commit_of_old_round)             \
  X(commit_completed_by_primary)     \
  X(lock_followed_split)             \
  X(shards_locked)                   \
  X(shard_lock_refused)              \
  X(listing_validated)               \
  X(listing_locked_shards)           \
  X(commit_steps_joined)             \
  X(pipeline_shared_commit)          \
  X(pipeline_ran_singly)             \
  X(script_asked_node)               \
  X(command_met_lock)                \
  X(read_met_lock)                   \
  X(read_repeated_for_change)        \
  X(key_evicted_by_policy)           \
  X(write_waited_for_eviction)       \
  X(shard_sealed)                    \
  X(reshard_committed)               \
  X(reshard_aborted)                 \
  X(request_routed_again)            \
  X(retained_log_read)               \
  X(retained_log_given_up)           \
  X(writer_paused_for_repair)        \
  X(index_built)                     \
  X(search_judged)                   \
  X(stale_state_dropped)             \
  X(eviction_hurried)                \
  X(changed_fields_copied)           \
  X(calm_stretch_judged)             \
  X(restore_judged)                  \
  X(service_audited)                 \
  X(transcript_played)               \
  X(commands_audited)                \
  X(operations_audited)              \
  X(job_delivered)                   \
  X(pending_job_claimed)             \
  X(blocked_client_audited)          \
  X(script_moved_amount)             \
  X(watcher_moved_amount)            \
  X(greedy_script_refused)           \
  X(command_waited_for_upgrade)      \
  X(command_followed_upgrade)        \
  X(subscribers_audited)             \
  X(flushed_database_checked)        \
  X(excused_damaged_identity)        \
  X(excused_only_copy_damaged)       \
  X(excused_log_damaged_twice)       \
  X(excused_stray_write)             \
  X(excused_majority_damaged)        \
  X(excused_needed_machine_down)     \
  X(caches_dropped_for_silence)      \
  X(tracked_key_evicted)             \
  X(cached_key_invalidated)          \
  X(caches_audited)                  \
  X(function_called)                 \
  X(libraries_audited)               \
  X(connection_killed)               \
  X(waiter_order_judged)             \
  X(feed_confirmation_judged)        \
  X(excused_ambiguous_replies)       \
  X(excused_unseen_entry)            \
  X(units_over_shards_judged)

enum class Probe : uint16_t {  // NOLINT(performance-enum-size): named probes have higher values
#define MNEME_ROW(name) name,
  MNEME_PROBES(MNEME_ROW)
#undef MNEME_ROW
};

inline constexpr std::array kProbeNames = {
#define MNEME_ROW(name) std::string_view(#name),
    MNEME_PROBES(MNEME_ROW)
#undef MNEME_ROW
};
inline constexpr size_t kProbeCount = kProbeNames.size();
inline constexpr std::array kCoreProbes = {
#define MNEME_ROW(name) Probe::name,
    MNEME_PROBES(MNEME_ROW)
#undef MNEME_ROW
};

static_assert(kProbeCount <= kMaxListedProbes);
inline const bool kProbesAreRegistered = register_listed_probes(kProbeNames);

// The probes at which `mneme sim --branch` forks a run. The numbers are weights: they were counted once, in 500 seeds
// of `kv`, and need not follow each change of the scenario. A change of them changes which branches a seed has.
inline constexpr RareProbe kRareProbes[] = {
    {Probe::session_expired, 0},
    {Probe::out_of_memory_refused, 0},
    {Probe::checkpoint_renewed, 0},
    {Probe::snapshot_over_diverged_log, 2},
    {Probe::damaged_tail_found, 36},
    {Probe::suspect_did_not_vote, 68},
    {Probe::expiry_committed_for_read, 104},
    {Probe::torn_tail_dropped, 116},
    {Probe::disk_full_met, 118},
    {Probe::damaged_middle_found, 124},
    {Probe::suspect_restored_by_leader, 144},
    {Probe::old_term_entry_not_counted, 166},
    {Probe::checkpoint_interrupted, 182},
    {Probe::election_lost, 182},
};
inline const bool kRareProbesAreRegistered = register_rare_probes(kRareProbes);

}  // namespace mneme
