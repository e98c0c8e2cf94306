#include "cmd/sim/guests/gdb_replay.h"

#include <fmt/format.h>
#include <sys/mman.h>
#include <unistd.h>

#include <csignal>

#include "cmd/common/exit_code.h"
#include "cmd/common/messages.h"
#include "cmd/common/plain_text.h"
#include "cmd/common/safe_line.h"
#include "cmd/common/word_match.h"
#include "cmd/sim/guests/gdb_child.h"
#include "cmd/sim/guests/process_choice.h"
#include "cmd/sim/seed_process.h"
#include "cmd/sim/watch/watchdog.h"
#include "core/base/check.h"
#include "core/base/printable.h"
#include "core/base/text.h"

namespace mneme::cmd {

namespace {

constexpr sim::WorldTime kNoTime = INT64_MAX;

// Shared memory through which the processes of both runs report to their parent.
struct SharedChoice {
  uint32_t process = 0;  // 0 if no process fits.
  uint32_t programs = 0;
  uint32_t machine = 0;
  char text[2048] = "";       // Describes the choice, or says why there is none.
  bool is_connected = false;  // gdb has started
  bool has_quit = false;      // the user has ended the second run
};

// A copy of stdout that the process of a run can still write to, although its own stdout is redirected.
class Terminal {
 public:
  ~Terminal() { ::close(fd_); }
  void say(std::string_view line) const { (void)!::write(fd_, fmt::format("{}\n", line).data(), line.size() + 1); }

