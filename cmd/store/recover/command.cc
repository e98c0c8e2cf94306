#include "cmd/store/recover/command.h"

#include <fmt/format.h>
#include <fmt/ranges.h>
#include <sys/stat.h>

#include <list>
#include <nlohmann/json.hpp>

#include "cmd/common/config_file.h"
#include "cmd/common/exit_code.h"
#include "cmd/common/flags.h"
#include "cmd/common/messages.h"
#include "cmd/common/safe_line.h"
#include "cmd/common/text_layout.h"
#include "cmd/store/directory_tools.h"
#include "cmd/store/private_directory.h"
#include "core/base/printable.h"
#include "core/kv/rows/text.h"
#include "core/node/recover/recover.h"
#include "disk/real_disk.h"
#include "net/event_loop.h"
#include "net/random.h"
#include "net/tcp.h"
#include "net/trace.h"

namespace mneme::cmd {

namespace {

namespace recover = node::recover;

struct RecoverFlags {
  std::vector<std::string> directories;
  std::vector<uint64_t> accepted_losses;
  std::vector<std::string> skipped;
  bool dry_run = false;
  bool json = false;
};

struct VerdictText {
  std::string_view name;  // in JSON
  std::string missing;
};

VerdictText verdict_text(const recover::ShardReport& shard) {
  using enum recover::Verdict;
  if (shard.verdict == kComplete) return {"complete", "nothing: a majority has survived"};
  if (shard.verdict == kSkipped) return {"skipped", "the skipped entry, and what has depended on it"};
  if (shard.verdict == kUnavailable) return {"unavailable", "ALL KEYS: no survivor, so it stays unavailable"};
  if (shard.verdict == kEmptied) return {"emptied", "ALL KEYS: the loss is accepted, so it starts empty"};
  return {"may_lack_writes", shard.last_entry_ms > 0 ? "writes since " + utc_text(shard.last_entry_ms) : "all writes"};
}

std::string entry_name_of(const recover::DroppedCommand& command) {
  return fmt::format("{}:{}", command.group.value, command.index.value);
}

void print_dropped(std::span<const recover::DroppedCommand> dropped) {
  constexpr size_t kShownCommands = 100;
  constexpr size_t kShownBytesOfKeys = 60;
  constexpr std::string_view kRow = "  {:<12} {:>6} {:>3}  {:<12} {}\n";
  if (dropped.empty()) return;
  fmt::print("--skip drops {}; --json lists all with their whole keys\n", number_of(dropped.size(), "command"));
  fmt::print(kRow, "entry", "client", "db", "command", "keys");
  for (const recover::DroppedCommand& each : dropped.first(std::min(dropped.size(), kShownCommands)))
    fmt::print(kRow, entry_name_of(each), each.client, each.database, each.name,
               printable(fmt::to_string(fmt::join(each.keys, " ")), kShownBytesOfKeys));
  if (dropped.size() > kShownCommands) fmt::print("  and {} more\n", grouped(dropped.size() - kShownCommands));
}

void print_recovery_json(const recover::Report& report, bool dry_run) {
  using Object = nlohmann::ordered_json;
  Object json{{"dry_run", dry_run},
              {"old_cluster", fmt::format("{:016x}", report.old_cluster.value)},
              {"cluster", report.cluster ? Object(fmt::format("{:016x}", report.cluster.value)) : Object()},
              {"old_copies", report.old_copies},
              {"map_complete", report.is_map_complete},
              {"warnings", report.warnings}};
  for (const NodeId node : report.nodes) json["nodes"].push_back(node.value);
  for (const recover::ShardReport& each : report.shards)
    json["shards"].push_back({{"group", each.group.value},
                              {"slots", shard::SlotSet(each.slots).text()},
                              {"state", verdict_text(each).name},
                              {"node", each.node.value},
                              {"keys", each.keys},
                              {"last_entry_ms", each.last_entry_ms}});
  json["dropped"] = Object::array();
  for (const recover::DroppedCommand& each : report.dropped) {
    Object keys = Object::array();
    for (const std::string& key : each.keys) keys.push_back(printable(key));
    json["dropped"].push_back({{"entry", entry_name_of(each)},
                               {"client", each.client},
                               {"database", each.database},
                               {"command", each.name},
                               {"keys", std::move(keys)}});
  }
  fmt::print("{}\n", json.dump(-1, ' ', false, Object::error_handler_t::replace));
}

void print_recovery(const recover::Report& report, bool dry_run) {
  const std::string survivors = number_of(report.nodes.size(), "survivor");
  if (dry_run)
    fmt::print("would recover cluster {:016x} from {}; nothing was changed\n", report.old_cluster.value, survivors);
  else
    fmt::print("recovered cluster {:016x} from {}; its new id is {:016x}\n", report.old_cluster.value, survivors,
               report.cluster.value);
  constexpr std::string_view kRow = "  {:<6} {:<12} {:<5} {:>12}  {}\n";
  fmt::print(kRow, "shard", "slots", "node", "keys", "may be missing");
  std::vector<uint64_t> unavailable;
  for (const recover::ShardReport& each : report.shards) {
    fmt::print(kRow, each.group.value, shard::SlotSet(each.slots).text(),
               each.node ? fmt::format("n{}", each.node.value) : "-", each.node ? grouped(each.keys) : "-",
               verdict_text(each).missing);
    if (!each.node) unavailable.push_back(each.group.value);
  }
  print_dropped(report.dropped);
  if (!report.is_map_complete) fmt::print("the last changes of users may be missing, too; check ACL LIST\n");
  if (!unavailable.empty())
    fmt::print("to start the unavailable shards empty, repeat this command with --accept-loss {}\n",
               fmt::join(unavailable, ","));
  if (dry_run) return;
  fmt::print("next: start each survivor with its directory and the cluster secret, and keep the old nodes off\n");
  if (report.nodes.size() < report.old_copies)
    fmt::print("then: add {} with --join, and the cluster makes {} replicas again\n",
               number_of(report.old_copies - report.nodes.size(), "empty node"), report.old_copies);
}

int report_recovery_error(const Error& error) {
  switch (error.code) {
    case ErrorCode::kInvalid: return complain(kUsage, error.message);
    case ErrorCode::kBusy: return complain(kUnavailable, error.message + "; stop the node first");
    case ErrorCode::kRefused: return complain(kUnavailable, error.message);
    case ErrorCode::kUnsupported: return complain(kConfiguration, error.message);
    case ErrorCode::kNoSpace: return complain(kIo, error.message + "; make room, and repeat the command");
    default: return complain(kIo, error.message);
  }
}

// Files that root creates in the directory of a service's user would keep its node from starting.
Result<void> check_recovery_directory(const std::string& path, bool will_write) {
  struct stat status{};
  if (::stat(path.c_str(), &status) != 0 || !S_ISDIR(status.st_mode))
    return fail(ErrorCode::kInvalid, fmt::format("there is no directory {}; give the --data of a node", path));
  if (will_write && ::stat((path + "/identity").c_str(), &status) == 0 && status.st_uid != ::geteuid())
    return fail(ErrorCode::kInvalid,
                fmt::format("the files in {} belong to user {}; run this command as that user", path, status.st_uid));
  return {};
}

Result<recover::EntryName> parse_entry_name(std::string_view text) {
  const size_t colon = text.find(':');
  const auto group = parse_integer(text.substr(0, colon));
  const auto index = parse_integer(colon == std::string_view::npos ? "" : text.substr(colon + 1));
  if (group < 1 || index < 1)
    return fail(ErrorCode::kInvalid,
                fmt::format("--skip needs GROUP:INDEX, such as 2:1045, not '{}'", safe_line(text)));
  return recover::EntryName(static_cast<uint64_t>(*group), static_cast<uint64_t>(*index));
}

Result<recover::Report> recover_directories(const RecoverFlags& flags, fiber::Scheduler& scheduler,
                                            net::EventLoop& loop) {
  net::TcpNetwork network(loop);
  net::SystemRandom random;
  net::StderrTrace trace(loop, env::Level::kError);
  std::list<ReadersLock> locks;
  std::vector<std::unique_ptr<env::Disk>> disks;
  std::vector<recover::DataDirectory> directories;
  for (const std::string& path : flags.directories) {
    TRY(check_recovery_directory(path, !flags.dry_run));
    if (flags.dry_run && locks.emplace_back(path).is_refused())
      return fail(ErrorCode::kBusy, fmt::format("the directory {} is in use", path));
    if (!flags.dry_run) make_data_private(path);
    disks.push_back(TRY(disk::open_disk(scheduler, loop, {.root = path, .way = disk::Way::kBlocking})));
    directories.push_back({path, {scheduler, loop, network, *disks.back(), random, trace}});
  }
  recover::Options options{.dry_run = flags.dry_run, .progress = [](auto text) { show_progress(safe_line(text)); }};
  for (const uint64_t group : flags.accepted_losses) options.accepted_losses.emplace(group);
  for (const std::string& entry : flags.skipped) options.skipped.insert(TRY(parse_entry_name(entry)));
  return recover::recover_cluster(directories, options);
}

int run_recover(const RecoverFlags& flags) {
  fiber::Scheduler scheduler;
  net::EventLoop loop(scheduler);
  Result<recover::Report> report;
  scheduler.run(loop, nullptr, [&] { report = recover_directories(flags, scheduler, loop); });
  show_progress("");
  if (!report) return report_recovery_error(report.error());
  for (const std::string& warning : report->warnings) warn(warning);
  (flags.json ? print_recovery_json : print_recovery)(*report, flags.dry_run);
  return kOk;
}

}  // namespace

void add_recover(CLI::App& cluster, Run& run) {
  CLI::App* command = cluster.add_subcommand(
      "recover", "Make a new cluster of the stopped nodes that are left when a majority is lost");
  const auto flags = std::make_shared<RecoverFlags>();
  command->add_option("DIR", flags->directories, "the data directories of all surviving nodes")->required();
  command->add_flag("--dry-run", flags->dry_run, "print what may be missing, and change nothing");
  command->add_flag("--json", flags->json, "print one JSON object");
  add_config(*command, "MNEME_CLUSTER_", Configurable::kFlagsOnly);
  // After add_config(), so that a forgotten variable never gives up a shard.
  command->add_option("--accept-loss", flags->accepted_losses, "shards without a survivor that start again empty: 3,7")
      ->delimiter(',')
      ->allow_extra_args(false);
  command->add_option("--skip", flags->skipped, "log entries that no node can apply, as GROUP:INDEX: 2:1045")
      ->delimiter(',')
      ->allow_extra_args(false);
  command->footer(
      "Each shard continues from its most advanced survivor. The directories are changed in place, and\n"
      "no other node can return. After an interruption, repeat the command. See docs/store/RECOVERY.md.\n\n"
      "Examples:\n  mneme cluster recover n1 --dry-run\n  mneme cluster recover n1 n2 --json");
  command->callback([flags, &run] { run = [flags] { return run_recover(*flags); }; });
}

}  // namespace mneme::cmd
