// Describes a node and its cluster for operators, as JSON objects.
//
// MNEME.STATUS, this node:
//
//   node, address
//   cluster, incarnation   16 hexadecimal digits
//   ready                  false while the node founds or joins its cluster, or recovers its log
//   supported_version      the highest cluster version that this node allows
//   map_version            version of this node's shard map
//   founders               only while not ready; of each: node, address, heard (false: not reached yet)
//   full                   only when ready: memory is full (memory.h)
//   above_max_data         only while writes are refused at max-data: true
//   disk_full, disk_slow   only when ready; see memory.h and core/replica/disk/sync_watch.h
//   slow_sync_ms           only when ready: the longest sync since the disk became slow; 0: it is not slow
//   disk_free_bytes        only when ready; null: unknown
//   sick                   only when ready: the names of the sick_states() that hold (observe/readings.h)
//   cut_off                only when ready: the nodes that others reach, and this one does not
//   digest_mismatches      only when ready; of each: group, index, odd, has_majority, may_repair
//   (monitoring/digest_watch.h) set_aside              only when ready; of each folder: group, index, bytes, path
//   (core/replica/set_aside.h) older_copy             only when ready: a peer has heard of more of this node's log than
//   the process found at its
//                          start (core/transport/rollback_watch.h)
//   groups                 only when ready: the replicas on this node; of each:
//     group, replica (core/raft/text.h), role, term, epoch, slots, bytes
//     leader, handing_to   the leader's node, and the node that leadership is being transferred to; 0: unknown, none
//     suspect              the log may have lost acknowledged entries (core/raft/raft.h)
//     restoring            only from the beginning of a restore to its end: true
//     loading              the same, if the shard answers clients with LOADING meanwhile
//     log_first, log_last, persisted, commit, applied, checkpoint    log indexes
//     members              of each: node, replica, role; on the leader also match, the index up to which it has the
//     log,
//                          and only where they apply (core/replica/catch_up/followers.h): is_behind; transfer, with
//                          sent_bytes, remaining_bytes, seconds_left (null: unknown) and is_stalled
//
// MNEME.MAP, the cluster as this node knows it:
//
//   cluster, version, cluster_version
//   copies                 replication factor
//   wanted_copies          the same, unless a recovery has lowered it and no operator has set it since
//   balance                true: this node, while it leads the meta group, repairs and balances the cluster by itself
//   nodes                  of each: id, address, rack, state, incarnation; unless removed also silent_ms (time since
//                          the last contact) and alive (silent_ms is below the election timeout)
//   shards                 the meta group too; of each: group, slots, epoch, replicas (node, generation, role), leader
//                          (0: unknown), term, bytes, writes_per_second, and operation, the last one, if there was one:
//                          id, action, step, outcome, child (of a split)
#pragma once

#include <string>

#include "core/service/server/server.h"

namespace mneme::node {

std::string status_json(const Server& server);
std::string map_json(const Server& server);
std::string report_json(const Server& server);  // for a census; see monitoring/census.h

// Gathers the reports of this node and its peers. Suspends for at most two election timeouts.
Census::Findings take_census(Server& server);

}  // namespace mneme::node
