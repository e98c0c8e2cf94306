#include "sim/guest/system/test_template.h"

#include <fmt/format.h>

#include <set>

#include "core/base/text.h"

namespace mneme::sim::guest {

TestTemplate::TestTemplate(Env& env, const Scenario& scenario, Launcher& launcher) : env_(env), launcher_(launcher) {
  std::set<std::string> tests;
  for (const Server& server : scenario.servers)
    for (const TestCommand& command : server.tests) tests.insert(command.test);
  if (tests.empty()) return;
  const std::string& chosen = *std::next(tests.begin(), static_cast<ptrdiff_t>(below(tests.size())));
  for (uint32_t machine = 1; machine <= scenario.servers.size(); ++machine)
    for (const TestCommand& command : scenario.servers[machine - 1].tests)
      for (const std::string_view prefix : kTestPrefixes)
        if (command.test == chosen && command.name.starts_with(prefix))
          commands_[prefix].push_back({&command, machine});
  ends_eventually_ = has("eventually_") && (!has("finally_") || below(2) == 0);
}

uint64_t TestTemplate::below(uint64_t n) { return env_.random.draw(named_site("test template"), 0, ++draws_) % n; }

const TestTemplate::Placed& TestTemplate::any(std::string_view prefix) {
  const std::vector<Placed>& all = commands_.at(prefix);
  return all[below(all.size())];
}

void TestTemplate::pause_up_to(WorldTime longest) {
  env_.clock.sleep_for(env_.scheduler, Duration(below(static_cast<uint64_t>(longest) + 1)));
}

// A long outage would otherwise multiply the number of commands.
WorldTime TestTemplate::paced(WorldTime pause) const {
  constexpr WorldTime kSlowerInOvertime = 5;
  return launcher_.control().is_in_overtime() ? kSlowerInOvertime * pause : pause;
}

// Returns whether the command has ended by itself.
bool TestTemplate::execute(const Placed& placed) {
  const auto& [test, name, path] = *placed.command;
  const std::string title = test.empty() ? name : test + "/" + name;
  launcher_.wait_until(env_, [&] { return launcher_.errands.is_served(placed.machine); });
  env_.trace.line(env::Level::kInfo, "test", title + " starts");
  launcher_.assertions.add({.message = title + " completes", .kind = "sometimes", .times_false = 1});
  ++incomplete_;
  const auto running = running_.insert(running_.end(), &placed);
  const std::optional<Exit> exit = launcher_.errands.run(env_, placed.machine, {name, {path}});
  running_.erase(running);
  if (!exit) return false;  // a fault has ended its machine
  if (exit->code != 0) {
    launcher_.control().report(
        Verdict::violated(title, "the command " + exit->text, launcher_.last_lines(placed.machine)));
    return true;
  }
  env_.trace.line(env::Level::kInfo, "test", title + " has completed");
  launcher_.assertions.add({.message = title + " completes", .kind = "sometimes", .times_true = 1});
  --incomplete_;
  return true;
}

std::optional<Verdict> TestTemplate::execute_in_time(std::string_view prefix) {
  if (!has(prefix)) return {};
  const Placed& placed = any(prefix);
  const WorldTime limit = launcher_.time_limit("setup_timeout");
  bool has_ended = false;
  const auto work = [&] { has_ended = execute(placed); };
  launcher_.work_until(env_, work, {}, limit);
  if (has_ended) return {};
  return Verdict::violated(
      "liveness",
      fmt::format("{} has not ended within {}, although no fault struck", placed.command->name, format_seconds(limit)),
      launcher_.last_lines(placed.machine) + "the option setup_timeout gives it more time\n");
}

std::optional<Verdict> TestTemplate::run_first() { return execute_in_time("first_"); }

// A start costs much real time, so the starts are spread over the whole duration.
void TestTemplate::start_drivers(fiber::Scope& scope) {
  constexpr uint32_t kMaxAtOnce = 4;
  const WorldTime share = launcher_.time_option("duration") / launcher_.builder().option("test_commands");
  const size_t serial = has("serial_driver_") ? commands_.at("serial_driver_").size() : 0;
  const size_t parallel = has("parallel_driver_") ? commands_.at("parallel_driver_").size() : 0;
  for (WorldTime next = launcher_.now(); !are_faults_over();) {
    const bool is_serial = below(serial + parallel) < serial;
    const uint64_t count = is_serial ? 1 : 1 + below(kMaxAtOnce);
    const auto has_room = [&] { return is_serial ? running_drivers_ == 0 : running_drivers_ + count <= kMaxAtOnce; };
    launcher_.wait_until(env_, [&] { return are_faults_over() || (launcher_.now() >= next && has_room()); });
    if (are_faults_over()) return;
    next += static_cast<WorldTime>(count) * paced(share);
    if (is_serial) execute(any("serial_driver_"));
    for (uint64_t i = 0; i < count && !is_serial; ++i) {
      ++running_drivers_;
      scope.spawn("driver", [this] {
        pause_up_to(30 * kMillisecond);
        execute(any("parallel_driver_"));
        --running_drivers_;
      });
    }
  }
}

// The caller's scope cancels this wait when all commands have ended.
void TestTemplate::wait_for_drivers() {
  const WorldTime limit = launcher_.time_limit("setup_timeout");
  launcher_.wait_for(env_, limit);
  if (running_.empty()) return;
  hang_ = Verdict::violated(
      "liveness",
      fmt::format("{} has not ended within {} after the faults{}", running_.front()->command->name,
                  format_seconds(limit), has("finally_") ? ", so no finally_ has run" : ""),
      launcher_.last_lines_and_threads(running_.front()->machine) + "the option setup_timeout gives it more time\n");
}

void TestTemplate::drive() {
  const bool has_many = has("parallel_driver_") || has("serial_driver_");
  const auto work = [&](fiber::Scope& scope) {
    scope.spawn_daemon("end of the drivers", [&] {
      launcher_.wait_until(env_, [&] { return are_faults_over(); });
      if (!ends_eventually_) wait_for_drivers();
      scope.cancel();
    });
    if (has("anytime_"))
      scope.spawn("anytime", [&] {
        while (pause_up_to(paced(launcher_.time_option("duration") / 4)), !are_faults_over()) execute(any("anytime_"));
      });
    if (has("singleton_driver_") && (!has_many || below(2) == 0))
      execute(any("singleton_driver_"));
    else if (has_many)
      start_drivers(scope);
  };
  if (!commands_.empty()) (void)fiber::with_scope(env_.scheduler, work);
  launcher_.wait_until(env_, [&] { return are_faults_over(); });
}

std::optional<Verdict> TestTemplate::run_last() {
  if (ends_eventually_ || incomplete_ > 0) return execute_in_time("eventually_");
  return execute_in_time("finally_");
}

}  // namespace mneme::sim::guest
