// Watches the servers' changes of files, and triggers the faults that wait for a gap between two changes. These are
// faults with a cue (cue.h), and aimed crashes. An aimed crash strikes in the nth gap after its planned time, and gets
// the cue of that gap.
#pragma once

#include <functional>
#include <list>
#include <map>
#include <tuple>

#include "core/fiber/sync.h"
#include "sim/faults/fault.h"
#include "sim/world/world.h"

namespace mneme::sim {

class Cues {
 public:
  // Sets RunTrace::before_change, and calls `may_strike` from that hook. `strike` is called in a fiber of the world.
  Cues(World& world, const FaultTargets& targets, std::function<bool()> may_strike,
       std::function<void(const Fault&)> strike);
  Cues(const Cues&) = delete;

  // Call when the faults begin. Takes the faults with a cue out of `faults`. Spawns fibers in `scope`, which is the
  // world's scope.
  void begin(fiber::Scope& scope, std::vector<FaultPtr>& faults);
  // Call at the time of a crash whose `gap` is not 0.
  void aim(const Crash& crash);

  FileSurvey survey;  // set before begin()
  FileReport report;

 private:
  // A pending fault. The event is the moment at which it strikes.
  struct Waiting : Event {
    Waiting(World& world, std::shared_ptr<Fault> its_fault)
        : Event(EventKind::kFault, 0), fault(std::move(its_fault)), woken(world.scheduler()) {}
    void happen() override;
    uint32_t server() const { return fault->cue && fault->cue->server != 0 ? fault->cue->server : fault->server; }

    std::shared_ptr<Fault> fault;
    fiber::Condition woken;
    uint32_t gaps_left = 0;  // For an aimed crash: how many more changes it waits for.
    bool among_names = false;
    bool is_in_gap = false;  // the change of its cue has been made
    bool is_due = false;
  };

  Waiting& add(const Fault& fault);
  void strike(const Waiting& waiting);
  bool before_change(uint32_t server, const RunTrace::Step& step);
  void gap_opens(const Cue& cue);

  World& world_;
  const FaultTargets& targets_;
  const std::function<bool()> may_strike_;
  const std::function<void(const Fault&)> strike_;
  fiber::Scope* scope_ = nullptr;  // null before begin()
  bool counts_changes_ = false;    // True if a survey, a cue or an aimed crash needs counts_.
  uint64_t changing_servers_ = 0;  // bit n: server n has changed a file
  // The number of changes, keyed by Cue::server, `what` and `path`.
  std::map<std::tuple<uint32_t, std::string, std::string>, uint32_t> counts_;
  uint32_t recovering_ = 0;  // The server whose changes FileSurvey::changes_after_crash asks for.
  std::list<Waiting> waiting_;
};

}  // namespace mneme::sim
