#include "cmd/store/cluster_init.h"

#include <fmt/format.h>
#include <fmt/ranges.h>

#include <algorithm>

#include "cmd/common/exit_code.h"
#include "cmd/common/messages.h"
#include "cmd/common/text_layout.h"
#include "cmd/store/advice.h"
#include "cmd/store/directory_tools.h"
#include "cmd/store/progress_line.h"
#include "core/shard/types.h"

namespace mneme::cmd {

namespace {

constexpr Duration kSurveyPause = 100ms;
// Give up after access has been denied for this long. A node that is starting may not know the user yet.
constexpr Duration kDeniedForGood = 3s;
constexpr Duration kExplainAfter = 3s;  // if no node has answered by then, the user may have started none
constexpr size_t kNamedGaps = 8;

void add_gaps_of_node(const Survey& all, const Json& node, std::vector<std::string>& gaps) {
  if (node["state"] == "removed") return;
  const uint64_t id = node["id"];
  const Json& status = all.nodes.at(id);
  if (status.contains("error"))
    gaps.push_back(fmt::format("n{0} does not answer ({1}), so start it, or run `mneme cluster replace n{0}`", id,
                               status["error"].get<std::string>()));
  else if (node["state"] == "joining")
    gaps.push_back(fmt::format("n{} is still joining", id));
  else if (!status.value("ready", true))  // An estimated status lacks this field.
    gaps.push_back(fmt::format("n{} is still starting", id));
}

// The shard map lists a replica before its node has created it, and while a leader restores it.
bool can_vote(const Survey& all, uint64_t group, const Json& member) {
  if (member["role"] != "voter" && member["role"] != "outgoing") return false;
  if (const Json* replica = all.group_on(member["node"], group)) return !(*replica)["suspect"];
  const auto node = all.nodes.find(member["node"]);
  return node != all.nodes.end() && node->second.value("estimated", false);
}

void add_gaps_of_shard(const Survey& all, const Json& shard, int64_t wanted, std::vector<std::string>& gaps) {
  const uint64_t group = shard["group"];
  const std::string name = shard::name_of_shard(GroupId(group));
  const int64_t voters =
      std::ranges::count_if(shard["replicas"], [&](const Json& member) { return can_vote(all, group, member); });
  if (!all.leader_of(group)) gaps.push_back(name + " has no leader");
  if (voters < wanted) gaps.push_back(fmt::format("{} has {} of {} replicas", name, voters, wanted));
}

// What the cluster lacks, one clause each.
std::vector<std::string> gaps_of(const Survey& all) {
  if (all.map.is_null()) return troubles(all);
  std::vector<std::string> gaps;
  for (const Json& node : all.map["nodes"]) add_gaps_of_node(all, node, gaps);
  const int64_t up = std::ranges::count_if(all.map["nodes"], [](const Json& node) { return node["state"] == "up"; });
  const int64_t wanted = std::min(all.map.value("wanted_copies", all.map["copies"].get<int64_t>()), up);
  for (const Json& shard : all.map["shards"]) add_gaps_of_shard(all, shard, wanted, gaps);
  return gaps;
}

std::string text_of_gaps(std::vector<std::string> gaps) {
  if (const size_t all = gaps.size(); all > kNamedGaps) {
    gaps.resize(kNamedGaps);
    gaps.push_back(fmt::format("and {} more", grouped(all - kNamedGaps)));
  }
  return fmt::to_string(fmt::join(gaps, "; "));
}

void describe_cluster(const Survey& all, Duration waited, bool as_json) {
  const size_t shards = all.map["shards"].size() - 1;
  const uint64_t copies = all.map["copies"];
  if (as_json)
    fmt::print("{}\n", Json{{"cluster", all.map["cluster"]},
                            {"nodes", all.nodes.size()},
                            {"shards", shards},
                            {"copies", copies},
                            {"ms", waited / 1ms}}
                           .dump());
  else
    fmt::print("cluster {} is ready: {}, {}, {} of each\n", all.map["cluster"].get<std::string>(),
               number_of(all.nodes.size(), "node"), number_of(shards, "shard"), number_of(copies, "replica"));
  if (!as_json && all.nodes.size() == 1) warn(fmt::format("this node is a cluster by itself; {}", kHowToJoin));
}

}  // namespace

int wait_until_complete(Asker& asker, Duration timeout, std::string_view timeout_text, bool as_json) {
  const Instant begun = asker.now();
  Instant last_hope = begun;
  bool needs_explanation = true;
  ProgressLine progress;
  for (;; asker.sleep(kSurveyPause)) {
    const Result<Survey> all = survey(asker);
    const std::vector<std::string> gaps =
        all ? gaps_of(*all) : std::vector{fmt::format("{}: {}", asker.node(), all.error().message)};
    if (gaps.empty()) {
      progress.clear();
      describe_cluster(*all, asker.now() - begun, as_json);
      return kOk;
    }
    if (all || denies_access(all.error())) needs_explanation = false;
    if (needs_explanation && asker.now() - begun > std::min(kExplainAfter, timeout)) {
      needs_explanation = false;
      progress.clear();
      warn(fmt::format("no node answers at {}, and this command only waits; name a running node with --node, or, {}",
                       asker.node(), kHowToFound));
    }
    progress.show(gaps.front());
    if (all || !denies_access(all.error())) last_hope = asker.now();
    if (asker.now() - last_hope > kDeniedForGood) return complain(kUnavailable, gaps.front());
    if (asker.now() - begun > timeout)
      return complain(kUnavailable,
                      fmt::format("the cluster is not ready after {}: {}{}", timeout_text, text_of_gaps(gaps),
                                  all && !all->map.is_null() ? "; see `mneme cluster status`" : ""));
  }
}

}  // namespace mneme::cmd
