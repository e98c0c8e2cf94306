#include "cmd/store/sickness.h"

#include <fmt/format.h>

#include <algorithm>
#include <map>
#include <set>

#include "cmd/common/text_layout.h"
#include "core/shard/types.h"

namespace mneme::cmd {

namespace {

struct Symptom {
  const char* state;  // The name in MNEME.STATUS.
  const char* sentence;
};

constexpr Symptom kSymptoms[] = {
    {"disk_stalled", "the disk of n{0} is stalled, so the node stores nothing; check the device, or stop n{0}"},
    {"disk_full",
     "the disk of n{0} is full or nearly so; free space there, because a shard refuses writes when a "
     "majority of its disks is full"},
    {"disk_slow", "the disk of n{0} keeps being slow; check the device, and other programs that use it"},
    {"halted",
     "a replica on n{0} is halted before a log entry at which the node has died; its log and /readyz name the entry, "
     "and docs/store/RECOVERY.md the way out"},
    {"starved", "the process of n{0} is starved: its timers keep firing late; check its CPU limit, and for swapping"},
};

void add_symptoms(uint64_t node, const Json& own, std::vector<Sickness>& out) {
  Json states = own.value("sick", Json::array());
  if (own.value("disk_full", false)) states.push_back("disk_full");  // older releases tell only this
  for (const auto& [state, sentence] : kSymptoms)
    if (std::ranges::count(states, Json(state)) != 0)
      out.push_back({state, node, 0, 0, fmt::format(fmt::runtime(sentence), node)});
  if (own.value("hung", false))
    out.push_back({"hung", node, 0, 0,
                   fmt::format("n{} accepts connections, but answers nothing: its process is paused, or waits for a "
                               "stalled disk; check the machine, or kill the process",
                               node)});
}

// Either end may report a link, or both.
void add_broken_links(const Survey& all, std::vector<Sickness>& out) {
  std::set<std::pair<uint64_t, uint64_t>> links;
  for (const auto& [id, own] : all.nodes)
    for (const uint64_t peer : own.value("cut_off", Json::array())) links.insert(std::minmax(id, peer));
  for (const auto& [node, peer] : links)
    out.push_back({"link_broken", node, peer, 0,
                   fmt::format("the link between n{} and n{} fails in one direction or both, although both nodes run; "
                               "check routes and firewalls",
                               node, peer)});
}

std::string advice_on_mismatch(const Json& mismatch, uint64_t node) {
  const uint64_t group = mismatch["group"];
  const std::string fact = fmt::format("the data of {} on n{} differs", shard::name_of_shard(GroupId(group)), node);
  if (!mismatch["has_majority"])
    return fact +
           " from another replica's, and no majority shows which is right; take a backup, and check the machines";
  if (mismatch.value("may_repair", false))
    return fact +
           fmt::format(
               " from that of the other replicas; n{0} stops that replica when a majority of the voters confirms "
               "it, and they restore it; check the memory of n{0}",
               node);
  return fact + fmt::format(
                    " from that of the other replicas, and is not repaired during an upgrade; finish the upgrade, or "
                    "stop n{0}, check its memory, and run `mneme cluster replace n{0}`",
                    node);
}

// Each node of a group reports the mismatch. The report of one that has heard a majority is the best.
void add_odd_replicas(const Survey& all, std::vector<Sickness>& out) {
  std::map<uint64_t, Json> by_group;
  for (const auto& [id, own] : all.nodes)
    for (const Json& mismatch : own.value("digest_mismatches", Json::array()))
      if (mismatch["has_majority"] || !by_group.contains(mismatch["group"])) by_group[mismatch["group"]] = mismatch;
  for (const auto& [group, mismatch] : by_group)
    for (const uint64_t node : mismatch["odd"])
      out.push_back({"data_differs", node, 0, group, advice_on_mismatch(mismatch, node)});
}

}  // namespace

std::vector<Sickness> sicknesses(const Survey& all) {
  std::vector<Sickness> out;
  for (const auto& [id, own] : all.nodes) add_symptoms(id, own, out);
  add_broken_links(all, out);
  add_odd_replicas(all, out);
  return out;
}

std::vector<std::string> set_aside_notes(const Survey& all) {
  std::vector<std::string> out;
  for (const auto& [id, own] : all.nodes)
    for (const Json& folder : own.value("set_aside", Json::array()))
      out.push_back(fmt::format(
          "n{0} has stopped its replica of {1}, which differed from the majority; check the memory of n{0}, and then "
          "remove {2} ({3} bytes) from its data directory",
          id, shard::name_of_shard(GroupId(folder["group"].get<uint64_t>())), folder["path"].get<std::string>(),
          grouped(folder["bytes"].get<uint64_t>())));
  return out;
}

Json to_json(const Sickness& sickness) {
  Json out{{"state", sickness.state}, {"node", sickness.node}};
  if (sickness.peer != 0) out["peer"] = sickness.peer;
  if (sickness.group != 0) out["group"] = sickness.group;
  return out;
}

}  // namespace mneme::cmd
