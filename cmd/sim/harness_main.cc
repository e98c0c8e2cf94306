// The main function of programs that simulate their own systems (sim/run/system.h).
#include <csignal>
#include <utility>

#include "cmd/common/command_line.h"
#include "cmd/common/flags.h"
#include "cmd/common/messages.h"
#include "cmd/sim/harness.h"
#include "cmd/sim/watch/watchdog.h"
#include "core/fiber/stack_overflow.h"
#include "sim/run/system.h"

namespace mneme::cmd {

void add_harness_commands(CLI::App& app, Run& run, const Harness& harness) {
  add_hang_limit(app);
  add_sim(app, run, harness);
  add_replay(app, run, harness);
  add_shrink(app, run, harness);
  add_explain(app, run, harness);
  add_corpus(app, run, harness);
  add_check(app, run);
  add_scenarios(app, run, harness);
}

}  // namespace mneme::cmd

namespace mneme::sim {

int main(int argc, char** argv, std::vector<SystemKind> systems) {
  using namespace cmd;
  std::signal(SIGPIPE, SIG_IGN);
  fiber::report_stack_overflows();
  program = argv[0];
  const Harness harness{std::move(systems)};
  CLI::App app("Runs the system in a simulated world, from a seed, and injects faults");
  set_up(app);
  Run run;
  add_harness_commands(app, run, harness);
  return parse_and_run(app, run, argc, argv);
}

}  // namespace mneme::sim
