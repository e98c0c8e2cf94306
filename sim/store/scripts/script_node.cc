#include "sim/store/scripts/script_node.h"

#include <fmt/format.h>

#include <algorithm>

#include "core/node/node.h"
#include "sim/store/clients/transcript.h"

namespace mneme::sim {

namespace {

// Short pauses, because idle nodes cost CPU time.
constexpr Tuning kScriptTuning = [] {
  Tuning tuning;
  tuning.join_pause = tuning.member_pause = tuning.plan_interval = 200ms;
  tuning.reconnect_delay = 400ms;
  tuning.map_repeat = tuning.report_repeat = 300ms;
  tuning.map_save_pause = 100ms;
  return tuning;
}();

}  // namespace

ScriptNode::ScriptNode(World& world, fiber::Scope& scope, std::vector<ScriptLine>& lines, KvOracle* oracle)
    : tuning(kScriptTuning),
      world_(world),
      scope_(scope),
      machine_(world.add_machine(fmt::format("n{}", world.machine_count() + 1), {})),
      lines_(lines),
      oracle_(oracle) {}

void ScriptNode::start(node::Config config) {
  crash();
  config_ = std::move(config);
  config_.observer = oracle_;
  config_.server = &server_;
  first_line_ = lines_.size();
  machine_.boot(
      scope_,
      [this](Env& own) {
        Env env{own.scheduler, own.clock, own.network, own.disk, own.random, *this, tuning};
        return node::run_node(env, config_);
      },
      [this](const Result<void>& ended) {
        end = ended ? Error{ErrorCode::kInvalid, "no error"} : ended.error();
      });
}

void ScriptNode::crash() {
  machine_.crash(CrashKind::kKill);
  if (oracle_) oracle_->stopped(NodeId(number()));
  while (!holds_.empty()) release(holds_.back().pattern);
  while (machine_.running()) world_.sleep_for(1);  // until its fibers have ended
  if (world_.chance(500'000, Choice::kMachine, number(), machine_.boots())) disk().power_loss();
}

void ScriptNode::line(env::Level /*level*/, std::string_view /*area*/, std::string_view text) {
  lines_.push_back({world_.now(), number(), std::string(text)});
}

bool ScriptNode::has_logged(std::string_view pattern) const {
  return std::ranges::any_of(std::span(lines_).subspan(first_line_), [&](const ScriptLine& line) {
    return line.machine == number() && reply_matches(pattern, line.text);
  });
}

void ScriptNode::consider(const Wait& wait) {
  for (HeldPlace& hold : holds_) {
    if (!reply_matches(hold.pattern, wait.text())) continue;
    hold.fibers.push_back(wait.fiber.id());
    world_.hold_fiber(wait.fiber.id());
    return;
  }
}

void ScriptNode::release(std::string_view pattern) {
  const auto hold = std::ranges::find(holds_, pattern, &HeldPlace::pattern);
  if (hold == holds_.end()) return;
  for (const uint64_t fiber : hold->fibers) world_.release_fiber(fiber);
  holds_.erase(hold);
}

}  // namespace mneme::sim
