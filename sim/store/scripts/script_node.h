// One machine of a script, and the node that runs on it. Call all methods in a fiber of the world.
#pragma once

#include <optional>
#include <string>
#include <vector>

#include "core/base/tuning.h"
#include "core/cluster/config.h"
#include "sim/faults/waits.h"
#include "sim/store/oracles/oracle.h"
#include "sim/world/machine.h"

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
  ScriptNode(World& world, fiber::Scope& scope, std::vector<ScriptLine>& lines, KvOracle* oracle);

  // Both suspend. start() crashes the running process first.
  void start(node::Config config);
  void crash();

  Tuning tuning;  // change it only while no process runs
  // The error with which the process has ended by itself, until a step takes it.
  std::optional<Error> end;
  // Whether the last process has written a log line that matches.
  bool has_logged(std::string_view pattern) const;

  // Holds each fiber whose Wait::text() matches, until release() with the same pattern or the end of the process.
  void hold(std::string_view pattern) { holds_.push_back({std::string(pattern)}); }
  void release(std::string_view pattern);
  bool is_last_hold_met() const { return !holds_.empty() && !holds_.back().fibers.empty(); }
  void consider(const Wait& wait);

  uint32_t number() const { return machine_.actor(); }
  env::Address address() const { return {machine_.name(), config_.listen.port}; }
  const node::Config& config() const { return config_; }
  const node::Server* server() const { return server_; }  // null: the node does not run
  DiskState& disk() { return machine_.disk(); }

 private:
  struct HeldPlace {
    std::string pattern;
    std::vector<uint64_t> fibers;  // their ids
  };

  bool wants(env::Level level) const override { return level >= env::Level::kInfo; }
  void line(env::Level level, std::string_view area, std::string_view text) override;
  void reached(Probe probe) override { world_.trace().reached(probe, number()); }

  World& world_;
  fiber::Scope& scope_;
  Machine& machine_;
  std::vector<ScriptLine>& lines_;
  KvOracle* oracle_;
  node::Config config_;
  node::Server* server_ = nullptr;
  size_t first_line_ = 0;  // of the last process
  std::vector<HeldPlace> holds_;
};

}  // namespace mneme::sim
