#include "sim/guest/scenario.h"

#include <fmt/format.h>

#include "sim/guest/guest.h"
#include "sim/guest/printed_history.h"
#include "sim/guest/resp_clients.h"
#include "sim/world/network.h"

namespace mneme::sim::guest {

namespace {

constexpr OptionSpec kGuestOptions[] = {
    {"workload", "rate", "", 1, 100'000, 50, 50, "commands per second, of all RESP clients together"},
    {"workload", "keys", "", 1, 100'000, 3, 8, "keys that the RESP clients share"},
    {"properties", "settle", "ms", 0, 600'000, 0, 0, "time from the healing to the checks; part of heal_timeout"},
    {"faults", "power_losses", "", 0, 0, 0, 0, "not listed in the scenario"},  // only without Scenario::loses_power
};
constexpr Duration kRetryPause = 500ms;

class Guests final : public System {
 public:
  // `trouble` receives the reason why the run means nothing, if there is one.
  Guests(const Scenario& scenario, std::optional<Error>& trouble) : scenario_(scenario), trouble_(trouble) {}

  void build(Builder& b) override {
    builder_ = &b;
    if (scenario_.damages_disk) b.may_damage(1);
    resp_.emplace(scenario_, b);
    for (const ServerGroup& group : scenario_.servers) {
      servers_ += static_cast<uint32_t>(group.programs.size());
      b.servers(group.prefix, std::ssize(group.programs),
                [this, &group](Env& env, uint32_t n) { return serve(env, group, n); });
    }
    b.clients("c", scenario_.resp_clients + std::ssize(scenario_.client_programs),
              [this](Env& env, uint32_t n) { return work(env, n); });
    b.clients("admin", 1, [this](Env& env, uint32_t) { return set_up(env), check(env), Result<void>(); });
  }

  Verdict judge() override {
    const Result<check::History> history = scenario_.client_programs.empty() ? resp_->history() : printed_.history();
    if (!history) return note(history.error()), Verdict::holds();
    Verdict verdict = resp_->survival();
    if (verdict.verdict == RunVerdict::kPassed && scenario_.linearizable) verdict = linearizable(*history);
    auto count = [&](check::Outcome outcome) {
      return static_cast<uint64_t>(std::ranges::count(history->operations, outcome, &check::Operation::outcome));
    };
    if (verdict.verdict == RunVerdict::kPassed && has_clients() && count(check::Outcome::kOk) == 0)
      verdict = {.verdict = RunVerdict::kInconclusive,
                 .property = "clients",
                 .summary = "no operation of a client has succeeded; `replay -v` shows the output of all programs"};
    verdict.operations = history->operations.size();
    verdict.unknown = count(check::Outcome::kUnknown);
    verdict.history = std::make_shared<check::History>(*history);
    return verdict;
  }

 private:
  bool has_clients() const { return scenario_.resp_clients > 0 || !scenario_.client_programs.empty(); }
  WorldTime now() const { return builder_->world().now(); }
  void note(Error error) {
    if (!trouble_) trouble_ = std::move(error);
  }

  // After trouble, suspends until the run ends.
  Exit run(Env& env, const Command& command, const std::function<void(std::string_view)>& on_line = {}) {
    if (!tracer_) tracer_.emplace();
    if (!trouble_) {
      auto exit = run_guest(env, builder_->own_machine(), *tracer_, command, on_line);
      if (exit) return *exit;
      note(std::move(exit).error());
    }
    for (;;) env.clock.sleep_for(env.scheduler, 1h);
  }

  Result<void> write_files(Env& env, const Program& program) {
    for (const auto& [name, text] : program.files)
      if (!builder_->own_machine().disk().contains(name)) TRY(env::replace_file(env.disk, "", name, as_bytes(text)));
    return {};
  }

  Result<void> serve(Env& env, const ServerGroup& group, uint32_t n) {
    const Program& program = group.programs[n - 1];
    TRY(write_files(env, program));
    const Exit exit = run(env, program.command);
    // A server that ends with kIo is started again (sim/run/system.h).
    return fail(group.restarts ? ErrorCode::kIo : ErrorCode::kInvalid, "the program " + exit.text);
  }

  Result<void> work(Env& env, uint32_t n) {
    while (!is_set_up_ && now() < builder_->faults_end()) env.clock.sleep_for(env.scheduler, 50ms);
    if (scenario_.client_programs.empty()) return resp_->run(env, n), Result<void>();
    const Program& program = scenario_.client_programs[n - 1];
    TRY(write_files(env, program));
    return fiber::with_scope(env.scheduler, [&](fiber::Scope& scope) {
      scope.spawn_daemon("client program", [&]() -> Result<void> {
        const Exit exit = run(env, program.command, [&](std::string_view line) {
          if (auto added = printed_.add(n, line, now()); !added) note(added.error());
        });
        if (exit.code != 0) return fail(ErrorCode::kInvalid, "the program " + exit.text);
        return {};
      });
      while (now() < builder_->faults_end()) env.clock.sleep_for(env.scheduler, 100ms);
    });
  }

  // Repeats `attempt`, which returns why it has failed, until it succeeds. Reports a violation if that takes until
  // shortly before the end of the run.
  void insist(Env& env, std::string property, const std::function<std::optional<std::string>()>& attempt) {
    const WorldTime end = builder_->faults_end() + builder_->option("heal_timeout") * kMillisecond * 9 / 10;
    std::optional<std::string> why = "the first attempt has not ended";
    (void)fiber::with_scope(env.scheduler, [&](fiber::Scope& scope) {
      scope.spawn_daemon("time limit", [&] {
        while (now() < end) env.clock.sleep_for(env.scheduler, 50ms);
        scope.cancel();
      });
      while ((why = attempt())) env.clock.sleep_for(env.scheduler, kRetryPause);
    });
    if (why) builder_->violated(std::move(property), *why);
  }

  void insist(Env& env, std::string property, const Command& command) {
    insist(env, std::move(property), [&]() -> std::optional<std::string> {
      const Exit exit = run(env, command);
      return exit.code == 0 ? std::nullopt : std::optional(fmt::format("`{}` {}", command.line, exit.text));
    });
  }

  void set_up(Env& env) {
    constexpr WorldTime kMostWait = 5000 * kMillisecond;  // some programs never listen
    const Network& network = builder_->own_machine().world().network();
    for (uint32_t server = 1; server <= servers_; ++server)
      while (network.open_listeners(server) == 0 && now() < std::min(kMostWait, builder_->faults_end()))
        env.clock.sleep_for(env.scheduler, 10ms);
    for (const Command& command : scenario_.setup) insist(env, "setup", command);
    is_set_up_ = true;
  }

  void check(Env& env) {
    while (now() < builder_->faults_end() + builder_->option("settle") * kMillisecond)
      env.clock.sleep_for(env.scheduler, 100ms);
    if (scenario_.after_healing) insist(env, "after healing", *scenario_.after_healing);
    if (scenario_.resp_clients == 0) return;
    insist(env, "liveness", [&]() -> std::optional<std::string> {
      if (resp_->read_back(env)) return {};
      return "no node accepts a write and answers reads after everything was healed";
    });
  }

  const Scenario& scenario_;
  std::optional<Error>& trouble_;
  Builder* builder_ = nullptr;
  uint32_t servers_ = 0;
  std::optional<Tracer> tracer_;  // made with the first guest: build() is also called for a plan, outside of a run
  std::optional<RespClients> resp_;
  PrintedHistory printed_;
  bool is_set_up_ = false;
};

}  // namespace

Result<RunResult> result_after(const Error& trouble) {
  if (trouble.code != ErrorCode::kTimeout) return std::unexpected(trouble);
  return RunResult{.verdict = RunVerdict::kInconclusive, .property = "CPU time", .summary = trouble.message};
}

SystemKind system_of(Scenario given) {
  const auto scenario = std::make_shared<const Scenario>(std::move(given));
  const auto trouble = std::make_shared<std::optional<Error>>();
  const auto options = std::span(kGuestOptions).first(std::size(kGuestOptions) - (scenario->loses_power ? 1 : 0));
  SystemKind kind = sim::system_of(std::string(kSystemName), scenario->what, options,
                                   [=] { return std::make_unique<Guests>(*scenario, *trouble); });
  kind.has_guests = true;
  kind.run = [trouble, run = std::move(kind.run)](const Recipe& recipe, const RunHooks& hooks) -> Result<RunResult> {
    trouble->reset();
    Result<RunResult> result = run(recipe, hooks);
    return *trouble ? result_after(**trouble) : result;
  };
  return kind;
}

}  // namespace mneme::sim::guest
