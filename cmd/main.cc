// The program `mneme`: the commands of the harness, for the store and for stock programs, and the store's own commands.
#include <unistd.h>

#include <csignal>

#include "cmd/common/build_id.h"
#include "cmd/common/command_line.h"
#include "cmd/common/flags.h"
#include "cmd/common/help.h"
#include "cmd/common/messages.h"
#include "cmd/common/program_build.h"
#include "cmd/sim/harness.h"
#include "cmd/store/advice.h"
#include "cmd/store/sub_commands.h"
#include "cmd/systems/guest_command.h"
#include "cmd/systems/guest_scenario.h"
#include "cmd/systems/kv_system.h"
#include "cmd/systems/real_nodes.h"
#include "cmd/systems/seed_kinds.h"
#include "core/fiber/stack_overflow.h"

namespace {

// Linux ignores each signal for which process 1, as in a container, has no handler. Commands that stop in a better way
// replace these handlers.
void end_at_signals_as_process_1() {
  if (::getpid() != 1) return;
  struct sigaction action{};
  action.sa_flags = SA_RESETHAND | SA_NODEFER;
  action.sa_handler = [](int number) {
    (void)std::raise(number);  // ends a child that has inherited the handler
    ::_exit(128 + number);
  };
  for (const int number : {SIGHUP, SIGINT, SIGTERM}) ::sigaction(number, &action, nullptr);
}

}  // namespace

int main(int argc, char** argv) {
  using namespace mneme::cmd;
  std::signal(SIGPIPE, SIG_IGN);
  end_at_signals_as_process_1();
  mneme::fiber::report_stack_overflows();
  program = argv[0];
  program_is_mneme = true;
  // If messages take half a second, no group has a leader within one.
  const Harness harness{{kv_system_with_kinds(), real_nodes_system()},
                        built_in_scenarios(),
                        "7 --set latency=500ms heal_timeout=1s",
                        load_guest_scenario,
                        load_compose_scenario,
                        load_test_command};
  CLI::App app("Mneme: a replicated key-value store, and a deterministic simulator that tests it");
  app.set_version_flag("--version", "mneme " MNEME_VERSION " (" + build_id() + ")");
  set_up(app);
  Run run;
  add_test(app, run, harness);
  add_harness_commands(app, run, harness);
  group_commands(app, "Commands of the simulator");
  add_node(app, run);
  add_client(app, run);
  add_cluster(app, run);
  add_inspect(app, run);
  add_verify(app, run);
  add_backup_and_restore(app, run);
  add_import(app, run);
  add_export(app, run);
  add_bench(app, run);
  group_commands(app, "Commands of the store");
  app.footer("Each command has its own --help.\n\nExamples:\n  mneme test -- ./pool_test\n  mneme sim\n  mneme node");
  return parse_and_run(app, run, argc, argv, advice_for_redis_users);
}
