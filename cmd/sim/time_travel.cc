#include "cmd/sim/time_travel.h"

#include <fmt/format.h>
#include <signal.h>
#include <sys/mman.h>
#include <sys/prctl.h>
#include <sys/wait.h>
#include <unistd.h>

#include <algorithm>
#include <bit>
#include <cstdio>
#include <cstring>
#include <new>
#include <thread>

#include "cmd/common/exit_code.h"
#include "cmd/common/messages.h"
#include "cmd/common/plain_text.h"
#include "cmd/common/process.h"
#include "cmd/common/safe_line.h"
#include "cmd/common/text_layout.h"
#include "cmd/input/values.h"
#include "cmd/sim/disks/export.h"
#include "cmd/sim/guests/process_choice.h"
#include "cmd/sim/watch/crash_report.h"
#include "cmd/sim/watch/watchdog.h"
#include "core/base/check.h"
#include "core/base/printable.h"
#include "core/base/text.h"

namespace mneme::cmd {

namespace {

constexpr uint64_t kNearest = 1024;    // events between the last snapshot and the moment where the run stops
constexpr size_t kMostSnapshots = 20;  // alive at a time
constexpr size_t kKeptLines = 1000;    // of the trace
constexpr size_t kShownLines = 10;     // of the trace, at each stop
constexpr int kMostCrashes = 3;        // without a command in between
constexpr uint64_t kMaxCoreBytes = uint64_t{4} << 30;               // kept in memory, for a process that has failed
constexpr sim::WorldTime kTimeToAnswer = 1000 * sim::kMillisecond;  // a signal
constexpr Moment kEnd{.value = UINT64_MAX};

// Unlike fmt::print(), print_plain() does not throw if the output cannot be written. An exception would unwind the run.
void say(const std::string& text) { print_plain(stdout, "{}", text); }

// Reads a line from stdin byte by byte, so that the rest of the input stays there for other processes. False: the input
// has ended.
bool read_line(std::string& line) {
  line.clear();
  for (char c = 0;;) {
    const ssize_t got = ::read(STDIN_FILENO, &c, 1);
    if (got < 0 && errno == EINTR) continue;
    if (got <= 0) return !line.empty();
    if (c == '\n') return true;
    line += c;
  }
}

// Splits off the first word.
std::pair<std::string_view, std::string_view> split_word(std::string_view text) {
  const size_t end = std::min(text.find(' '), text.size());
  return {text.substr(0, end), without_blanks(text.substr(end))};
}

// Parses a whole number greater than 0. "" is `missing`; 0: not a number.
uint64_t parse_count(std::string_view text, uint64_t missing) {
  return text.empty() ? missing : whole_number<uint64_t>(text).value_or(0);
}

// Forks. The child is killed when this process dies. Returns 0 in the child.
pid_t fork_child() {
  const pid_t parent = ::getpid();
  std::fflush(stdout);
  const pid_t child = ::fork();
  CHECK(child >= 0);
  if (child != 0) return child;
  ::prctl(PR_SET_PDEATHSIG, SIGKILL);
  if (::getppid() != parent) _exit(1);  // died before prctl()
  return 0;
}

}  // namespace

Result<Moment> parse_moment(std::string_view text, std::span<const Probe> probes) {
  if (text == "end") return kEnd;
  if (const uint64_t event = parse_count(text, 0); event != 0) return Moment{.value = event};
  if (!text.empty() && is_digit(text.front())) {
    const int64_t time = TRY(parse_duration(text));
    return Moment{Moment::Kind::kTime, static_cast<uint64_t>(time)};
  }
  const size_t colon = std::min(text.rfind(':'), text.size());
  const uint64_t nth = parse_count(text.substr(std::min(colon + 1, text.size())), 1);
  const std::string_view name = text.substr(0, colon);
  std::vector<std::string_view> names = {"end"};
  for (Probe probe : probes) {
    if (name_of(probe) == name && nth != 0) return Moment{Moment::Kind::kProbe, nth, probe};
    names.push_back(name_of(probe));
  }
  return fail(ErrorCode::kInvalid,
              fmt::format("'{}' is no moment{}; write a time such as 28.5s, an event's number, a probe, or end", text,
                          suggestion(name, names)));
}

bool has_come(const Moment& moment, sim::World& world, uint64_t event) {
  switch (moment.kind) {
    case Moment::Kind::kEvent: return event >= moment.value;
    case Moment::Kind::kTime: return world.now() >= static_cast<sim::WorldTime>(moment.value);
    case Moment::Kind::kProbe: return world.trace().times_reached(moment.probe) >= moment.value;
  }
  return false;
}

// What the processes tell each other.
struct TimeTravel::Session {
  enum class Ending : uint8_t { kCrashed, kGoesBack, kQuits };

