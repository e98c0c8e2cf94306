#include "sim/store/rare_probes.h"

#include "core/base/store_probes.h"

namespace mneme::sim {

// The numbers are weights: they were counted once, in 500 seeds of `kv`, and need not follow each change of the
// scenario. A change of them changes which branches a seed has.
std::span<const RareProbe> kv_rare_probes() {
  static constexpr RareProbe kRare[] = {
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
  return kRare;
}

}  // namespace mneme::sim
