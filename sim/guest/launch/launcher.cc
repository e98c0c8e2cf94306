#include "sim/guest/launch/launcher.h"

#include <fmt/format.h>

#include "core/base/text.h"
#include "sim/guest/antithesis/interface.h"
#include "sim/guest/antithesis/messages.h"
#include "sim/guest/launch/sanitizer_reports.h"
#include "sim/guest/leniency.h"
#include "sim/guest/machine/console.h"
#include "sim/world/datagrams.h"
#include "sim/world/network.h"

namespace mneme::sim::guest {

namespace {

constexpr Duration kPollInterval = 20ms;
constexpr Duration kRetryPause = 500ms;

// The beginning of a command, which may be a whole script.
std::string abridged(std::string_view line) {
  constexpr size_t kMaxBytes = 80;
  const std::string_view first = line.substr(0, std::min(line.find('\n'), kMaxBytes));
  return fmt::format("`{}{}`", first, first == line ? "" : "...");
}

// The SDKs write to the last of these files if they cannot load their library, as in a static program.
void add_usual_variables(std::vector<std::string>& environment) {
  const std::pair<std::string, const char*> usual[] = {
      {"LSAN_OPTIONS=", "detect_leaks=0"},  // the search for leaks needs ptrace
      {"MNEME_ACKNOWLEDGED=", kAcknowledgedFile},
      {"ANTITHESIS_OUTPUT_DIR=", kSdkOutputFolder},
      {"ANTITHESIS_STOP_FAULTS=", kOwnSdkLibrary},
      {"ANTITHESIS_SDK_LOCAL_OUTPUT=", kSdkOutputFile}};
  for (const auto& variable : usual)
    if (std::ranges::none_of(environment, [&](const std::string& given) { return given.starts_with(variable.first); }))
      environment.push_back(variable.first + variable.second);
}

}  // namespace

Launcher::Launcher(const Scenario& scenario, Builder& builder, std::optional<Error>& trouble)
    : assertions(dynamic_cast<RunControl&>(builder).assertions()),
      stalls(builder, dynamic_cast<RunControl&>(builder)),
      scenario_(scenario),
      builder_(builder),
      control_(dynamic_cast<RunControl&>(builder)),
      trouble_(trouble) {
  control_.plan_faults_for_guests(scenario.targets);
}

WorldTime Launcher::time_limit(std::string_view option) const {
  World& world = builder_.own_machine().world();
  WorldTime longest_sync = 0;
  for (uint32_t n = 1; n <= world.machine_count(); ++n)
    longest_sync = std::max(longest_sync, 2 * world.machine(n).disk().options().sync_ns);
  return time_option(option) + builder_.option("extra_syncs") * longest_sync + backoff();
}

WorldTime Launcher::backoff() const {
  constexpr WorldTime kLongestPauseOfTcp = 120'000 * kMillisecond;
  return std::min(control_.long_outage(), kLongestPauseOfTcp);
}

Result<void> Launcher::write_files(Env& env, const Program& program) {
  for (const auto& [name, text] : program.files)
    if (!builder_.own_machine().disk().contains(name)) TRY(env::replace_file(env.disk, "", name, as_bytes(text)));
  return {};
}

void Launcher::begin_run() {
  World& world = builder_.own_machine().world();
  tracer_.emplace();
  auto ppm = [this](std::string_view name) { return static_cast<uint32_t>(builder_.option(name)); };
  world.network().datagrams().set_faults({ppm("udp_loss"), ppm("udp_duplication"), ppm("udp_reordering")});
  world.network().layout = scenario_.layout;
  for (const std::string& remark : scenario_.remarks) world.trace().remark(remark);
  if (!scenario_.servers.empty()) leniency::note(builder_.own_machine(), leniency::kComputing);
  if (builder_.option("failed_syncs") > 0) leniency::note(builder_.own_machine(), leniency::kDirectorySyncs);
  if (builder_.option("full_disks") > 0) leniency::note(builder_.own_machine(), leniency::kOverwriting);
  shared_volumes_.emplace(world,
                          static_cast<uint32_t>(std::ranges::count(scenario_.servers, false, &Server::is_spared)));
  control_.spread_power_losses(std::bind_front(&SharedVolumes::lose_power, &*shared_volumes_));
}

void Launcher::add_hooks(Hooks& hooks) {
  inspection.add_hooks(builder_.own_machine(), hooks);
  hooks.on_kernel = [this, machine = builder_.own_machine().actor(),
                     former = std::move(hooks.on_kernel)](Kernel* kernel) {
    kernels_.erase(machine);
    if (kernel) kernels_[machine] = kernel;
    if (former) former(kernel);
  };
  // The hooks end with their command, and the destructor then reports a finding whose text was cut off.
  const auto sanitizers = std::make_shared<SanitizerReports>(std::bind_front(&RunControl::report, &control_));
  hooks.on_call = [this, sanitizers](const Call& call) {
    ++calls_;
    sanitizers->observe(call);
  };
  hooks.on_output = [this, former = std::move(hooks.on_output)](std::string_view line) {
    keep_line(line);
    if (former) former(line);
  };
  hooks.on_sdk_message = [this](std::string_view json) { take_sdk_message(json); };
  hooks.stop_faults = [this](Duration time) { control_.stop_faults_for(time.count()); };
  if (!hooks.on_crash)
    hooks.on_crash = [this](const std::string& program, int signal) {
      if (!is_fault_recent()) control_.report(crash_of(program, signal));
    };
}

void Launcher::take_sdk_message(std::string_view json) {
  Machine& machine = builder_.own_machine();
  const Result<SdkMessage> message = parse_sdk_message(json);
  if (!message)
    return give_up({ErrorCode::kInvalid, fmt::format("{} has sent {:?} for Antithesis, which {}", machine.name(),
                                                     json.substr(0, 80), message.error().message)});
  machine.world().trace().detail(machine.actor(), "sdk", "{:?}", json.substr(0, 500));
  if (message->kind == SdkMessage::Kind::kSetupComplete && !setup_completed_at_) setup_completed_at_ = now();
  if (message->kind != SdkMessage::Kind::kAssertion) return;
  if (!assertions.add(message->assertion))
    give_up(
        {ErrorCode::kInvalid, fmt::format("the programs have more than {} different assertions", Assertions::kMax)});
  if (!message->is_violation()) return;
  control_.report(Verdict::violated(
      message->assertion.message,
      fmt::format("this {} on {}{}{}",
                  message->assertion.kind == "always" ? "always is false" : "unreachable is reached", machine.name(),
                  message->place.empty() ? "" : ", at ", message->place),
      (message->details.empty() ? "" : "details: " + message->details + "\n") + last_lines(machine.actor())));
}

bool Launcher::is_fault_recent() const {
  const std::optional<WorldTime> over = control_.faults_over_at();
  return over && now() <= *over + time_option("recovery");
}

Verdict Launcher::crash_of(const std::string& program, int signal) const {
  const Machine& machine = builder_.own_machine();
  return Verdict::violated("process crashed",
                           fmt::format("{}: {} has died of {}", machine.name(), program, name_of_signal(signal)),
                           last_lines(machine.actor()));
}

std::string Launcher::how_to_set(std::string_view key, std::string_view value) const {
  return scenario_.is_compose_file ? fmt::format("write {}: {} under x-mneme", key, value)
                                   : fmt::format("write {} = {} under [properties]", key, value);
}

Exit Launcher::run(Env& env, Command command, const std::function<void(std::string_view)>& on_line,
                   const std::function<void()>& wait_for_stop) {
  if (!tracer_) begin_run();
  if (!trouble_) {
    add_hooks(command.hooks);
    command.shared_volumes = &*shared_volumes_;
    command.stalls = &stalls;
    command.processors = static_cast<uint32_t>(builder_.option("processors"));
    command.acknowledged = &acknowledged_[builder_.own_machine().actor()];
    if (!command.container) command.aliases = scenario_.aliases;
    add_usual_variables(command.environment);
    lines_[builder_.own_machine().actor()].forget_errors();
    const WorldTime begun = now();
    const Result<Exit> exit = run_guest(env, builder_.own_machine(), *tracer_, command, on_line, wait_for_stop);
    std::optional<Error> trouble = exit ? failure_to_start(command, *exit, now() - begun) : exit.error();
    if (!trouble) return *exit;
    give_up(std::move(*trouble));
  }
  for (;;) env.clock.sleep_for(env.scheduler, 1h);
}

// Shells and the dynamic loader end with 126 or 127 if they cannot start a program, but any program may do so, too.
// The scenario is to blame only if their message comes at once, on a machine whose files no fault has touched.
std::optional<Error> Launcher::failure_to_start(const Command& command, const Exit& exit, WorldTime lifetime) const {
  constexpr WorldTime kLongestStart = 2000 * kMillisecond;
  constexpr std::string_view kMessages[] = {
      ": not found",         ": command not found",  ": No such file",   ": Permission denied",
      ": Exec format error", ": Is a directory",     ": cannot execute", ": error while loading shared libraries",
      "Error relocating ",   ": symbol lookup error"};
  const Machine& machine = builder_.own_machine();
  if (command.workplace || (exit.code != 126 && exit.code != 127) || machine.boots() > 1 || lifetime > kLongestStart)
    return {};
  const std::string line = exit.text.substr(std::min(exit.text.find(':'), exit.text.size() - 1) + 1);
  if (std::ranges::none_of(kMessages, [&](std::string_view message) { return line.contains(message); })) return {};
  return Error{ErrorCode::kUnsupported,
               fmt::format("{} cannot start its program:{}; {}", machine.name(), line,
                           command.container ? "check its image" : "install it, or list its folder in `mounts`")};
}

std::optional<Verdict> Launcher::insist(Env& env, const Program& program, const std::string& property,
                                        WorldTime limit) {
  return attempt(env, program, property, limit, /*repeats=*/true);
}

std::optional<Verdict> Launcher::run_once(Env& env, const Program& program, const std::string& property,
                                          WorldTime limit) {
  return attempt(env, program, property, limit, /*repeats=*/false);
}

std::optional<Verdict> Launcher::attempt(Env& env, const Program& program, const std::string& property, WorldTime limit,
                                         bool repeats) {
  CHECK(write_files(env, program).has_value());  // no fault strikes the caller's disk
  const uint32_t machine = builder_.own_machine().actor();
  lines_.erase(machine);
  Exit exit{.code = -1, .text = "has not ended within " + format_seconds(limit)};
  const auto repeat = [&] {
    while ((exit = run(env, program.command)).code != 0 && repeats) env.clock.sleep_for(env.scheduler, kRetryPause);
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

void Launcher::keep_line(std::string_view line) { lines_[builder_.own_machine().actor()].add(now(), line); }

std::string Launcher::last_lines(uint32_t machine, size_t max_lines) const {
  const std::string& name = builder_.own_machine().world().machine(machine).name();
  return lines_.contains(machine) ? lines_.at(machine).text(name, max_lines) : LastLines().text(name);
}

std::string Launcher::last_lines_and_threads(uint32_t machine) const {
  constexpr int kMaxLines = 12;
  const std::string threads = inspection.threads_of(machine);
  size_t end = 0;
  for (int line = 0; line < kMaxLines && end < threads.size(); ++line) end = threads.find('\n', end) + 1;
  return last_lines(machine) + threads.substr(0, end) + (end < threads.size() ? "and more threads\n" : "");
}

void Launcher::give_up(Error trouble) {
  if (trouble_) return;
  builder_.violated("no verdict", trouble.message);  // the run then waits for nothing
  trouble_ = std::move(trouble);
}

}  // namespace mneme::sim::guest
