// Completes a Survey with what the asked node knows of the other nodes (core/service/monitoring/census.h).
//
// The status page has no other source. `mneme cluster status` uses this for nodes that it cannot reach itself, as
// through a port-forward.
#pragma once

#include <map>
#include <optional>

#include "cmd/store/cluster_asker.h"

namespace mneme::cmd {

class RelayedStatus {
 public:
  // `reports` is a JSON array. `asked_peers` is false if the asked node could not ask the others.
  RelayedStatus(Json reports, bool asked_peers);

  // Returns the status of `node`, an entry of all.map, or nullopt if the asked node has no contact with it either. For
  // a live node that has sent no status, the result has only "estimated", and the groups that the asked node believes
  // it to lead.
  std::optional<Json> status_of(const Survey& all, const Json& node) const;
  // Null if the node has not reported.
  Json vitals_of(uint64_t node) const;

 private:
  std::map<uint64_t, Json> reports_;  // Keyed by node id.
  bool asked_peers_;
};

}  // namespace mneme::cmd
