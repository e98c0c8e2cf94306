#include "core/node/data_format.h"

#include <algorithm>

#include "core/wal/log.h"

namespace mneme::node {

Result<void> check_data_format(Env& env, const Identity& identity, size_t segment_bytes) {
  const auto log = TRY(wal::Log::open(env, {identity.cluster, identity.node, identity.incarnation},
                                      {.directory = "wal",
                                       .segment_bytes = segment_bytes,
                                       .has_peers = identity.members.size() > 1,
                                       .must_exist = true}));
  const std::vector<wal::GroupState> groups = log->take_recovered();
  if (std::none_of(groups.begin(), groups.end(), [](const wal::GroupState& group) { return group.generation == 0; }))
    return {};
  return fail(ErrorCode::kUnsupported,
              "the data directory has format 1, which no release reads: start the build that wrote it, and "
              "copy its keys to a node of this release with an empty directory");
}

}  // namespace mneme::node
