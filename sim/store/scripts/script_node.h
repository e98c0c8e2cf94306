// One machine of a script, and the node that runs on it. Call all methods in a fiber of the world.
#pragma once

#include "core/cluster/config.h"
#include "core/node/node.h"
#include "sim/faults/waits.h"
#include "sim/store/clients/transcript.h"
#include "sim/store/oracles/oracle.h"

namespace mneme::sim {

struct ScriptLine {
  WorldTime at;
  uint32_t machine;  // 0: the line is a step
  std::string text;
};

class ScriptNode final : private env::Trace {
 public:
  // Adds a machine to the world. The node's log lines are appended to `lines`. `oracle` may be null; otherwise the
  // node's id must be the number of its machine.
  ScriptNode(World& world, fiber::Scope& scope, std::vector<ScriptLine>& lines, KvOracle* oracle)
      : tuning(kScriptTuning),
        world_(world),
        scope_(scope),
        machine_(world.add_machine(fmt::format("n{}", world.machine_count() + 1), {})),
        lines_(lines),
        oracle_(oracle) {}

  // Both suspend. start() crashes the running process first.
  void start(node::Config config) {
    crash();
    config_ = std::move(config);
    config_.observer = oracle_;
    config_.server = &server_;
    first_line_ = lines_.size();
    machine_.boot(
        scope_,
        [this](Env& own) {
          Env env{own.scheduler, own.clock, own.network, own.disk, own.random, *this, tuning, own.workers};
          return node::run_node(env, config_);
        },
        [this](const Result<void>& ended) { end = ended ? Error{ErrorCode::kInvalid, "no error"} : ended.error(); });
  }

  void crash() {
    machine_.crash(CrashKind::kKill);
    if (oracle_) oracle_->stopped(NodeId(number()));
    while (!holds_.empty()) release(holds_.back().pattern);
    while (machine_.running()) world_.sleep_for(1);  // until its fibers have ended
    if (world_.chance(500'000, Choice::kMachine, number(), machine_.boots())) disk().power_loss();
  }

  Tuning tuning;  // change it only while no process runs
  // The error with which the process has ended by itself, until a step takes it.
  std::optional<Error> end;

  // Whether the last process has written a log line that matches.
  bool has_logged(std::string_view pattern) const {
    return std::ranges::any_of(std::span(lines_).subspan(first_line_), [&](const ScriptLine& line) {
      return line.machine == number() && reply_matches(pattern, line.text);
    });
  }

  // Holds each fiber whose Wait::text() matches, until release() with the same pattern or the end of the process.
  void hold(std::string_view pattern) { holds_.push_back({std::string(pattern)}); }

  void release(std::string_view pattern) {
    const auto hold = std::ranges::find(holds_, pattern, &HeldPlace::pattern);
    if (hold == holds_.end()) return;
    for (const uint64_t fiber : hold->fibers) world_.release_fiber(fiber);
    holds_.erase(hold);
  }

  bool is_last_hold_met() const { return !holds_.empty() && !holds_.back().fibers.empty(); }

  void consider(const Wait& wait) {
    for (HeldPlace& hold : holds_) {
      if (!reply_matches(hold.pattern, wait.text())) continue;
      hold.fibers.push_back(wait.fiber.id());
      world_.hold_fiber(wait.fiber.id());
      return;
    }
  }

  uint32_t number() const { return machine_.actor(); }
  env::Address address() const { return {machine_.name(), config_.listen.port}; }
  const node::Config& config() const { return config_; }
  const node::Server* server() const { return server_; }  // Null if the node does not run.
  DiskState& disk() { return machine_.disk(); }

 private:
  // Short pauses, because idle nodes cost CPU time.
  static constexpr Tuning kScriptTuning = [] {
    Tuning tuning;
    tuning.join_pause = tuning.member_pause = tuning.plan_interval = 200ms;
    tuning.reconnect_delay = 400ms;
    tuning.map_repeat = tuning.report_repeat = 300ms;
    tuning.map_save_pause = 100ms;
    return tuning;
  }();

  struct HeldPlace {
    std::string pattern;
    std::vector<uint64_t> fibers;  // their ids
  };

  bool wants(env::Level level) const override { return level >= env::Level::kInfo; }

  void line(env::Level /*level*/, std::string_view /*area*/, std::string_view text) override {
    lines_.push_back({world_.now(), number(), std::string(text)});
  }

  void reached(Probe probe) override { world_.trace().reached(probe, number()); }

  World& world_;
  fiber::Scope& scope_;
  Machine& machine_;
  std::vector<ScriptLine>& lines_;
  KvOracle* oracle_;
  node::Config config_;
  node::Server* server_ = nullptr;
  size_t first_line_ = 0;  // The first line that the last process has logged.
  std::vector<HeldPlace> holds_;
};

// `flags` looks like "--join n1,n2:7000 --rack a". Returns kInvalid if a flag is unknown.
Result<node::Config> script_config(uint32_t machine, std::string_view flags);

// `limits` looks like "reply_bytes=100 packed_fields"; a limit without a value gets its real value. Returns kInvalid if
// a limit is unknown.
Result<void> set_limits(Tuning& tuning, std::string_view limits);

// Prices decide whether a script in the log has an effect, so every build must charge the same, whatever its cache
// holds. No reply shows a price. So each script here ends by wasting a given amount of work: it must succeed if it
// wastes the exact rest of its budget, and fail if it wastes one step more.
//
// `step` has "lua" or "commands", the price, and the script. Suspends. If the price is wrong, returns kCorrupt with the
// true one.
Result<void> check_price(RespConnection& node, std::string_view step);

}  // namespace mneme::sim
