// The drill of the write-ahead log. In each round a process opens the log and appends a few batches, while other fibers
// prepare and free segments. Crashes, failed calls and a full disk interrupt it, and log_damage.h strikes in between.
//
//   - Without damage, the log has all that it has acknowledged, and a prefix of the last batch.
//   - A damaged log with peers keeps all votes and checkpoints, and makes its groups suspect if it has lost anything.
//   - A damaged log without peers loses nothing or refuses; if it recommends --accept-loss, that flag helps.
//   - A log that refuses changes no file, and a log that has failed takes no more records.
#include "sim/store/drills/drills.h"
#include "sim/store/drills/log_damage.h"
#include "sim/store/drills/log_model.h"

namespace mneme::sim {

namespace {

constexpr uint64_t kLogCallKinds = 60;  // about twice as many as one process makes
constexpr uint64_t kMaxRoundsOfOneLog = 16;

class LogDrill {
 public:
  // Empties the machine's disk.
  explicit LogDrill(ToolMachine& machine) : machine_(machine) {
    install(machine.disk(), {});
    options_.has_peers = draw(0, 3) != 0;
    if (options_.has_peers && draw(0, 3) == 0) options_.unreplicated_groups = {GroupId(draw(1, LogModel::kGroups))};
    machine.tell(options_.has_peers ? "a new log with peers" : "a new log without peers");
  }

  Result<void> round() {
    const Result<void> ended = machine_.run([this](Env& env) { return run_process(env); }, kLogCallKinds);
    TRY(machine_.verdict());
    if (!ended && ended.error().code != ErrorCode::kClosed) return judge_refusal(ended.error());
    if (draw(0, 1) == 0)
      striker_.strike({options_.has_peers, is_end_anchored_});
    else
      machine_.crash(machine_.draw_crash());
    return {};
  }

 private:
  uint64_t draw(uint64_t lowest, uint64_t highest) { return machine_.draw(lowest, highest); }

  Result<void> run_process(Env& env) {
    options_.segment_bytes = 4 * limits::kKiB << draw(0, 2);
    options_.max_frame_bytes = kSector << draw(1, 3);
    const std::unique_ptr<wal::Log> log = TRY(wal::Log::open(env, identity_, options_));
    if (const Result<void> judged = model_.recovered(LogContents::take_from(*log), allowed_loss()); !judged)
      return machine_.violation(judged.error().message);
    options_.must_exist = options_.must_have_anchor = is_end_anchored_ = true;
    options_.accept_loss = false;
    damage_ = {};
    return fiber::with_scope(env.scheduler, [&](fiber::Scope& scope) { return append_batches(*log, scope); });
  }

  // The other fibers ignore their errors, because the log must then fail the next append.
  Result<void> append_batches(wal::Log& log, fiber::Scope& scope) {
    bool& is_full = machine_.disk().failures.full;
    wal::Batch batch;
    for (uint64_t left = draw(0, 6); left > 0; --left) {
      if (draw(0, 1) == 0) scope.spawn("segments", [&log] { (void)log.prepare_next(); });
      if (draw(0, 1) == 0) scope.spawn("truncator", [&log] { (void)log.free_segments(); });
      is_end_anchored_ = false;
      is_full = draw(0, 5) == 0;
      model_.draw_batch(batch);
      Result<void> appended = log.append(batch);
      is_full = false;
      while (fails_with(appended, ErrorCode::kNoSpace)) appended = log.append(batch);
      batch.clear();
      if (!appended && (log.append(batch) || log.anchor_end()))
        return machine_.violation("the log goes on after " + appended.error().message);
      TRY(std::move(appended));
      model_.acknowledge();
      for (const auto& [id, group] : model_.contents().groups) log.covered(id, group.checkpoint.index);
    }
    if (draw(0, 1) == 0) return {};
    TRY(log.anchor_end());
    is_end_anchored_ = true;
    return {};
  }

  // Does what the message tells the operator.
  Result<void> judge_refusal(const Error& error) {
    const bool has_only_copy = !options_.has_peers || !options_.unreplicated_groups.empty();
    const bool asks_for_flag = error.message.contains("--accept-loss");
    const bool has_reason =
        asks_for_flag ? (damage_.may_lose_frames || damage_.lacks_anchor) && has_only_copy && !options_.accept_loss
                      : damage_.lacks_anchor || damage_.has_wrong_file;
    if (!has_reason || (error.code != ErrorCode::kCorrupt && error.code != ErrorCode::kInvalid))
      return fail(ErrorCode::kCorrupt, "the log fails without a reason: " + error.message);
    if (machine_.has_written()) return fail(ErrorCode::kCorrupt, "the log changes a file although " + error.message);
    options_.accept_loss = asks_for_flag;
    if (!asks_for_flag) install(machine_.disk(), *std::exchange(damage_, {}).intact);
    return {};
  }

  AllowedLoss allowed_loss() const {
    return {.entries = damage_.may_lose_frames && (options_.has_peers || options_.accept_loss),
            .states = damage_.lacks_anchor && !options_.has_peers,
            .makes_suspect = options_.has_peers,
            .unreplicated = options_.unreplicated_groups};
  }

  ToolMachine& machine_;
  LogDamage striker_{machine_};
  const wal::Identity identity_{ClusterId(1), NodeId(draw(1, 2)), Incarnation(1)};
  wal::Options options_{.directory = "wal"};
  LogModel model_{std::bind_front(&ToolMachine::draw, &machine_)};
  LogDamage::State& damage_ = striker_.state;
  bool is_end_anchored_ = false;
};

}  // namespace

Result<void> drill_log(ToolMachine& machine, uint64_t rounds) {
  while (rounds > 0) {
    LogDrill drill(machine);
    for (uint64_t left = machine.draw(1, kMaxRoundsOfOneLog); left > 0 && rounds > 0; --left, --rounds)
      TRY(drill.round());
  }
  return {};
}

}  // namespace mneme::sim
