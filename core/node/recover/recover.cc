#include "core/node/recover/recover.h"

#include <fmt/format.h>

#include <algorithm>

#include "core/base/check.h"
#include "core/node/data_directory.h"
#include "core/node/data_format.h"
#include "core/node/recover/prepare.h"

namespace mneme::node::recover {

namespace {

using Journals = std::map<NodeId, Journal>;

// Puts the name of a directory before the message of an error.
template <class T>
Result<T> in_directory(const std::string& name, Result<T> result) {
  if (!result) result.error().message.insert(0, name + ": ");
  return result;
}

Result<Identity> identity_of_member(env::Disk& disk) {
  auto identity = load_identity(disk);
  if (!identity && identity.error().code == ErrorCode::kNotFound)
    return fail(ErrorCode::kInvalid, "there is no file identity; give the --data of a node");
  if (identity && !identity->founded())
    return fail(ErrorCode::kInvalid, "the node was never a member of a cluster and has no data; leave it out");
  if (identity && identity->data_format < kFirstFormatWithManifests)
    return fail(ErrorCode::kUnsupported,
                "the directory has an older format; start its node once with this release, which converts it even "
                "without a majority");
  return identity;
}

std::unexpected<Error> different_clusters(const std::string& one, const std::string& other) {
  return fail(ErrorCode::kInvalid,
              fmt::format("{} and {} belong to different clusters; give the directories of one", one, other));
}

class ClusterRecovery {
 public:
  explicit ClusterRecovery(const Options& options) : options_(options) {}
  Result<void> add(const DataDirectory& directory);
  Result<Report> run();

 private:
  Result<Journals> committed_journals();
  Result<Remains> read_survivors();
  Result<Journals> prepare_journals();
  void remove_prepared_files();

  const Options& options_;
  std::vector<std::unique_ptr<env::DirectoryLock>> locks_;
  Survivors survivors_;
};

// Reads the identity before it locks, so that a wrong path gets no lock file.
Result<void> ClusterRecovery::add(const DataDirectory& directory) {
  const Identity identity = TRY(in_directory(directory.name, identity_of_member(directory.env.disk)));
  const auto [place, is_new] = survivors_.try_emplace(identity.node, directory, identity);
  const Survivor& other = place->second;
  if (other.identity.cluster != identity.cluster) return different_clusters(other.name, directory.name);
  if (!is_new)
    return fail(ErrorCode::kInvalid, fmt::format("{} and {} are both of node {}; give only the newer one", other.name,
                                                 directory.name, identity.node.value));
  if (!options_.dry_run) locks_.push_back(TRY(directory.env.disk.lock("")));
  return {};
}

// Returns the journals that an interrupted recovery has still to apply, or none if it did not complete its commit.
Result<Journals> ClusterRecovery::committed_journals() {
  Journals journals;
  std::set<ClusterId> destinations;
  for (auto& [node, survivor] : survivors_) {
    auto journal = TRY(in_directory(survivor.name, load_journal(survivor.env.disk)));
    destinations.insert(journal ? journal->identity.cluster : survivor.identity.cluster);
    if (!journal) continue;
    const std::vector<NodeId>& nodes = journal->report.nodes;
    if (!std::ranges::equal(nodes, survivors_, {}, {}, &Survivors::value_type::first)) {
      std::string names;
      for (const NodeId each : nodes) names += fmt::format(" n{}", each.value);
      return fail(ErrorCode::kInvalid,
                  fmt::format("{}: a recovery was interrupted; repeat it with exactly the directories of{}",
                              survivor.name, names));
    }
    journals[node] = std::move(*journal);
  }
  if (destinations.size() > 1) journals.clear();
  return journals;
}

Result<Remains> ClusterRecovery::read_survivors() {
  const Survivor& first = survivors_.begin()->second;
  for (const auto& [node, survivor] : survivors_)
    if (survivor.identity.cluster != first.identity.cluster) return different_clusters(first.name, survivor.name);
  Remains remains;
  for (auto& [node, survivor] : survivors_) TRY(in_directory(survivor.name, survivor.read(remains, options_)));
  if (!remains.map.cluster())
    return fail(ErrorCode::kCorrupt,
                "no directory has a usable shard map; copy the file map from any node of the cluster");
  TRY(check_cluster_version(Config(), remains.map));
  for (const auto& [group, index] : options_.skipped)
    if (!remains.found.contains({group, index}))
      return fail(ErrorCode::kInvalid,
                  fmt::format("--skip {}:{}: the survivors have no batch of a client there; give the entry that a "
                              "halted node names",
                              group.value, index.value));
  return remains;
}

Result<Journals> ClusterRecovery::prepare_journals() {
  Remains remains = TRY(read_survivors());
  Plan plan = TRY(make_plan(remains, survivors_, options_.accepted_losses));
  for (const ShardReport& shard : plan.report.shards) {
    const std::string& damage =
        remains.damaged.contains(shard.group) ? remains.damaged.at(shard.group) : remains.damaged_log;
    if (shard.verdict == Verdict::kUnavailable && !damage.empty())
      return fail(
          ErrorCode::kRefused,
          fmt::format("{0}; recovery would delete what is left of shard {1}, so keep a copy and add --accept-loss {1}",
                      damage, shard.group.value));
  }
  return prepare(std::move(plan), remains.map, survivors_, options_.progress);
}

// Gives back the space of a failed preparation. No machine exists any more, so all new files are unused.
void ClusterRecovery::remove_prepared_files() {
  for (auto& [node, survivor] : survivors_)
    while (survivor.storage.files.has_unused_files())
      if (!survivor.storage.files.remove_next()) break;
}

Result<Report> ClusterRecovery::run() {
  Journals journals = TRY(committed_journals());
  if (options_.dry_run) {
    if (!journals.empty()) return journals.begin()->second.report;
    Remains remains = TRY(read_survivors());
    return TRY(make_plan(remains, survivors_, options_.accepted_losses)).report;
  }
  if (journals.empty()) {
    auto prepared = prepare_journals();
    if (!prepared) remove_prepared_files();
    journals = TRY(std::move(prepared));
    for (const auto& [node, journal] : journals) TRY(save_journal(survivors_.at(node).env.disk, journal));
  }
  for (const auto& [node, journal] : journals) {
    Survivor& survivor = survivors_.at(node);
    options_.progress(survivor.name + ": switching to the new cluster");
    TRY(apply_journal(survivor.env, journal, options_.segment_bytes));
  }
  return journals.begin()->second.report;
}

}  // namespace

Result<Report> recover_cluster(const std::vector<DataDirectory>& directories, const Options& options) {
  CHECK(!directories.empty());
  ClusterRecovery recovery(options);
  for (const DataDirectory& directory : directories) TRY(recovery.add(directory));
  return recovery.run();
}

}  // namespace mneme::node::recover
