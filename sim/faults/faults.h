// Lets planned faults strike, and springs ambushes: faults that wait for a server to reach a probe or a gap.
#pragma once

#include <functional>
#include <optional>
#include <vector>

#include "core/fiber/sync.h"
#include "sim/faults/cues.h"
#include "sim/faults/fault.h"
#include "sim/world/machine.h"

namespace mneme::sim {

class Network;

// The servers of the system under test, as faults see them. Servers are numbered from 1, like their machines.
class FaultHost {
 public:
  virtual ~FaultHost() = default;
  // Ends the server's process, if one runs.
  virtual void crash(uint32_t server, CrashKind kind) = 0;
  // The same, and starts the server again after `down`.
  virtual void crash_for(uint32_t server, CrashKind kind, WorldTime down) = 0;
  // Asks the process to end by itself, and starts it again `down` after its end.
  virtual void stop_for(uint32_t server, WorldTime down) = 0;
  // The client's process, from 1, is gone and comes back after `down`.
  virtual void crash_client_for(uint32_t client, WorldTime down) = 0;
  // False while too little would be left intact if this disk were damaged, too.
  virtual bool may_damage(uint32_t server) const = 0;
  // False while the system would take the empty disk for a new one.
  virtual bool may_wipe(uint32_t server) { return may_damage(server); }
  // A part of the file was damaged for good.
  virtual void damaged(uint32_t server, const std::string& path) = 0;
  // The machine loses power, and its disk is empty when it is back after `down`.
  virtual void wipe(uint32_t server, WorldTime down) = 0;
  // False while the page cache hides what the disk has lost without telling.
  virtual bool may_evict(uint32_t) const { return true; }
  // Whether the server leads others now; true if the system does not tell.
  virtual bool leads(uint32_t) const { return true; }
};

// A fault that an ambush ends in.
struct Attack {
  const FaultKind* kind = nullptr;
  std::string_view text;  // for traces: "kill that server"
};

// A fault that waits. When its trigger has come `nth` times, another fault, the attack, strikes the server concerned.
class Ambush : public Fault {
 public:
  // Lays the ambush.
  void strike(Faults& run) const override;
  std::string text() const override;
  void parameters(FaultParameters& p) override;
  // True if this ambush waits for the probe, reached by this server.
  virtual bool is_trigger(Probe probe, uint32_t) const { return probe == trigger; }
  virtual std::shared_ptr<Fault> attack_on(uint32_t victim, const FaultTargets& targets) const;

  Probe trigger{};
  uint32_t nth = 1;
  WorldTime delay = 0;  // from the trigger to the attack
  Attack attack;

 protected:
  // Draws an attack that fits every system, its delay and its duration. Uses 2, 3, 6, 8 and 9. False: the system does
  // not survive this kind of fault, as an option of it says, so the ambush must be left out.
  bool draw_attack(const FaultDraws& d);
  virtual std::string trigger_text() const;  // "election_won has occurred 3 times"
  // For kinds that call draw_attack(): adds what it draws.
  void add_attack(FaultParameters& p);
  virtual std::span<const Attack> attacks() const;  // from which draw_attack() draws
};

// An ambush that strikes between two steps of a server: after a write and before its sync, between two renames, after a
// message has left and before its reply. It needs no probe in the system.
//
// Each disk operation, message and probe opens a gap. The kind of the gap is a hash of the fiber's name, the step, the
// file's name without numbers, and the order of magnitude of the message. An ambush waits for a random hundredth of all
// kinds. So a frequent kind hides a rare one only if the same ambush waits for both.
class GapAmbush final : public Ambush {
 public:
  bool draw(const FaultDraws& d) override;
  void strike(Faults& run) const override;
  void parameters(FaultParameters& p) override;
  static uint64_t kind_of(std::string_view fiber, const RunTrace::Step& step);
  bool waits_for(uint64_t kind) const { return kind * (choice_ | 1) < UINT64_MAX / 100; }

  bool on_leader = false;     // strikes only a server that leads
  bool during_fault = false;  // strikes only while another fault lasts

 private:
  std::string trigger_text() const override;
  std::span<const Attack> attacks() const override;

  uint64_t choice_ = 0;  // selects the kinds of gap
};

// An ambush that strikes a server at the `nth` disk operation of a process: while the server creates its files at its
// first start, or recovers them after a crash. Other faults spare the beginning, and seldom meet a recovery.
class StartAmbush final : public Ambush {
 public:
  bool draw(const FaultDraws& d) override;
  void parameters(FaultParameters& p) override;
  bool is_trigger(Probe, uint32_t) const override { return false; }

 private:
  std::string trigger_text() const override;
  std::span<const Attack> attacks() const override;
};

// Draws the faults of a run anew, for a branch of the run (sim/run/branching.h) that begins at `now`. Half of the
// branches begin with an attack on a random server within 50 ms, because the state that made the moment rare often does
// not last longer. `edits` has no written plan.
std::vector<FaultPtr> draw_branch_faults(std::span<const FaultKind> kinds, const Fate& fate, const Options& options,
                                         const FaultTargets& targets, const PlanEdits& edits, WorldTime now);
// The item of that attack; the items of all other faults are at least 1000.
inline constexpr uint64_t kBranchStrike = 3;

class Faults {
 public:
  // All references outlive this.
  Faults(World& world, FaultHost& host, const FaultTargets& targets);
  virtual ~Faults() = default;

