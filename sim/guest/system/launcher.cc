#include "sim/guest/system/launcher.h"

#include <fmt/format.h>

#include "core/base/text.h"
#include "sim/world/datagrams.h"
#include "sim/world/network.h"

namespace mneme::sim::guest {

namespace {

constexpr size_t kKeptLines = 12;  // of each machine
constexpr size_t kKeptLineBytes = 300;
constexpr Duration kPollInterval = 20ms;
constexpr Duration kRetryPause = 500ms;

// The beginning of a command, which may be a whole script.
std::string abridged(std::string_view line) {
  constexpr size_t kMostBytes = 80;
  const std::string_view first = line.substr(0, std::min(line.find('\n'), kMostBytes));
  return fmt::format("`{}{}`", first, first == line ? "" : "...");
}

}  // namespace

Launcher::Launcher(Builder& builder, std::optional<Error>& trouble)
    : builder_(builder), control_(dynamic_cast<RunControl&>(builder)), trouble_(trouble) {}

WorldTime Launcher::time_limit(std::string_view option) const {
  World& world = builder_.own_machine().world();
  WorldTime longest_sync = 0;
  for (uint32_t n = 1; n <= world.machine_count(); ++n)
    longest_sync = std::max(longest_sync, 2 * world.machine(n).disk().options().sync_ns);
  return time_option(option) + builder_.option("extra_syncs") * longest_sync;
}

Result<void> Launcher::write_files(Env& env, const Program& program) {
  for (const auto& [name, text] : program.files)
    if (!builder_.own_machine().disk().contains(name)) TRY(env::replace_file(env.disk, "", name, as_bytes(text)));
  return {};
}

Exit Launcher::run(Env& env, Command command, const std::function<void(std::string_view)>& on_line,
                   const std::function<void()>& wait_for_stop) {
  if (!tracer_) {
    tracer_.emplace();
    auto ppm = [this](std::string_view name) { return static_cast<uint32_t>(builder_.option(name)); };
    Datagrams& datagrams = builder_.own_machine().world().network().datagrams();
    datagrams.set_faults({ppm("udp_loss"), ppm("udp_duplication"), ppm("udp_reordering")});
  }
  if (!trouble_) {
    command.on_output = [this](std::string_view line) { keep_line(line); };
    auto exit = run_guest(env, builder_.own_machine(), *tracer_, command, on_line, wait_for_stop);
    if (exit) return *exit;
    give_up(std::move(exit).error());
  }
  for (;;) env.clock.sleep_for(env.scheduler, 1h);
}

std::optional<Verdict> Launcher::insist(Env& env, const Program& program, const std::string& property,
                                        WorldTime limit) {
  CHECK(write_files(env, program).has_value());  // no fault strikes the caller's disk
  const uint32_t machine = builder_.own_machine().actor();
  lines_.erase(machine);
  Exit exit{.code = -1, .text = "has not ended within " + format_seconds(limit)};
  const auto repeat = [&] {
    while ((exit = run(env, program.command)).code != 0) env.clock.sleep_for(env.scheduler, kRetryPause);
  };
  work_until(env, repeat, {}, limit);
  if (exit.code == 0) return {};
  return Verdict::violated(property, abridged(program.command.line) + " " + exit.text, last_lines(machine));
}

bool Launcher::wait_until(Env& env, const std::function<bool()>& is_done, WorldTime limit) {
  for (const WorldTime begun = now(); !is_done || !is_done(); env.clock.sleep_for(env.scheduler, kPollInterval)) {
    if (now() - begun >= limit) return false;
    if (limit != kNoLimit) control_.extend_healing();
  }
  return true;
}

void Launcher::wait_for(Env& env, WorldTime time) { wait_until(env, {}, time); }

void Launcher::work_until(Env& env, const std::function<void()>& work, const std::function<bool()>& is_over,
                          WorldTime limit) {
  (void)fiber::with_scope(env.scheduler, [&](fiber::Scope& scope) {
    scope.spawn_daemon("time limit", [&] {
      wait_until(env, is_over, limit);
      scope.cancel();
    });
    work();
  });
}

void Launcher::keep_line(std::string_view line) {
  if (line.empty()) return;
  std::deque<std::string>& lines = lines_[builder_.own_machine().actor()];
  if (lines.size() == kKeptLines) lines.pop_front();
  lines.push_back(fmt::format("{:>10}  {}\n", format_seconds(now()), line.substr(0, kKeptLineBytes)));
}

std::string Launcher::last_lines(uint32_t machine) const {
  const std::string& name = builder_.own_machine().world().machine(machine).name();
  const auto found = lines_.find(machine);
  if (found == lines_.end()) return name + " has printed nothing\n";
  std::string text = fmt::format("the last lines of {}:\n", name);
  for (const std::string& line : found->second) text += line;
  return text;
}

void Launcher::give_up(Error trouble) {
  if (trouble_) return;
  builder_.violated("no verdict", trouble.message);  // the run then waits for nothing
  trouble_ = std::move(trouble);
}

}  // namespace mneme::sim::guest
