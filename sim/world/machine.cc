#include "sim/world/machine.h"

#include <algorithm>
#include <exception>

#include "sim/world/network.h"

namespace mneme::sim {

namespace {

class MachineRandom final : public env::Random {
 public:
  explicit MachineRandom(Machine& machine) : machine_(machine) {}
  // The causes that core gives are not part of the key: many are counts, such as terms and log indexes, which change if
  // something earlier is left out of the run.
  uint64_t draw(Site site, uint64_t about, uint64_t) override {
    if (!machine_.process()->alive()) return 0;
    World& world = machine_.world();
    if (const std::string_view redraw = hint_of(site).redraw; !redraw.empty()) {
      world.trace().record(machine_.actor(), "draw", redraw, env::Level::kDebug);
      return world.choose(Choice::kCore, key(site), TimedCount::window(world.now(), TimedCount::kRarely + 1), about);
    }
    return world.choose(Choice::kCore, key(site), machine_.draws_at(site, about).draws.next(world.now()), about);
  }
  bool rarely(Site site, uint64_t cause) override {
    if (std::ranges::count(machine_.forced_sites(), site) > 0) return true;
    World& world = machine_.world();
    const WorldOptions& options = world.options();
    if (!world.fate().chance(options.rarely_enabled_ppm, Choice::kCoreRarelyEnabled, static_cast<uint64_t>(site)))
      return false;
    Machine::SiteDraws& draws = machine_.draws_at(site);
    if (draws.cause == cause) return draws.fires;  // one decision, however often core asks for it
    draws.cause = cause;
    // A site fires for a whole window of time, so one more call changes no other.
    draws.fires = world.chance(options.rarely_fires_ppm * weight_of(site), Choice::kCoreRarelyFires, key(site),
                               TimedCount::window(world.now(), TimedCount::kRarely));
    if (draws.fires)
      world.trace().detail(machine_.actor(), "draw", "takes the rare path of BUGGIFY site {}",
                           static_cast<uint32_t>(site));
    return draws.fires;
  }

 private:
  // Multiplies rarely_fires_ppm. In some seeds a rare path is the usual one, so that it meets other rare events.
  uint32_t weight_of(Site site) const {
    if (const uint32_t weight = hint_of(site).weight) return weight;
    if (is_named(site)) return 1;
    return static_cast<uint32_t>(
        machine_.world().fate().magnitude(1, 20, Choice::kCoreRarelyEnabled, static_cast<uint64_t>(site), 1));
  }
  uint64_t key(Site site) const { return (static_cast<uint64_t>(site) << 32) + machine_.actor(); }
  Machine& machine_;
};

class MachineTrace final : public env::Trace {
 public:
  explicit MachineTrace(Machine& machine) : machine_(machine) {}
  bool wants(env::Level) const override { return machine_.world().trace().recording(); }
  void line(env::Level level, std::string_view area, std::string_view text) override {
    machine_.world().trace().record(machine_.actor(), area, text, level);
  }
  void event_line(const env::TraceEvent& event, env::Level level, std::string_view area,
                  std::string_view text) override {
    machine_.world().trace().record_event(event, machine_.actor(), area, text, level);
  }
  void reached(Probe probe) override { machine_.world().trace().reached(probe, machine_.actor()); }