 private:
  const int fd_ = ::dup(STDOUT_FILENO);
};

// `moment` is the virtual time of GdbWish::moment.
void choose_process(std::span<const sim::GuestProcess> all, const sim::RunResult& result, const GdbWish& wish,
                    sim::WorldTime moment, SharedChoice& choice) {
  const auto is_possible = [&](const sim::GuestProcess& one) { return !wish.moment || one.is_alive_at(moment); };
  const auto is_wanted = [&](const sim::GuestProcess& one) { return is_possible(one) && fits_name(one, wish.process); };
  const sim::WorldTime end = time_of_failure(result);
  const sim::GuestProcess* chosen = sim::prime_suspect(
      all, end, [&](const auto& one) { return is_wanted(one) && names(result.summary, one.machine_name); });
  if (!chosen) chosen = sim::prime_suspect(all, end, is_wanted);
  std::string text;
  if (chosen) {
    choice = {chosen->number, chosen->programs, chosen->machine};
    text = fmt::format("gdb follows {}{}\n", describe_process(*chosen),
                       chosen->failure.empty() ? "" : ", which ends with " + chosen->failure);
    const std::string others = list_processes(all, [&](const auto& one) { return &one != chosen && is_possible(one); });
    if (wish.process.empty() && !others.empty()) text += "--process chooses another one:\n" + others;
  } else if (const std::string others = list_processes(all, is_possible); !others.empty()) {
    text = fmt::format("--process {}: there is no such process{}; name a machine, a program, or one of these:\n{}",
                       printable(wish.process), wish.moment ? " at that moment" : "", others);
  } else {
    text = wish.moment ? "no process runs at that moment; leave out --at\n" : "this run has no process\n";
  }
  text.copy(choice.text, sizeof choice.text - 1);
}

SeedOutcome run_to_choose(const sim::Recipe& recipe, bool white_box, const GdbWish& wish, SharedChoice& choice) {
  sim::SystemKind choosing = *recipe.system;
  choosing.run = [&](const sim::Recipe&, sim::RunHooks hooks) {
    std::vector<sim::GuestProcess> all;
    sim::World* world = nullptr;
    sim::WorldTime moment = kNoTime;
    hooks.begins = [&, others = hooks.begins](sim::World& its_world, const sim::Inspector& inspector) {
      others(its_world, inspector);
      world = &its_world;
      inspector.guests()->watch({&all});
    };
    hooks.after_event = [&](uint64_t event, uint64_t) {
      if (world && wish.moment && moment == kNoTime && has_come(*wish.moment, *world, event)) moment = world->now();
    };
    Result<sim::RunResult> result = recipe.system->run(recipe, hooks);
    if (result) choose_process(all, *result, wish, moment, choice);
    return result;
  };
  sim::Recipe copy = recipe;
  copy.system = &choosing;
  return run_in_child(copy, {.white_box = white_box});
}

// `first` is the result of the first run.
SeedOutcome run_under_gdb(const sim::Recipe& recipe, bool white_box, const GdbWish& wish, const sim::RunResult& first,
                          const GdbChild& gdb, SharedChoice& choice) {
  const Terminal terminal;
  std::vector<sim::GuestProcess> all;
  sim::World* world = nullptr;
  sim::GuestInspector* guests = nullptr;
  std::optional<WatchdogPause> pause;
  std::optional<Moment> moment = wish.moment;
  sim::WorldTime failure = first.verdict == sim::RunVerdict::kFailed ? time_of_failure(first) : kNoTime;
  const auto quit = [&] {
    choice.has_quit = true;
    _exit(kOk);
  };
  const auto connect = [&](const std::string& before, const std::string& after) {
    std::signal(SIGINT, SIG_IGN);  // from now on, Ctrl-C is for gdb
    const int connection = gdb.connect(before, after);
    if (connection < 0) quit();
    choice.is_connected = true;
    return connection;
  };
  const auto show_output = [&](uint32_t machine, std::string_view line) {
    if (choice.is_connected && machine == choice.machine && all[choice.process - 1].ended == sim::GuestProcess::kAlive)
      terminal.say(printable(line));
  };
  sim::RunHooks hooks{.white_box = white_box};
  hooks.begins = [&](sim::World& its_world, const sim::Inspector& inspector) {
    std::signal(SIGINT, SIG_DFL);
    pause.emplace();
    world = &its_world;
    guests = inspector.guests();
    guests->watch({.processes = &all, .on_output = show_output});
    guests->debug({choice.process, choice.programs, !wish.moment && !wish.at_failure, gdb.folder(), connect,
                   [&](std::string_view notice) { terminal.say(fmt::format("mneme: {}", notice)); }, quit});
  };
  hooks.after_event = [&](uint64_t event, uint64_t) {
    if (!guests) return;
    guests->poll_gdb();
    // Stopping can fail, because the process may not have executed its program yet.
    if (moment && has_come(*moment, *world, event) &&
        guests->stop_in_gdb(fmt::format("{}, before event {}", exact_time(world->now()), event)))
      moment.reset();
    if (world->now() >= failure) {
      failure = kNoTime;
      guests->stop_in_gdb(
          fmt::format("the run fails here: {}: {}", safe_line(first.property), safe_line(first.summary)));
    }
  };
  return run_in_child(recipe, hooks);
}

}  // namespace

int replay_in_gdb(const sim::Recipe& recipe, bool white_box, const GdbWish& wish,
                  const std::function<int(const sim::RunResult&)>& print_result) {
  void* shared = ::mmap(nullptr, sizeof(SharedChoice), PROT_READ | PROT_WRITE, MAP_SHARED | MAP_ANONYMOUS, -1, 0);
  CHECK(shared != MAP_FAILED);
  SharedChoice& choice = *new (shared) SharedChoice;  // Stays mapped until the process exits.
  const SeedOutcome first = run_to_choose(recipe, white_box, wish, choice);
  if (first.refused()) return complain(kUsage, safe_line(first.result.summary));
  if (first.crashed) return print_result(first.result);
  if (wish.at_failure && first.result.verdict == sim::RunVerdict::kPassed)
    return complain(kUsage, "--at: this run passes; name a time instead");
  if (choice.process == 0) {
    const std::string_view text = choice.text;
    complain(kUsage, text.substr(0, text.find('\n')));
    print_plain(stderr, "{}", text.substr(text.find('\n') + 1));
    return kUsage;
  }

  const Result<std::unique_ptr<GdbChild>> gdb = GdbChild::start();
  if (!gdb) return complain(gdb.error().code == ErrorCode::kIo ? kIo : kUnavailable, gdb.error().message);
  print_plain(stdout, "{}", choice.text);
  std::signal(SIGINT, SIG_IGN);
  const SeedOutcome second = run_under_gdb(recipe, white_box, wish, first.result, **gdb, choice);
  if (!(*gdb)->wait()) return kInterrupted;
  if (choice.has_quit) return kOk;
  if (second.refused()) return complain(kUsage, safe_line(second.result.summary));
  if (!choice.is_connected && !second.crashed) warn("the process has ended before gdb could stop it; leave out --at");
  const int exit = print_result(second.result);
  if (second.result.trace_hash == first.result.trace_hash) return exit;
  return complain(kDiverged, fmt::format("without gdb, this run had trace hash {:016x}; `--verify` shows whether it "
                                         "repeats at all",
                                         first.result.trace_hash));
}

}  // namespace mneme::cmd
