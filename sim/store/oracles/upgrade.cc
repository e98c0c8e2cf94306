// Judges a rolling upgrade (property "upgrade"): the founders begin as nodes of the previous release, and the fault
// `upgrades` restarts them with this one.
//
//   - The shard map gets the new cluster version only when none of its nodes plays the previous release.
//   - Until then, no log has an entry that needs the new version, and each new command gets an error reply.
//
// So no old node applies a new command. That the version does rise in the end is part of audit/rest.cc.

#include "sim/store/clients/resp_connection.h"
#include "sim/store/oracles/parts.h"

namespace mneme::sim {

namespace {

static_assert(kClusterVersion == 6, "name the commands of the new version in this class");
static_assert(kClusterVersion - kReleasesBeforeBudgets + 1 == first_version_with(&Rules::unit_budgets));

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
    if (version >= kClusterVersion || entry.kind != raft::EntryKind::kData) return;
    auto too_early = [&](std::string_view part) {
      report("upgrade", "entry {} of group {} has {} before the cluster version has risen", entry.index, group, part);
    };
    if (auto batch = kv::BatchReader::open(*entry.payload);
        batch && batch->header().cluster_version > std::max(version, kv::kLeastVersionInBatch))
      too_early("a batch of the new version");
    for (std::string error; const auto& args : commands_of(entry)) {
      const kv::CommandSpec* spec = kv::store_commands().check(args, error, kv::Sender::kNode);
      if (spec && version < 3 && spec->is(kv::kVersion3)) too_early(fmt::format("the command {}", spec->name));
    }
  }

 private:
  // Through all nodes in turn. Each succeeds once the cluster has version 3. Later versions are judged by their
  // batches.
  Result<void> try_new_commands(Env& env) const {
    using namespace std::string_literals;
    const std::string payload = "\x00\x01\x76\x0a\x00\x91\x08\xce\xb2\x19\x38\x8a\xce"s;  // the string "v"
    const Words commands[] = {
        {"DUMP", "upgraded"},
        {"RESTORE", "upgraded", "0", payload, "REPLACE"},
        {"EVAL", "return redis.call('RESTORE', KEYS[1], 0, ARGV[1], 'REPLACE')", "1", "upgraded", payload},
        {"ACL", "SETUSER", "upgraded"}};
    for (uint32_t nth = 0;; ++nth) {
      sleep_for(env, 100ms);
      const uint32_t n = 1 + nth % nodes_.size();
      const Words& command = commands[nth / nodes_.size() % std::size(commands)];
      const auto reply = ask_once(env, nodes_.address(n), duration_of(KvOption::client_timeout), command);
      if (reply && reply->contains("needs cluster version")) world_.trace().note(Probe::command_waited_for_upgrade);
      if (!reply || reply->starts_with('-')) continue;
      if (map_.cluster_version() < 3)
        report("upgrade", "n{} executes {} {} before the cluster version has risen", n, command[0], command[1]);
      world_.trace().note(Probe::command_followed_upgrade);
    }
  }
};

}  // namespace

PartPtr make_upgrade(KvCluster& cluster) { return std::make_unique<KvUpgrade>(cluster); }

}  // namespace mneme::sim