 private:
  Machine& machine_;
};

}  // namespace

Machine::Process::Process(Machine& m)
    : machine(m),
      clock(m.world(), m.actor(), m.options_.drift_ppm, m.options_.wall_offset_ms),
      network(m.world().network().attach(m)),
      disk(std::make_unique<MachineDisk>(m, m.disk_)),
      random(std::make_unique<MachineRandom>(m)),
      trace(std::make_unique<MachineTrace>(m)),
      workers(m),
      env{m.world().scheduler(), clock, *network, *disk, *random, *trace, default_tuning(), workers} {
  clock.set_tick(m.options_.tick_ns);
}

Machine::Process::~Process() = default;

Machine::Machine(World& world, uint32_t actor, std::string name, const MachineOptions& options)
    : world_(world),
      actor_(actor),
      name_(std::move(name)),
      options_(options),
      cpu_(world, actor, options.compute_ns),
      disk_(world, actor, options.disk) {
  clock_errors_.add(options.drift_ppm, options.wall_offset_ms);
}

Machine::~Machine() { CHECK(!process_); }

void Machine::boot(fiber::Scope& scope, Program program, OnExit on_exit) {
  CHECK(!process_ && !booting_);
  powered_ = true;
  booting_ = true;
  ++boots_;
  scope.spawn("process", [this, program = std::move(program), on_exit = std::move(on_exit)] {
    if (!std::exchange(booting_, false)) return;  // crashed before its first turn
    std::optional<Result<void>> result = run_process(program);
    if (!result) return;
    if (*result)
      world_.trace().record(actor_, "process", "ends");
    else
      world_.trace().record_event({env::TraceEvent::kProcessFailed}, actor_, "process",
                                  "ends: " + result->error().message);
    on_exit(std::move(*result));
  });
}

std::optional<Result<void>> Machine::run_process(const Program& program) {
  world_.scheduler().set_actor(actor_);
  auto process = std::make_unique<Process>(*this);
  process_ = process.get();
  fiber::Finally end(world_.scheduler(), [&] {
    process->dead = true;
    world_.network().process_ended(*this, CrashKind::kKill);
    leaked_files_ += process->disk->open_files();
    process_ = nullptr;
    process.reset();
    world_.scheduler().set_actor(0);
  });
  world_.trace().record_event({env::TraceEvent::kProcessStarted}, actor_, "process", "starts");
  try {
    Result<void> result = fiber::with_scope(world_.scheduler(), [&](fiber::Scope& inner) -> Result<void> {
      process->scope = &inner;
      return program(process->env);
    });
    if (!process->dead) return result;
  } catch (const fiber::Cancelled&) {
    throw;
  } catch (...) {
    // A crashed program may have turned Cancelled into an exception of its own.
    if (!process->dead) std::terminate();
  }
  return std::nullopt;
}

void Machine::crash(CrashKind kind) {
  if (kind == CrashKind::kPowerLoss) powered_ = false;
  booting_ = false;
  if (process_ && !process_->dead) {
    world_.trace().record(actor_, "process", kind == CrashKind::kPowerLoss ? "loses power" : "is killed");
    if (process_->before_crash) process_->before_crash();
    process_->dead = true;
    world_.network().process_ended(*this, kind);
    process_->disk->crashed();
    process_->workers.crashed();
    if (process_->scope) process_->scope->context().kill();
    cpu_.release();
  }
  if (kind == CrashKind::kPowerLoss) disk_.power_loss();
}

Instant Machine::monotonic() const { return process_ ? process_->clock.now() : kNever; }

bool Machine::unwinding() const { return process_ && process_->dead; }

Result<void> Machine::Process::refuse_call() const {
  env.scheduler.throw_unless_unwinding();
  return fail(ErrorCode::kClosed, "the process has crashed");
}

bool Machine::Process::has_descriptor() const {
  const size_t limit = machine.options_.max_descriptors;
  return limit == 0 || disk->open_files() + machine.world_.network().descriptors(machine.actor_) < limit;
}

Result<void> Machine::Process::take_descriptor_for(std::string_view path) {
  if (has_descriptor()) return {};
  ++machine.refused_files_;
  machine.world_.trace().record(machine.actor_, "fault", fmt::format("cannot open '{}': too many open files", path));
  return fail(ErrorCode::kUnavailable, fmt::format("opening {}: too many open files", path));
}

void Machine::set_drift(int32_t ppm) {
  options_.drift_ppm = ppm;
  clock_errors_.add(ppm, options_.wall_offset_ms);
  if (process_) process_->clock.set_drift(ppm);
}

void Machine::jump_wall(int64_t ms) {
  options_.wall_offset_ms += ms;
  clock_errors_.add(options_.drift_ppm, options_.wall_offset_ms);
  if (process_) process_->clock.jump_wall(ms);
  if (process_ && !process_->dead && process_->after_wall_jump) process_->after_wall_jump();
}

}  // namespace mneme::sim
