// The status page, and the state of the cluster that it shows.
//
// An overview is the object of `mneme cluster status --json` without `plan`, and with these additions:
//
//   seen_from   the id of the node that has made the overview
//   obstacle    why that node is not ready; null if it is ready
//   estimated   true if some live node has sent no status, so its lag is unknown and its leaders are second-hand
//   nodes       for each node that has answered: vitals (core/service/monitoring/census.h)
//   shards      for each shard with a leader: commit, and the leader's current term and bytes
//     replicas  for each replica that its node has reported: behind (log entries), suspect
//
// It shows no part of a key: "(hidden)" replaces the text of `together`, and of `prefix` and `rule` in `loans`.
#pragma once

#include <string>
#include <string_view>

#include "core/service/monitoring/census.h"

namespace mneme::cmd {

extern const std::string_view kStatusPage;  // the build joins the files in page/

// Pure, so any thread may call it.
std::string overview_json(const node::Census::Findings& findings);

}  // namespace mneme::cmd
