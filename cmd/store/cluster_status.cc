// The output of `mneme cluster status`: nodes, shards with their leaders, lag and pending operations, and problems.
#include <fmt/format.h>
#include <unistd.h>

#include <algorithm>

#include "cmd/common/colors.h"
#include "cmd/common/text_layout.h"
#include "cmd/store/cluster/index_status.h"
#include "cmd/store/cluster/replica_health.h"
#include "cmd/store/cluster_asker.h"
#include "cmd/store/loan_status.h"
#include "cmd/store/password_status.h"
#include "cmd/store/restore_status.h"
#include "cmd/store/safety_status.h"
#include "cmd/store/sickness.h"
#include "core/base/printable.h"
#include "core/node/recover/report.h"

namespace mneme::cmd {

namespace {

constexpr size_t kShownShards = 40;  // if there are more, those without lag or operation are left out
constexpr size_t kShownTroubles = 20;

std::string text(const Json& json, const char* key) { return json.value(key, std::string()); }

// Nodes of older releases tell no versions.
std::string version_in(const Json& json, const char* key) { return json.contains(key) ? json[key].dump() : "-"; }

std::string clipped(std::string words, size_t width) {
  if (words.size() > width) words = words.substr(0, width - 3) + "...";
  return words;
}

std::string name_of_shard(const Json& shard) {
  return shard["group"] == 1 ? "the shard map" : fmt::format("shard {}", shard["group"].get<uint64_t>());
}

// The nodes that have a replica, such as "n1 n2 n3 +n4". The "+" marks one that is not a voter yet.
std::string replicas_of(const Json& shard, std::string_view separator = " ") {
  std::string out;
  for (const Json& replica : shard["replicas"]) {
    const bool votes = replica["role"] == "voter" || replica["role"] == "outgoing";
    out += fmt::format("{}{}n{}", out.empty() ? "" : separator, votes ? "" : "+", replica["node"].get<uint64_t>());
  }
  return out;
}

bool is_pending(const Json& shard) { return shard.contains("operation") && shard["operation"]["outcome"] == "pending"; }

std::string pending_text(const Json& shard) {
  const Json& operation = shard["operation"];
  return fmt::format("{} ({}, operation {})", text(operation, "action"), text(operation, "step"),
                     operation["id"].get<uint64_t>());
}

// The largest lag of the shard's replicas, in log entries.
uint64_t worst_lag(const Survey& all, const Json& shard) {
  uint64_t worst = 0;
  for (const Json& replica : shard["replicas"]) worst = std::max(worst, all.behind(replica["node"], shard["group"]));
  return worst;
}

// The replicas on a node.
struct Held {
  size_t replicas = 0;
  size_t leads = 0;     // shards that the node leads
  uint64_t behind = 0;  // largest lag of its replicas, in log entries
};

Held held_by(const Survey& all, uint64_t node) {
  Held held;
  for (const Json& shard : all.map["shards"]) {
    for (const Json& replica : shard["replicas"]) held.replicas += replica["node"] == node;
    const Json* leader = all.leader_of(shard["group"]);
    held.leads += leader && (*leader)["leader"] == node;
    held.behind = std::max(held.behind, all.behind(node, shard["group"]));
  }
  return held;
}

// The node on which `mneme cluster recover` has put the shards without a survivor.
bool is_placeholder(const Json& entry) { return text(entry, "address") == node::recover::kPlaceholderAddress; }

bool has_no_survivor(const Survey& all, const Json& shard) {
  return std::ranges::any_of(all.map["nodes"], [&](const Json& node) {
    return is_placeholder(node) && shard["replicas"][0]["node"] == node["id"];
  });
}

void add_node_troubles(const Survey& all, const Json& node, std::vector<std::string>& out) {
  const uint64_t id = node["id"];
  if (node["state"] == "removed" || is_placeholder(node)) return;
  const Json& own = all.nodes.at(id);
  if (own.contains("error")) {
    // Behind a broken link the node runs, so it must not be replaced.
    if (std::ranges::count(all.asked.value("cut_off", Json::array()), Json(id)) != 0) return;
    out.push_back(fmt::format("n{} does not answer: {}; if it is lost forever, {}", id, text(own, "error"),
                              replacement_advice(all.map, id)));
    return;
  }
  if (node["state"] == "joining") out.push_back(fmt::format("n{} has joined the cluster and is not ready yet", id));
  if (own.value("full", false))
    out.push_back(
        fmt::format("sessions take half of --max-memory on n{}: its shards refuse all writes except deletions", id));
  if (own.value("older_copy", false))
    out.push_back(fmt::format(
        "n{} was started with an older copy of its data directory, or its disk has lost synced writes: acknowledged "
        "writes may be lost unless a majority without n{} had them; a restart of n{} clears this line",
        id, id, id));
  for (const Json& group : own.value("groups", Json::array()))
    if (group["suspect"])
      out.push_back(
          fmt::format("n{} may have lost log entries of {} and does not vote there until a leader restores them", id,
                      name_of_shard(group)));
}

// The operator may have chosen a low replication factor, so this is no trouble.
void add_replication_warning(const Json& map, std::vector<std::string>& out) {
  constexpr uint64_t kSafeCopies = 3;
  const uint64_t copies = map["copies"];
  uint64_t nodes = 0;
  for (const Json& node : map["nodes"]) nodes += node["state"] == "up" && !is_placeholder(node) ? 1 : 0;
  if (nodes <= copies || map.value("wanted_copies", copies) >= kSafeCopies) return;
  const std::string remedy =
      map.value("eventual_copies", copies) >= kSafeCopies
          ? fmt::format("add a node, and the cluster makes {} replicas", kSafeCopies)
          : fmt::format("{}run `mneme cluster copies {}`", nodes < kSafeCopies ? "add a node, and " : "", kSafeCopies);
  out.push_back(fmt::format(
      "the cluster has {} nodes, but each shard has only {}; {}", nodes,
      copies == 1 ? "1 replica, so a lost node loses data" : "2 replicas, so a lost node stops it", remedy));
}

// Unlike troubles, these may be intended, or may pass by themselves.
std::vector<std::string> warnings(const Survey& all) {
  std::vector<std::string> out;
  if (!all.map.is_null()) add_replication_warning(all.map, out);
  out.append_range(index_warnings(all));
  for (const auto& [id, why] : all.unreachable)
    out.push_back(fmt::format("n{} is shown as n{} sees it, because this program cannot ask it: {}", id,
                              all.asked["node"].get<uint64_t>(), why));
  for (const auto& [id, own] : all.nodes)
    if (own.value("disk_slow", false))
      out.push_back(
          fmt::format("the disk of n{} is slow: a sync has taken {} ms, and writes may wait as long; check the "
                      "device, and other programs that use it",
                      id, grouped(own.value("slow_sync_ms", uint64_t{0}))));
  return out;
}

// True if so many voters of the shard are suspect that the others are no majority.
bool lacks_intact_majority(const Survey& all, const Json& shard) {
  size_t voters = 0;
  size_t suspects = 0;
  for (const Json& replica : shard["replicas"]) {
    if (replica["role"] != "voter") continue;
    ++voters;
    const Json* reported = all.group_on(replica["node"], shard["group"]);
    suspects += reported && (*reported)["suspect"] ? 1 : 0;
  }
  return suspects > 0 && 2 * suspects >= voters;
}

void add_shard_troubles(const Survey& all, const Json& shard, std::vector<std::string>& out) {
  const std::string name = name_of_shard(shard);
  if (!all.leader_of(shard["group"])) {
    if (has_no_survivor(all, shard))
      return out.push_back(
          fmt::format("{} had no survivor; to start it empty, stop all nodes and run `mneme cluster recover DIR... "
                      "--accept-loss {}`",
                      name, shard["group"].get<uint64_t>()));
    out.push_back(lacks_intact_majority(all, shard)
                      ? fmt::format("{} has no leader and cannot elect one: too many of {} have lost data of it; "
                                    "`mneme cluster recover` continues with what is left",
                                    name, replicas_of(shard, ", "))
                      : fmt::format("{} has no leader: a majority of {} must run and be connected; if it is lost "
                                    "forever, see `mneme cluster recover --help`",
                                    name, replicas_of(shard, ", ")));
    return;
  }
  std::ranges::move(replica_troubles(all, shard), std::back_inserter(out));
}

void add_recovery_trouble(const Json& map, std::vector<std::string>& out) {
  const uint64_t copies = map["copies"];
  if (const uint64_t wanted = map.value("wanted_copies", copies); wanted > copies)
    out.push_back(fmt::format(
        "since the recovery, each shard has only {0} of {1} replicas; add nodes{2}, or accept that "
        "with `mneme cluster copies {0}`",
        copies, wanted,
        map.value("eventual_copies", copies) >= wanted ? ""
                                                       : fmt::format(" and run `mneme cluster copies {}`", wanted)));
}

void print_nodes(const Survey& all, const Colors& colors) {
  const std::vector<Sickness> sick = sicknesses(all);
  fmt::print("  {:<6} {:<24} {:<10} {:<10} {:>8} {:>6} {:>12} {:>9}\n", "node", "address", "rack", "state", "replicas",
             "leads", "behind", "supports");
  for (const Json& node : all.map["nodes"]) {
    const uint64_t id = node["id"];
    if (node["state"] == "removed") continue;
    const bool answers = !all.nodes.at(id).contains("error");
    const auto own = std::ranges::find_if(sick, [&](const Sickness& one) { return one.node == id || one.peer == id; });
    const bool is_well = answers && own == sick.end();
    const Held held = held_by(all, id);
    fmt::print("  {:<6} {:<24} {:<10} {}{:<10}{} {:>8} {:>6} {:>12} {:>9}\n", fmt::format("n{}", id),
               clipped(text(node, "address"), 24), clipped(text(node, "rack"), 10), is_well ? "" : colors.red,
               is_well   ? text(node, "state")
               : answers ? "sick"
                         : "no answer",
               is_well ? "" : colors.reset, held.replicas, held.leads, answers ? grouped(held.behind) : "-",
               version_in(all.nodes.at(id), "supported_version"));
  }
}

void print_shards(const Survey& all, bool every_shard, const Colors& colors) {
  const bool few = every_shard || all.map["shards"].size() <= kShownShards;
  size_t hidden = 0;
  fmt::print("\n  {:<6} {:<16} {:<7} {:<22} {:>9}  {}\n", "shard", "slots", "leader", "replicas", "behind",
             "operation");
  for (const Json& shard : all.map["shards"]) {
    const Json* leader = all.leader_of(shard["group"]);
    if (!few && leader && !is_pending(shard) && worst_lag(all, shard) < kNoticeableLag) {
      ++hidden;
      continue;
    }
    const std::string slots = shard["group"] == 1 ? "(shard map)" : text(shard, "slots");
    const std::string pending = is_pending(shard) ? "  " + clipped(pending_text(shard), 30) : "";
    fmt::print("  {:<6} {:<16} {}{:<7}{} {:<22} {:>9}{}\n", shard["group"].get<uint64_t>(), clipped(slots, 16),
               leader ? "" : colors.red, leader ? fmt::format("n{}", (*leader)["leader"].get<uint64_t>()) : "none",
               leader ? "" : colors.reset, clipped(replicas_of(shard), 22),
               leader ? grouped(worst_lag(all, shard)) : "-", pending);
  }
  if (hidden > 0) fmt::print("  and {} others; --all lists every shard\n", grouped(hidden));
}

bool is_plan_of_change(const std::string& sentence) { return !sentence.starts_with("obstacle: "); }

}  // namespace

bool is_above_max_data(const Survey& all) {
  return std::ranges::any_of(all.nodes, [](const auto& one) { return one.second.value("above_max_data", false); });
}

std::vector<std::string> troubles(const Survey& all) {
  std::vector<std::string> out;
  if (all.map.is_null()) {
    for (const Json& founder : all.asked.value("founders", Json::array()))
      if (!founder["heard"])
        out.push_back(fmt::format("the cluster waits for n{} at {}; start that node with the same --cluster",
                                  founder["node"].get<uint64_t>(), text(founder, "address")));
    if (out.empty()) out.push_back("the node is still starting, or the cluster is still being founded");
    return out;
  }
  for (const Json& node : all.map["nodes"]) add_node_troubles(all, node, out);
  for (const Sickness& sickness : sicknesses(all)) out.push_back(sickness.sentence);
  std::ranges::move(password_troubles(all), std::back_inserter(out));
  std::ranges::move(set_aside_notes(all), std::back_inserter(out));
  if (is_above_max_data(all))
    out.emplace_back(
        "writes are refused, because the data exceeds max-data; delete keys, or change max-data or maxmemory-policy "
        "with CONFIG SET");
  add_recovery_trouble(all.map, out);
  add_restore_trouble(all, out);
  add_import_trouble(all, out);
  out.append_range(index_troubles(all));
  for (const Json& shard : all.map["shards"]) add_shard_troubles(all, shard, out);
  std::ranges::move(stuck_locks(all), std::back_inserter(out));
  if (std::string refusals = repeated_refusals(all); !refusals.empty()) out.push_back(std::move(refusals));
  for (const std::string& sentence : all.plan)
    if (!is_plan_of_change(sentence)) out.push_back(sentence.substr(sentence.find(' ') + 1));
  return out;
}

// Also false if transactions are too small a part of the load to matter.
bool max_transactions_cross(const Survey& all) {
  constexpr uint64_t kFewestCrossing = 1000;
  constexpr uint64_t kMaxCommandsForEach = 100;
  uint64_t commands = 0;
  uint64_t transactions = 0;
  for (const auto& [id, own] : all.nodes) {
    commands += own.value("commands", uint64_t{0});
    transactions += own.value("transactions_and_scripts", uint64_t{0});
  }
  const uint64_t crossing = loans_of(all)["committed"];
  return crossing >= std::max({kFewestCrossing, transactions / 2, commands / kMaxCommandsForEach});
}

// Empty if the number of shards suits the cluster.
std::string reshard_advice(const Survey& all) {
  const auto up = static_cast<uint64_t>(
      std::ranges::count_if(all.map["nodes"], [](const Json& node) { return node["state"] == "up"; }));
  const bool has_one_shard = all.map["shards"].size() == 2;
  const bool all_have_all = up <= all.map["copies"].get<uint64_t>();
  const bool all_answer = std::ranges::none_of(all.nodes, [](const auto& one) { return one.second.contains("error"); });
  if (has_one_shard && !all_have_all && all_answer && up > all.map.value("eventual_copies", uint64_t{0}))
    return fmt::format(
        "the only shard uses {0} of {1} nodes; `mneme cluster reshard --shards {1} --dry-run` shows what "
        "spreading it would mean",
        all.map["copies"].get<uint64_t>(), up);
  if (!has_one_shard && all_have_all && max_transactions_cross(all))
    return "each node has all keys, so `mneme cluster reshard --shards 1` would make these transactions faster";
  return {};
}

void print(const Survey& all, bool every_shard) {
  const Colors colors = colors_for(STDOUT_FILENO);
  if (all.map.is_null()) {
    fmt::print("the node at {} is not ready yet\n", text(all.asked, "address"));
  } else {
    const size_t shards = all.map["shards"].size() - 1;
    fmt::print("cluster {}, {} node{}, {} shard{}, {} replica{} of each, version {}\n\n", text(all.map, "cluster"),
               all.nodes.size(), all.nodes.size() == 1 ? "" : "s", shards, shards == 1 ? "" : "s",
               all.map["copies"].get<uint64_t>(), all.map["copies"] == 1 ? "" : "s",
               version_in(all.map, "cluster_version"));
    print_nodes(all, colors);
    print_shards(all, every_shard, colors);
    fmt::print("\n{}", safety_text(all));
    const std::string rules = all.map.value("together", "");
    if (!rules.empty()) fmt::print("placement rules: {}\n", printable(rules));
    if (const std::string loans = loans_text(loans_of(all), rules); !loans.empty()) fmt::print("\n{}\n", loans);
    if (const std::string builds = index_builds_text(all); !builds.empty()) fmt::print("\n{}", builds);
    if (const std::string advice = reshard_advice(all); !advice.empty()) fmt::print("\n{}\n", wrapped(advice, 3));
    const auto changes = std::count_if(all.plan.begin(), all.plan.end(), is_plan_of_change);
    if (changes > 0 && !all.map["balance"])
      fmt::print("\n{} change{} recommended; `mneme cluster rebalance --dry-run` shows the list\n", changes,
                 changes == 1 ? "" : "s");
  }
  auto wrong = troubles(all);
  std::ranges::move(warnings(all), std::back_inserter(wrong));
  if (!wrong.empty()) fmt::print("\n");
  for (size_t i = 0; i < std::min(wrong.size(), kShownTroubles); ++i)
    fmt::print("{}{}{}\n", colors.yellow, wrapped(wrong[i], 3), colors.reset);
  if (wrong.size() > kShownTroubles)
    fmt::print("{}and {} more; --json lists all of them{}\n", colors.yellow, wrong.size() - kShownTroubles,
               colors.reset);
}

Json to_json(const Survey& all) {
  Json out{{"cluster", text(all.asked, "cluster")}, {"ready", !all.map.is_null()}};
  if (!all.map.is_null()) {
    for (const char* key : {"version", "copies", "balance"}) out[key] = all.map[key];
    for (const char* key : {"cluster_version", "wanted_copies", "together", "last_backup_ms"})
      if (all.map.contains(key)) out[key] = all.map[key];
    out["nodes"] = Json::array();
    for (const Json& node : all.map["nodes"]) {
      Json& shown = out["nodes"].emplace_back(node);
      const auto own = all.nodes.find(node["id"]);
      if (own == all.nodes.end()) continue;
      const Held held = held_by(all, node["id"]);
      shown["answers"] = !own->second.contains("error");
      if (own->second.contains("error")) shown["error"] = own->second["error"];
      if (all.unreachable.contains(node["id"])) shown["relayed"] = true;
      for (const char* key : {"supported_version", "disk_full", "disk_slow", "disk_free_bytes"})
        if (own->second.contains(key)) shown[key] = own->second[key];
      shown["replicas"] = held.replicas;
      shown["leads"] = held.leads;
      shown["behind"] = held.behind;
    }
    out["shards"] = Json::array();
    for (const Json& shard : all.map["shards"]) {
      Json& shown = out["shards"].emplace_back(shard);
      const Json* leader = all.leader_of(shard["group"]);
      shown["leader"] = leader ? (*leader)["leader"].get<uint64_t>() : 0;
      shown["behind"] = worst_lag(all, shard);
      shown["healthy_replicas"] = healthy_replicas(all, shard);
    }
    out["plan"] = all.plan;
    out["racks"] = racks_of(all);
    out["loans"] = loans_of(all);
    out["advice"] = reshard_advice(all);
  }
  out["sick"] = Json::array();
  for (const Sickness& sickness : sicknesses(all)) out["sick"].push_back(to_json(sickness));
  out["wrong"] = troubles(all);
  out["warnings"] = warnings(all);
  return out;
}

}  // namespace mneme::cmd
