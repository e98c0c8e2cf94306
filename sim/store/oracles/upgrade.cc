// Judges a rolling upgrade (property "upgrade"): the founders begin as nodes of the last release, and the fault
// `upgrades` restarts them with this one.
//
//   - The shard map gets a cluster version only when none of its nodes plays a release without that version.
//   - Until then, no log has an entry that needs the new version, and each new command gets an error reply.
//
// So no old node applies a new command. That the version does rise in the end is part of audit/rest.cc.

#include "sim/store/clients/resp_connection.h"
#include "sim/store/oracles/parts.h"

namespace mneme::sim {

namespace {

static_assert(kClusterVersion == 7, "name the commands of the new version in this class");

class KvUpgrade final : public RunPart {
 public:
  using RunPart::RunPart;
  void begin() override {
    start("upgrader", [this](Env& env) { return try_new_commands(env); });
  }

  void applied(GroupId group, const raft::Entry& entry) override {
    const uint32_t version = map_.cluster_version();
    for (uint32_t n = 1; n <= nodes_.founders(); ++n)
      if (cluster_.config(n).cluster_version < version && cluster_.is_serving(n))
        report("upgrade", "the cluster version has risen while n{} runs the previous release", n);
    // Up to its founding entry, the meta group has no version.
    if (version == 0 || version >= kClusterVersion || entry.kind != raft::EntryKind::kData) return;
    if (auto batch = kv::BatchReader::open(*entry.payload);
        batch && batch->header().cluster_version > std::max(version, kv::kLeastVersionInBatch))
      report("upgrade", "entry {} of group {} has the new cluster version before that has risen", entry.index, group);
  }

 private:
  // Sends a command that changes nothing, and needs the new version, through all nodes in turn.
  Result<void> try_new_commands(Env& env) const {
    const Words command{"JSON.GET", "absent document", R"($[?(@.tags[*]!="keep")])"};
    for (uint32_t nth = 0;; ++nth) {
      sleep_for(env, 100ms);
      const uint32_t n = 1 + nth % nodes_.size();
      const auto reply = ask_once(env, nodes_.address(n), duration_of(KvOption::client_timeout), command);
      if (reply && reply->contains("needs cluster version")) world_.trace().note(Probe::command_waited_for_upgrade);
      if (!reply || reply->starts_with('-')) continue;
      if (map_.cluster_version() < kClusterVersion)
        report("upgrade", "n{} executes {} {} before the cluster version has risen", n, command[0], command[1]);
      world_.trace().note(Probe::command_followed_upgrade);
    }
  }
};

}  // namespace

PartPtr make_upgrade(KvCluster& cluster) { return std::make_unique<KvUpgrade>(cluster); }

}  // namespace mneme::sim