  // Lets each fault strike at its time, until `end`; suspends until then. Spawns in `scope`, the world's.
  void run(fiber::Scope& scope, std::vector<FaultPtr> faults, WorldTime end);
  // From now on these strike, of those times that are still to come, instead of what was planned. Ambushes of earlier
  // times are laid at once and take the place of those that were not sprung. Callable from anywhere, even before run();
  // without effect once run() has returned.
  void replace(std::vector<FaultPtr> faults);
  // True while run() lets planned faults strike.
  bool striking() const { return striking_ != nullptr; }
  // Everything but damage and crashes is taken back, and nothing strikes any more. run() returns at its next wake.
  void end();
  // Like end(), but faults strike again from `until` on; those that are due before are left out.
  void stop_until(WorldTime until);
  Cues& cues() { return cues_; }
  // The faults that struck, in words (words.h). Of an ambush, this is the fault in which it ended.
  const std::vector<std::string>& struck() const { return world_.trace().struck(); }
  // When the faults that have struck so far are all over.
  WorldTime over_at() const { return over_at_; }
  // The same without lasting faults.
  WorldTime others_over_at() const { return others_over_at_; }
  // The lasting fault that is under way; null: there is none.
  const LastingFault* lasting_fault() const { return !ended_ && world_.now() <= sick_until_ ? sick_.get() : nullptr; }

  // For faults.
  World& world() { return world_; }
  Network& network() { return world_.network(); }
  Machine& machine(uint32_t server) { return world_.machine(server); }
  FaultHost& host() { return host_; }
  const FaultTargets& targets() const { return targets_; }
  // When the fault that strikes now will be over, which the trace then says.
  WorldTime until(const Fault& fault);
  // How long a machine stays down in a fault that takes several: some are back early, none later than its duration.
  WorldTime down_for(const Fault& fault, uint32_t server) const;
  // Cuts the servers in `set` (bit n: server n) off from the others.
  void cut_off(uint64_t set, WorldTime until);
  void begin_lasting(const LastingFault& fault);
  void drift(const Fault& fault, int32_t ppm);
  // Reports damage that was just done to the server's disk; `what` is empty if there was nothing to damage.
  void damaged(uint32_t server, const std::string& what);
  // Reports that a fault does not do what its text says. `reason` continues that text: "there is no file to damage".
  void harmless(uint32_t server, std::string_view reason);
  // The same if FaultHost forbids the fault.
  void spared(uint32_t server) { harmless(server, "the system would not survive that now, so nothing happens"); }
  void lay(std::shared_ptr<const Ambush> ambush) { ambushes_.push_back({ambush, ambush->nth}); }
  void lay_in_gap(std::shared_ptr<const GapAmbush> ambush) { gap_ambushes_.push_back(std::move(ambush)); }
  // Runs `then` after `delay`, unless faults have ended by then.
  template <class F>
  void later(WorldTime delay, F then) {
    world_.later(*scope_, delay, [this, then = std::move(then)] {
      if (may_strike()) then();
    });
  }

  // Runs `then` when the fault that strikes now is over, unless faults have ended by then.
  template <class F>
  void when_over(const Fault& fault, F then) {
    until(fault);
    later(fault.duration, std::move(then));
  }

 protected:
  // Calls `victim_of` for each ambush that was laid; it returns the server that has walked into it, or 0. It may count
  // down `left`, the times that the trigger is still to come. Callable in the middle of a process's work.
  void spring(const std::function<uint32_t(const Ambush& ambush, uint32_t& left)>& victim_of);

 private:
  struct Laid {
    std::shared_ptr<const Ambush> ambush;
    uint32_t left;
  };
  struct Sprung {
    std::shared_ptr<Fault> attack;
    WorldTime delay;
  };
  // The newest process of a server.
  struct Started {
    uint64_t boots = 0;  // as Machine::boots()
    uint64_t disk_operations = 0;
  };

  bool may_strike() const { return !ended_ && world_.now() >= stopped_until_; }
  void take_back();
  void apply(const Fault& fault);
  void note_end(const Fault& fault);
  void disk_operation_begins();
  void gap_opens(const RunTrace::Step& step);
  void strike_from_ambush();

  World& world_;
  FaultHost& host_;
  FaultTargets targets_;
  fiber::Scope* scope_ = nullptr;
  bool ended_ = false;
  WorldTime stopped_until_ = 0;
  std::vector<FaultPtr> planned_;
  fiber::Scope* striking_ = nullptr;  // run() goes through the planned faults in it
  bool replaced_ = false;             // planned_ is new, so run() begins with it again
  WorldTime over_at_ = 0;
  WorldTime others_over_at_ = 0;
  std::shared_ptr<const LastingFault> sick_;  // the last one that has begun
  WorldTime sick_until_ = 0;
  std::vector<Started> started_;  // by server
  std::vector<Laid> ambushes_;
  std::vector<std::shared_ptr<const GapAmbush>> gap_ambushes_;
  std::vector<Sprung> sprung_;  // about to strike
  fiber::Condition ambushed_;
  Cues cues_{world_, targets_, [this] { return striking() && may_strike(); },
             [this](const Fault& fault) { apply(fault); }};
};

}  // namespace mneme::sim
