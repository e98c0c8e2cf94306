// Silent rollback: a disk returns to an earlier state, and its node cannot notice. Either an old copy of the disk is
// put back, or power is lost after syncs that did nothing, or after a write that was dropped or landed elsewhere. The
// node may lose entries that it acknowledged, its term and its vote, and no log can show that its own tail is missing.
// (A log that is no prefix of the former one shows its damage. The node must notice that, as with any other damage.)
//
// All promises of Raft still hold within this limit. When the disk returns to an earlier state, for each group of the
// victim:
//   1. The victim's log is durable and ends with an entry of the victim's term.
//   2. A majority of the replicas, without the victim, durably holds all that the victim holds. These replicas are in
//      good standing and in the same term.
//   3. Both were true of the earlier state, too: in any term if it is a copy, in the present term if lost syncs or
//      writes left it.
//
// Within the limit the victim's promises are not needed:
//   - Every entry that the victim acknowledged is on a majority without it, so each later leader has the entry.
//   - No replica of that majority votes, in this term or an earlier one, for a candidate that lacks the victim's last
//     entry. So a second vote of the victim elects nobody, and an old leader finds no majority.
//   - The victim's old log is a prefix of every later leader's log. So a leader may go on counting what the victim
//     acknowledged, and may tell it a commit index.
// The limit is tight: with one holder less, the holders of an acknowledged write cannot stop an election without it
// (tests/golden/raft/rollback_beyond_limit.txt).
//
// To keep the limit, each of these faults waits until it may begin, and then until it may strike
// (KvDamage::may_roll_back). A fault that cannot strike in time is cancelled. In between, a power loss by another
// fault reveals what the disk lacks if the limit allows it then; otherwise it only kills the process. The page cache,
// which hides what the disk lacks, is not evicted. With limit = lifted nothing waits, and violations are to be
// expected.
#include <fmt/format.h>

#include <functional>

#include "core/base/text.h"
#include "sim/store/faults/faults.h"

namespace mneme::sim {

namespace {

// How long a fault waits for a moment when it may begin or strike, and how often it looks.
constexpr WorldTime kMaxWait = 3000 * kMillisecond;
constexpr WorldTime kLookInterval = kMillisecond;

class Rollback : public KvFault<> {
 public:
  static constexpr bool kDamagesDisk = true;
  void parameters(FaultParameters& p) override {
    Fault::parameters(p);
    p.add("delay", FaultParameters::Type::kTime, delay_);
  }

 protected:
  // `delay`: the longest time, in ms, from the beginning to the power loss that shows what the disk lacks.
  bool draw_rollback(const FaultDraws& d, uint64_t longest_delay) {
    duration = d.lasting(1, 4000);
    delay_ = static_cast<WorldTime>(d.between(0, d.between(0, longest_delay, 5), 6)) * kMillisecond;
    return d.aim_at_damageable(*this);
  }
  // Calls `then` as soon as the node may forget, or `otherwise` if that takes too long.
  void when_it_may_forget(KvFaults& run, std::function<void()> then, std::function<void()> otherwise) const {
    look(run, server, run.world().now() + kMaxWait, std::move(then), std::move(otherwise));
  }

  WorldTime delay_ = 0;

 private:
  static void look(KvFaults& run, uint32_t server, WorldTime until, std::function<void()> then,
                   std::function<void()> otherwise) {
    if (run.damage().may_roll_back(server)) return then();
    if (run.world().now() >= until) {
      run.harmless(server, "keeps its data: the system would not survive the planned loss");
      return otherwise();
    }
    run.later(kLookInterval, [&run, server, until, then = std::move(then), otherwise = std::move(otherwise)] {
      look(run, server, until, then, otherwise);
    });
  }
};

// A copy of the disk is taken, and put back later.
class OldCopy final : public Rollback {
 public:
  bool draw(const FaultDraws& d) override { return draw_rollback(d, 15'000); }
  void strike(KvFaults& run) const override {
    auto copy = [&run, self = *this] {
      if (run.damage().has_hidden_loss(self.server)) return run.spared(self.server);
      run.world().trace().record(self.server, "fault",
                                 "copied the disk: " + run.machine(self.server).disk().take_copy());
      run.later(self.delay_, [&run, self] {
        self.when_it_may_forget(
            run, [&run, self] { run.cluster().put_back_copy(self.server, self.duration); }, [] {});
      });
    };
    when_it_may_forget(run, copy, [] {});
  }
  std::string text() const override {
    return fmt::format("copy the disk of n{}, and restore the copy {} later", server, format_seconds(delay_));
  }
};

// A disk that holds less than it reported as durable, until a power loss shows it.
class Lie : public Rollback {
 public:
  void strike(KvFaults& run) const override {
    auto begin = [&run, self = std::static_pointer_cast<const Lie>(shared_from_this())] {
      if (run.damage().has_hidden_loss(self->server)) return run.spared(self->server);
      run.damage().begin_hidden_loss(self->server);
      self->begin_lie(run.machine(self->server).disk());
      run.later(self->delay_, [&run, self] {
        self->when_it_may_forget(
            run,
            [&run, self] {
              if (run.damage().has_hidden_loss(self->server))
                run.host().crash_for(self->server, CrashKind::kPowerLoss, self->duration);
            },
            [&run, self] { self->give_up(run.damage()); });
      });
    };
    when_it_may_forget(run, begin, [] {});
  }

 protected:
  virtual void begin_lie(DiskState& disk) const = 0;
  // The power loss never became possible.
  virtual void give_up(KvDamage& damage) const = 0;
};

class LyingDisk final : public Lie {
 public:
  bool draw(const FaultDraws& d) override { return draw_rollback(d, 4'000); }
  std::string text() const override {
    return fmt::format("syncs of n{} do nothing for {}, then power loss for {}", server, format_seconds(delay_),
                       format_seconds(duration));
  }

 protected:
  void begin_lie(DiskState& disk) const override { disk.failures.lying = true; }
  void give_up(KvDamage& damage) const override {
    if (damage.has_hidden_loss(server)) damage.end_hidden_loss(server);
  }
};

// The page cache hides a write that was lost or misdirected, so nothing may evict it until the loss may show.
template <bool kLost>
class StrayWrite final : public Lie {
 public:
  bool draw(const FaultDraws& d) override { return draw_rollback(d, 100); }
  std::string text() const override {
    return fmt::format("next write of n{} is {}, power loss {} later for {}", server, kLost ? "lost" : "misdirected",
                       format_seconds(delay_), format_seconds(duration));
  }

 protected:
  void begin_lie(DiskState& disk) const override {
    if (kLost)
      disk.lose_next_write(item);
    else
      disk.misdirect_next_write(item);
  }
  void give_up(KvDamage&) const override {}
};

constexpr FaultKind kRollbackKinds[] = {
    fault_kind<OldCopy>(30, {"faults", "old_copies", "", 0, 1000, 0, 0,
                             "disks replaced by an older copy; some seeds without operations have 3"}),
    fault_kind<LyingDisk>(31, {"faults", "lying_disks", "", 0, 1000, 0, 0,
                               "disks whose syncs do nothing for a while, until a power loss"}),
    fault_kind<StrayWrite<true>>(
        32, {"faults", "lost_writes", "", 0, 1000, 0, 0, "writes that a disk drops and reports as done"}),
    fault_kind<StrayWrite<false>>(
        33, {"faults", "misdirected_writes", "", 0, 1000, 0, 0, "writes that land at a wrong place on the disk"}),
};

}  // namespace

std::span<const FaultKind> kv_rollback_kinds() { return kRollbackKinds; }

}  // namespace mneme::sim
