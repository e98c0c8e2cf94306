// mneme cluster and mneme status: their sub-commands, flags and help.
#include <fmt/format.h>

#include <algorithm>

#include "cmd/common/command_line.h"
#include "cmd/common/config_file.h"
#include "cmd/common/exit_code.h"
#include "cmd/common/flags.h"
#include "cmd/common/messages.h"
#include "cmd/input/values.h"
#include "cmd/store/advice.h"
#include "cmd/store/cluster/changes.h"
#include "cmd/store/cluster/index_status.h"
#include "cmd/store/cluster/replica_health.h"
#include "cmd/store/cluster_init.h"
#include "cmd/store/connect.h"
#include "cmd/store/directory_tools.h"
#include "cmd/store/loan_status.h"
#include "cmd/store/password_status.h"
#include "cmd/store/recover/command.h"
#include "cmd/store/reshard/command.h"
#include "cmd/store/secret.h"
#include "cmd/store/sickness.h"
#include "cmd/store/sub_commands.h"
#include "core/fiber/scope.h"

namespace mneme::cmd {

namespace cluster_command {
namespace {

// Returns kOk if every shard has a leader and all its replicas, no node is sick, and writes are taken.
int show_status(Context& context) {
  auto all = settled_survey(context.asker);
  if (!all) return complain_of(context.asker, all.error());
  if (context.flags.json)
    fmt::print("{}\n", to_json(*all).dump());
  else
    print(*all, context.flags.all);
  if (!all->is_served()) return kUnavailable;
  const bool is_healthy = sicknesses(*all).empty() && !lacks_replicas(*all) && !is_above_max_data(*all) &&
                          repeated_refusals(*all).empty() && password_troubles(*all).empty() &&
                          index_troubles(*all).empty();
  return is_healthy ? kOk : kViolated;
}

int wait_for_founding(Context& context) {
  return wait_until_complete(context.asker, context.timeout, context.flags.wait, context.flags.json);
}

int run_with(const ClusterFlags& flags, int (*what)(Context&)) {
  const auto address = parse_address_of("--node", flags.node);
  if (!address) return complain(kUsage, address.error().message);
  for (const std::string& node : {flags.from, flags.to})
    if (node.contains(':') && what != add)
      return complain(kUsage, "name a node by its number, such as n2; `mneme status` lists them with their addresses");
  const auto timeout = parse_duration(flags.wait);
  if (!timeout) return complain(kUsage, fmt::format("--wait: {}", timeout.error().message));
  int exit = kOk;
  fiber::Scheduler scheduler;
  net::EventLoop loop(scheduler);
  scheduler.run(loop, nullptr, [&] {
    Asker asker(scheduler, loop, env::to_string(*address), std::chrono::milliseconds(flags.timeout_ms));
    Context context{asker, flags, Duration(*timeout)};
    exit = what(context);
  });
  return exit;
}

void add_common(CLI::App& app, ClusterFlags& flags) {
  app.add_option("--node", flags.node, "HOST:PORT of any node of the cluster")
      ->envname("MNEME_NODE")
      ->capture_default_str();
  app.add_option("--timeout", flags.timeout_ms, "milliseconds to wait for a reply of a node; for changes at least 15 s")
      ->transform(as_milliseconds())
      ->check(CLI::Range(1, 3'600'000))
      ->capture_default_str();
  app.add_flag("--json", flags.json, "print one JSON object");
}

void add_timeout(CLI::App& app, ClusterFlags& flags) {
  app.add_option("--wait", flags.wait, "how long to wait for completion, such as 90s or 10m")->capture_default_str();
}

void add_change(CLI::App& app, ClusterFlags& flags) {
  add_common(app, flags);
  add_timeout(app, flags);
  app.add_flag("--dry-run", flags.dry_run, "show what would be done, or why it is refused; change nothing");
  app.add_flag("--no-wait", flags.no_wait, "return as soon as the change has begun");
}

void add_shard(CLI::App& app, ClusterFlags& flags) {
  app.add_option("SHARD", flags.shard, "number of the shard")->required();
}

// A sub-command of `mneme cluster`.
struct Command {
  const char* name;
  const char* description;
  const char* footer;
  int (*run)(Context&);
  void (*add_options)(CLI::App&, ClusterFlags&);
};

// In the order in which --help lists them.
constexpr Command kCommands[] = {
    {"init", "Wait until a cluster is ready; `mneme node --cluster` founds one",
     "This command starts nothing. It waits until all nodes run and all shards have their replicas.\n"
     "To found a cluster, run `mneme cluster secret > secret`, and start each node with its own --id:\n"
     "  mneme node --id 1 --data n1 --secret-file secret \\\n"
     "    --cluster 1=127.0.0.1:7001,2=127.0.0.1:7002,3=127.0.0.1:7003\n"
     "After --wait it names what is missing, and exits with 69.\n\n"
     "Examples:\n  mneme cluster init --node 127.0.0.1:7001\n  mneme cluster init --wait 30s --json",
     wait_for_founding,
     [](CLI::App& app, ClusterFlags& flags) {
       add_common(app, flags);
       add_timeout(app, flags);
     }},
    {"status", "Show nodes, shards, leaders, lag, pending operations and problems",
     "Exit codes: 0 healthy, 1 a shard lacks a healthy replica, a node is sick, or writes are refused,\n"
     "69 the node is not ready or a shard has no leader.\n\n"
     "Examples:\n  mneme status\n  mneme cluster status --node 127.0.0.1:7001 --json",
     show_status,
     [](CLI::App& app, ClusterFlags& flags) {
       add_common(app, flags);
       app.add_flag("--all", flags.all, "list every shard, even if there are more than 40");
     }},
    {"split", "Split a shard in two", "Examples:\n  mneme cluster split 3\n  mneme cluster split 3 --at 8192 --dry-run",
     split,
     [](CLI::App& app, ClusterFlags& flags) {
       add_change(app, flags);
       add_shard(app, flags);
       app.add_option("--at", flags.at, "first slot of the new shard; default: the middle of the data")
           ->check(CLI::Range(0, 16383));
     }},
    {"move", "Move a replica of a shard to another node",
     "Examples:\n  mneme cluster move 3 n1 n4\n  mneme cluster move 3 1 4 --no-wait --json", move,
     [](CLI::App& app, ClusterFlags& flags) {
       add_change(app, flags);
       add_shard(app, flags);
       app.add_option("FROM", flags.from, "node that has the replica now")->required();
       app.add_option("TO", flags.to, "node that gets the replica")->required();
     }},
    {"transfer", "Transfer the leadership of a shard to another node",
     "Examples:\n  mneme cluster transfer 3 n2\n  mneme cluster transfer 3 2 --node 127.0.0.1:7001 --json", transfer,
     [](CLI::App& app, ClusterFlags& flags) {
       add_change(app, flags);
       add_shard(app, flags);
       app.add_option("TO", flags.to, "node that becomes the leader; it must have a replica")->required();
     }},
    {"add", "Add a replica of a shard; `mneme node --join` adds a node",
     "NODE must be in the cluster already. A new node joins at its start, and gets replicas by itself:\n"
     "  mneme node --listen 127.0.0.1:7004 --data n4 --secret-file secret --join 127.0.0.1:7001\n"
     "For more replicas of every shard, use `mneme cluster copies`.\n\n"
     "Examples:\n  mneme cluster add 3 n4\n  mneme cluster add 3 4 --dry-run",
     add,
     [](CLI::App& app, ClusterFlags& flags) {
       add_change(app, flags);
       add_shard(app, flags);
       app.add_option("NODE", flags.to, "node that gets the replica")->required();
     }},
    {"remove", "Move the replicas of a node to others, then remove it permanently",
     "Examples:\n  mneme cluster remove n2 --dry-run\n  mneme cluster remove n4 --shard 3", remove,
     [](CLI::App& app, ClusterFlags& flags) {
       add_change(app, flags);
       app.add_option("NODE", flags.to, "number of the node")->required();
       app.add_option("--shard", flags.shard, "remove only the replica of this shard");
     }},
    {"replace", "Recreate the replicas of a dead node on others, then remove it",
     "If too few nodes are left, first start an empty one with `mneme node --join HOST:PORT`.\n"
     "The address of the dead node may be used again.\n\n"
     "Examples:\n  mneme cluster replace n1 --dry-run\n  mneme cluster replace n1 n4",
     replace,
     [](CLI::App& app, ClusterFlags& flags) {
       add_common(app, flags);
       add_timeout(app, flags);
       app.add_flag("--dry-run", flags.dry_run, "show what would be done, or why it is refused; change nothing");
       app.add_option("LOST", flags.from, "the dead node")->required();
       app.add_option("NEW", flags.to, "preferred node for its replicas; default: the cluster chooses");
     }},
    {"drain", "Move all replicas of a node to others, and give it no new ones",
     "Examples:\n  mneme cluster drain n2\n  mneme cluster drain n2 --stop", drain,
     [](CLI::App& app, ClusterFlags& flags) {
       add_change(app, flags);
       app.add_option("NODE", flags.to, "number of the node")->required();
       app.add_flag("--stop", flags.stop, "stop draining: the node may get replicas again");
     }},
    {"rebalance", "Repair, split and balance shards until nothing needs a change",
     "Examples:\n  mneme cluster rebalance --dry-run\n  mneme cluster rebalance --node 127.0.0.1:7001", rebalance,
     add_change},
    {"copies", "Set the replication factor: how many replicas each shard has",
     "Examples:\n  mneme cluster copies 5\n  mneme cluster copies 3 --dry-run", set_replication_factor,
     [](CLI::App& app, ClusterFlags& flags) {
       add_common(app, flags);
       app.add_option("N", flags.copies, "replicas of each shard")->required()->check(CLI::Range(1, 15));
       app.add_flag("--dry-run", flags.dry_run, "show whether the change would be accepted; change nothing");
     }},
};

void add_options_of(const Command& command, CLI::App& app, Run& run) {
  const auto flags = std::make_shared<ClusterFlags>();
  app.callback([flags, what = command.run, &run] { run = [flags, what] { return run_with(*flags, what); }; });
  command.add_options(app, *flags);
  add_config(app, "MNEME_CLUSTER_", Configurable::kFlagsOnly);
}

// `mneme status` is `mneme cluster status`.
void add_status(CLI::App& app, Run& run) {
  const Command& command = *std::ranges::find(kCommands, &show_status, &Command::run);
  CLI::App* status = app.add_subcommand(command.name, command.description);
  status->footer(fmt::format("The same as `mneme cluster status`.\n\n{}", command.footer));
  add_options_of(command, *status, run);
  add_password(*status);
}

}  // namespace
}  // namespace cluster_command

void add_cluster(CLI::App& app, Run& run) {
  using namespace cluster_command;
  add_status(app, run);
  CLI::App* cluster = app.add_subcommand("cluster", "Show or change a running cluster, or recover a lost one");
  cluster->require_subcommand(1);
  cluster->footer("Examples:\n  mneme cluster status --node 127.0.0.1:7001\n  mneme cluster rebalance --dry-run");
  add_password(*cluster);
  add_secret(*cluster, run);
  for (const Command& command : kCommands) {
    CLI::App* one = cluster->add_subcommand(command.name, command.description);
    one->footer(fmt::format("Also takes the options for login and TLS that `mneme cluster --help` lists.\n\n{}",
                            command.footer));
    add_options_of(command, *one, run);
  }
  add_reshard(*cluster, run);
  add_recover(*cluster, run);
}

}  // namespace mneme::cmd