  Moment goal;                       // where the run stops next
  uint64_t event = 0;                // that began last
  uint64_t lines = 0;                // of the trace, before the last stop
  Ending ending = Ending::kCrashed;  // why the last process ended
  bool again = false;                // the run was at `goal` already, and goes there again to leave snapshots before it
  bool from_beginning = false;       // there are too many snapshots, so the run begins anew
  int crashes = 0;                   // since the last command
  int exit = kOk;                    // of kQuits
  char last_command[256] = "";       // an empty line repeats it
};

struct TimeTravel::Command {
  std::string_view name;
  std::string_view letter;
  std::string_view arguments;
  std::string_view what;
  bool (TimeTravel::*run)(std::string_view arguments);
};

const TimeTravel::Command TimeTravel::kCommands[] = {
    {"help", "h", "", "lists the commands; an empty line repeats the last one", &TimeTravel::help},
    {"step", "s", "[N]", "runs the next event, or N events", &TimeTravel::step},
    {"back", "b", "[N]", "goes back by an event, or by N events", &TimeTravel::back},
    {"go", "g", "MOMENT", "goes to 28.5s, event 81234, the third election_won:3, or the end", &TimeTravel::go},
    {"log", "l", "[N]", "the last 10 lines of the trace before this moment, or the last N", &TimeTravel::log},
    {"log", "l", "NAME [N]", "the last 10 entries of each of the machine's logs, or the last N", &TimeTravel::log},
    {"probes", "p", "", "the probes that the run has reached, and how often", &TimeTravel::probes},
    {"nodes", "n", "", "all machines: whether they run, their clocks and roles", &TimeTravel::nodes},
    {"node", "n", "NAME", "one machine, such as n3: open files and connections, and its own state", &TimeTravel::nodes},
    {"table", "t", "NAME [KEY]", "the machine's copy of the data: its first keys, or this key", &TimeTravel::table},
    {"flight", "f", "[NAME]", "data in flight between machines, or to and from one machine", &TimeTravel::flight},
    {"disk", "d", "NAME", "the machine's files, and how many of their bytes are not synced", &TimeTravel::disk},
    {"export", "e", "FOLDER", "writes all disks, and core files of stock programs, into this new folder",
     &TimeTravel::export_disks},
    {"signal", "k", "SIG [WHO]", "sends QUIT, for one, to a stock program, and shows its output; changes the run",
     &TimeTravel::send_signal},
    {"quit", "q", "", "ends the session, as the end of input does", &TimeTravel::leave},
};

TimeTravel::TimeTravel(const sim::Recipe& recipe, const sim::Options& options,
                       std::function<void(const sim::RunResult&)> print_result)
    : recipe_(recipe), print_result_(std::move(print_result)), run_{.servers = recipe.system->servers(options)} {
  void* shared =
      ::mmap(nullptr, sizeof(Session), PROT_READ | PROT_WRITE, MAP_SHARED | MAP_ANONYMOUS, -1, 0);  // until the exit
  CHECK(shared != MAP_FAILED);
  session_ = new (shared) Session;
}

void TimeTravel::add_line(std::string line) {
  lines_.push_back(std::move(line));
  if (lines_.size() > kKeptLines) lines_.pop_front();
  ++line_count_;
}

int TimeTravel::run(const Moment& first, sim::RunHooks hooks, bool gdb) {
  session_->goal = first;
  gdb_ = gdb;
  hooks.begins = [this](sim::World& world, const sim::Inspector& inspector) {
    run_.world = &world;
    run_.inspector = &inspector;
    const auto print_answer = [this](uint32_t machine, std::string_view line) {
      if (machine == heard_machine_) say(printable(line) + "\n");
    };
    if (inspector.guests()) inspector.guests()->watch({&processes_, kMaxCoreBytes, print_answer});
    if (!gdb_ || session_->goal.kind != Moment::Kind::kProbe) return;
    // The debugger shows the code that reaches the probe, so it does not wait for the next event.
    world.trace().after_probe = [this, others = std::move(world.trace().after_probe)](Probe probe, uint32_t actor) {
      others(probe, actor);
      if (gdb_ && reached(session_->goal)) start_debugger();
    };
  };
  hooks.after_event = [this, others = std::move(hooks.after_event)](uint64_t number, uint64_t hash) {
    others(number, hash);
    event_begins(number);
  };
  if (!leave_snapshot()) return session_->exit;

  const auto result = recipe_.system->run(recipe_, watched(hooks));
  if (!result) quit(complain(kUsage, safe_line(result.error().message)));
  if (session_->goal.value != kEnd.value) say("the run ends before this moment\n");
  if (signalled_at_ != 0) say("your signal has changed the run, which ends like this:\n");
  print_result_(*result);
  if (session_->ending == Session::Ending::kQuits) quit(kOk);  // under gdb
  go_back_to({.value = event_});
}

// Makes this process a snapshot. Returns true in each child that goes on from here. Returns false when the session
// ends, but only in the first process; the others end.
bool TimeTravel::leave_snapshot() {
  using Ending = Session::Ending;
  for (;;) {
    session_->ending = Ending::kCrashed;
    const SharedCrashNote note = make_crash_note();
    const pid_t child = fork_child();
    if (child == 0) {
      note_crashes_in(note);
      watch_for_stalls(*recipe_.system);
      snapshot_ = event_;
      ++snapshots_;
      return true;
    }
    const WatchdogPause pause;
    if (gdb_) ::signal(SIGINT, SIG_IGN);  // interrupts the run in gdb, and must not end gdb's parent
    int status = 0;
    while (::waitpid(child, &status, 0) < 0 && errno == EINTR) {
    }
    if (session_->ending == Ending::kCrashed) {
      say(fmt::format("the run crashed in event {}: {}\n", session_->event,
                      note->is_stall()      ? "it hangs"
                      : WIFSIGNALED(status) ? ::strsignal(WTERMSIG(status))
                                            : "its process ended"));
      // A snapshot waits on the stack of a fiber, which is too small for reading the debug information.
      sim::RunResult crash;
      std::jthread([&] { crash = for_display(describe_crash(*note, status, "")); }).join();
      say(fmt::format("  {}\n{}", crash.summary, indented(crash.details)));
      session_->goal = {.value = session_->event};
      session_->ending = Ending::kGoesBack;
      if (session_->event == 0 || ++session_->crashes > kMostCrashes) {
        session_->ending = Ending::kQuits;
        session_->exit = kViolated;
      }
    }
    const bool first = snapshots_ == 0;
    if (session_->ending == Ending::kQuits && first) return false;
    if (!first && (session_->ending == Ending::kQuits || session_->from_beginning || reached(session_->goal))) {
      std::fflush(stdout);
      _exit(0);
    }
    session_->from_beginning = false;
  }
}

void TimeTravel::event_begins(uint64_t number) {
  event_ = session_->event = number;
  const Moment& goal = session_->goal;
  if (reached(goal)) return stop();
  if (goal.kind != Moment::Kind::kEvent || gdb_ || snapshots_ == kMostSnapshots || recipe_.system->has_guests) return;
  const uint64_t left = goal.value - number;
  if (left >= kNearest && std::has_single_bit(left)) leave_snapshot();
}

void TimeTravel::stop() {
  const WatchdogPause pause;
  if (gdb_) {
    say(show_event(run_));
    return start_debugger();
  }
  if (!export_to.empty()) {
    say(show_event(run_));
    const Result<void> written = write_disks(export_to);
    quit(written ? +kOk : complain(kIo, written.error().message));
  }
  // Only the number of an event tells beforehand where to leave snapshots.
  if (event_ - snapshot_ > 2 * kNearest && !session_->again && !recipe_.system->has_guests) {
    session_->again = true;
    session_->from_beginning = snapshots_ == kMostSnapshots;
    go_back_to({.value = event_});
  }
  session_->again = false;
  const uint64_t added = line_count_ - std::min(line_count_, session_->lines);
  session_->lines = line_count_;
  if (std::exchange(heard_machine_, 0) == 0 && added > 0) log(std::to_string(std::min(added, kShownLines)));
  say(show_event(run_));
  if (signalled_at_ != 0) say("your signal has changed the run; 'back' returns to the true one\n");
  obey_commands();
}

void TimeTravel::go_back_to(const Moment& moment) {
  session_->goal = moment;
  if (signalled_at_ != 0) {
    say("back in the true run, without your signal\n");
    // Later events of the changed run are not those of the true one.
    if (moment.kind == Moment::Kind::kEvent) session_->goal.value = std::min(moment.value, signalled_at_);
  }
  session_->ending = Session::Ending::kGoesBack;
  std::fflush(stdout);
  _exit(0);
}

void TimeTravel::quit(int exit) {
  session_->exit = exit;
  session_->ending = Session::Ending::kQuits;
  std::fflush(stdout);
  _exit(0);
}

// Replaces this process by gdb, which debugs a child that goes on with the run. The kernel always allows a process to
// trace its own children.
void TimeTravel::start_debugger() {
  gdb_ = false;
  session_->goal = kEnd;
  const pid_t run = fork_child();
  if (run == 0) {
    while (!is_traced()) ::usleep(10'000);
    return;
  }
  session_->ending = Session::Ending::kQuits;
  ::execlp("gdb", "gdb", "-q", "-p", std::to_string(run).c_str(), nullptr);
  quit(complain(kUnavailable, errno == ENOENT ? "gdb is not installed; install the package gdb"
                                              : fmt::format("cannot start gdb: {}", std::strerror(errno))));
}

// --- Commands

void TimeTravel::obey_commands() {
  const bool terminal = ::isatty(STDIN_FILENO) != 0;
  for (std::string line;;) {
    if (terminal) say(signalled_at_ != 0 ? "changed> " : "> ");
    if (output_is_lost()) quit(complain(kIo, "cannot write to stdout"));
    if (std::ferror(stdout)) quit(kOk);  // the reader of the pipe has gone
    if (!read_line(line)) {
      if (terminal) say("\n");
      quit(kOk);
    }
    session_->crashes = 0;
    const std::string_view given = without_blanks(line);
    if (!given.empty())
      session_->last_command[given.copy(session_->last_command, sizeof session_->last_command - 1)] = 0;
    if (execute(session_->last_command)) return;
  }
}

bool TimeTravel::execute(std::string_view line) {
  const auto [word, arguments] = split_word(line);
  if (word.empty()) return false;
  std::vector<std::string_view> names;
  for (const Command& command : kCommands) {
    if (word == command.name || word == command.letter) return (this->*command.run)(arguments);
    names.push_back(command.name);
  }
  say(fmt::format("unknown command '{}'{}; 'help' lists all commands\n", word, suggestion(word, names)));
  return false;
}

bool TimeTravel::help(std::string_view) {
  for (const Command& command : kCommands)
    say(fmt::format("{}  {:<6} {:<10} {}\n", command.letter, command.name, command.arguments, command.what));
  return false;
}

bool TimeTravel::step(std::string_view text) {
  const uint64_t count = parse_count(text, 1);
  if (count != 0) return go_to({.value = event_ + count});
  say(fmt::format("'{}' is not a number of events\n", text));
  return false;
}

bool TimeTravel::back(std::string_view text) {
  const uint64_t count = parse_count(text, 1);
  if (count != 0) return go_to({.value = event_ - std::min(count, event_ - 1)});
  say(fmt::format("'{}' is not a number of events\n", text));
  return false;
}

bool TimeTravel::go(std::string_view text) {
  const auto moment = parse_moment(text, recipe_.system->probes);
  if (moment) return go_to(*moment);
  say(wrapped(moment.error().message, 2) + "\n");
  return false;
}

bool TimeTravel::go_to(const Moment& moment) {
  if (reached(moment)) go_back_to(moment);
  session_->goal = moment;
  return true;
}

bool TimeTravel::log_of_machine(std::string_view text) {
  const auto [name, number] = split_word(text);
  const sim::Machine* machine = find_machine(name);
  if (!machine) return false;
  const uint64_t count = parse_count(number, kShownLines);
  if (count == 0) {
    say(fmt::format("'{}' is not a number of entries\n", number));
    return false;
  }
  const std::string lines = machine->actor() <= run_.servers ? run_.inspector->log_of(machine->actor(), count) : "";
  say(lines.empty() ? fmt::format("{} has no log that can be shown\n", name) : lines);
  return false;
}

bool TimeTravel::log(std::string_view text) {
  if (!text.empty() && !is_digit(text.front())) return log_of_machine(text);
  const uint64_t count = std::min<uint64_t>(parse_count(text, kShownLines), lines_.size());
  for (auto line = lines_.end() - static_cast<ptrdiff_t>(count); line != lines_.end(); ++line) say(*line);
  return false;
}

bool TimeTravel::probes(std::string_view) {
  for (Probe probe : recipe_.system->probes)
    if (const uint64_t times = run_.world->trace().times_reached(probe); times > 0)
      say(fmt::format("{:>7}  {}\n", times, printable(name_of(probe))));
  return false;
}

sim::Machine* TimeTravel::find_machine(std::string_view name) {
  sim::Machine* machine = run_.world->find_machine(name);
  if (machine) return machine;
  std::string known;
  for (uint32_t n = 1; n <= run_.world->machine_count(); ++n)
    known += (known.empty() ? "" : ", ") + run_.world->machine(n).name();
  say(wrapped(fmt::format("there is no machine '{}'; this run has {}", name, known), 2) + "\n");
  return nullptr;
}

bool TimeTravel::nodes(std::string_view name) {
  if (name.empty())
    say(show_machines(run_));
  else if (sim::Machine* machine = find_machine(name))
    say(show_machine(run_, *machine));
  return false;
}

bool TimeTravel::table(std::string_view text) {
  const auto [name, key] = split_word(text);
  const sim::Machine* machine = find_machine(name);
  if (!machine) return false;
  std::string lines;
  if (machine->actor() <= run_.servers)
    lines = key.empty() ? run_.inspector->table_of(machine->actor()) : run_.inspector->value_of(machine->actor(), key);
  if (lines.empty()) lines = fmt::format("{} has no table that can be shown", name);
  say(lines.ends_with('\n') ? lines : lines + "\n");
  return false;
}

bool TimeTravel::flight(std::string_view name) {
  const sim::Machine* machine = name.empty() ? nullptr : find_machine(name);
  if (machine || name.empty()) say(show_flight(run_, machine));
  return false;
}

bool TimeTravel::disk(std::string_view name) {
  if (sim::Machine* machine = find_machine(name)) say(show_disk(*machine));
  return false;
}

Result<void> TimeTravel::write_disks(const std::string& folder) const {
  TRY(check_export_folder(folder));
  say(TRY(cmd::export_disks(*run_.world, folder)));
  say(TRY(export_processes(*run_.world, *run_.inspector, folder)));
  return {};
}

bool TimeTravel::export_disks(std::string_view folder) {
  if (const Result<void> written = write_disks(std::string(folder)); !written) say(written.error().message + "\n");
  return false;
}

bool TimeTravel::send_signal(std::string_view text) {
  const auto [name, who] = split_word(text);
  const sim::WorldTime now = run_.world->now();
  const auto is_alive = [](const sim::GuestProcess& one) { return one.ended == sim::GuestProcess::kAlive; };
  const sim::GuestProcess* process = sim::main_process(
      processes_, now, [&, who = who](const auto& one) { return is_alive(one) && fits_name(one, who); });
  const Result<int> signal = parse_signal(name);
  if (!signal) {
    say(signal.error().message + "\n");
  } else if (const std::string all = list_processes(processes_, is_alive); !process) {
    say(all.empty()
            ? "no stock program runs at this moment\n"
            : fmt::format("there is no process '{}'; name a machine, a program, or one of these:\n{}", who, all));
  } else {
    say(fmt::format("SIG{} goes to {}, and the run goes on for {}\n", ::sigabbrev_np(*signal),
                    describe_process(*process), format_seconds(kTimeToAnswer)));
    if (signalled_at_ == 0) signalled_at_ = event_;
    heard_machine_ = process->machine;
    // The run lasts a little longer, so that the prompt comes back before its end.
    run_.inspector->guests()->send_signal(process->number, *signal, now + kTimeToAnswer + sim::kMillisecond);
    session_->goal = {Moment::Kind::kTime, static_cast<uint64_t>(now + kTimeToAnswer)};
    return true;
  }
  return false;
}

bool TimeTravel::leave(std::string_view) { quit(kOk); }

}  // namespace mneme::cmd
