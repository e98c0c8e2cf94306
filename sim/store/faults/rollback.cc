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

// The page cache hides a write that was lost or misdirected, so nothing may evict it until the loss may show.
enum class Lie : uint8_t { kOldCopy, kSyncs, kLostWrite, kMisdirectedWrite };

template <Lie kLie>
class Rollback final : public KvFault<> {
 public:
  static constexpr bool kDamagesDisk = true;

  bool draw(const FaultDraws& d) override {
    constexpr uint64_t kLongestMs = kLie == Lie::kOldCopy ? 15'000 : kLie == Lie::kSyncs ? 4'000 : 100;
    duration = d.lasting(1, 4000);
    delay_ = static_cast<WorldTime>(d.between(0, d.between(0, kLongestMs, 5), 6)) * kMillisecond;
    return d.aim_at_damageable(*this);
  }
  void strike(KvFaults& run) const override { when_allowed(run, &Rollback::begin, kMaxWait); }
  std::string text() const override {
    const std::string delay = format_seconds(delay_), down = format_seconds(duration);
    if (kLie == Lie::kOldCopy) return fmt::format("copy the disk of n{}, and restore the copy {} later", server, delay);
    if (kLie == Lie::kSyncs)
      return fmt::format("syncs of n{} do nothing for {}, then power loss for {}", server, delay, down);
    return fmt::format("next write of n{} is {}, power loss {} later for {}", server,
                       kLie == Lie::kLostWrite ? "lost" : "misdirected", delay, down);
  }
  void parameters(FaultParameters& p) override {
    Fault::parameters(p);
    p.add("delay", FaultParameters::Type::kTime, delay_);
  }

 private:
  // Makes the step as soon as the limit allows it, or gives the fault up.
  void when_allowed(KvFaults& run, void (Rollback::*step)(KvFaults&) const, WorldTime left) const {
    if (run.damage().may_roll_back(server)) return (this->*step)(run);
    if (left > 0)
      return run.later(kLookInterval, [=, &run, self = *this] { self.when_allowed(run, step, left - kLookInterval); });
    run.harmless(server, "keeps its data: the system would not survive the planned loss");
    if (kLie == Lie::kSyncs && step == &Rollback::reveal && run.damage().has_hidden_loss(server))
      run.damage().end_hidden_loss(server);
  }

  void begin(KvFaults& run) const {
    if (run.damage().has_hidden_loss(server)) return run.spared(server);
    if (kLie != Lie::kOldCopy) run.damage().begin_hidden_loss(server);
    switch (DiskState& disk = run.machine(server).disk(); kLie) {
      case Lie::kOldCopy: run.world().trace().record(server, "fault", "copied the disk: " + disk.take_copy()); break;
      case Lie::kSyncs: disk.failures.lying = true; break;
      case Lie::kLostWrite: disk.lose_next_write(item); break;
      case Lie::kMisdirectedWrite: disk.misdirect_next_write(item); break;
    }
    run.later(delay_, [&run, self = *this] { self.when_allowed(run, &Rollback::reveal, kMaxWait); });
  }

  void reveal(KvFaults& run) const {
    if (kLie == Lie::kOldCopy) return run.cluster().put_back_copy(server, duration);
    if (run.damage().has_hidden_loss(server)) run.host().crash_for(server, CrashKind::kPowerLoss, duration);
  }

  WorldTime delay_ = 0;  // from the beginning to the power loss that shows what the disk lacks
};

constexpr FaultKind kRollbackKinds[] = {
    fault_kind<Rollback<Lie::kOldCopy>>(30, {"faults", "old_copies", "", 0, 1000, 0, 0,
                                             "disks replaced by an older copy; some seeds without operations have 3"}),
    fault_kind<Rollback<Lie::kSyncs>>(31, {"faults", "lying_disks", "", 0, 1000, 0, 0,
                                           "disks whose syncs do nothing for a while, until a power loss"}),
    fault_kind<Rollback<Lie::kLostWrite>>(
        32, {"faults", "lost_writes", "", 0, 1000, 0, 0, "writes that a disk drops and reports as done"}),
    fault_kind<Rollback<Lie::kMisdirectedWrite>>(
        33, {"faults", "misdirected_writes", "", 0, 1000, 0, 0, "writes that land at a wrong place on the disk"}),
};

}  // namespace

std::span<const FaultKind> kv_rollback_kinds() { return kRollbackKinds; }

}  // namespace mneme::sim
