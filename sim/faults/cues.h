// Watches the servers' changes of files, and lets those faults strike that wait for a gap between two changes: faults
// with a cue (cue.h), and aimed crashes, which take the nth gap after their time and get its cue.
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
  // `strike` is called in a fiber of the world. Sets RunTrace::before_change; `may_strike` is asked there.
  Cues(World& world, const FaultTargets& targets, std::function<bool()> may_strike,
       std::function<void(const Fault&)> strike);
  Cues(const Cues&) = delete;

  // Call when the faults begin. Takes those with a cue out of `faults`. Spawns in `scope`, the world's.
  void begin(fiber::Scope& scope, std::vector<FaultPtr>& faults);
  // Call at the time of a crash whose `gap` is not 0.
  void aim(const Crash& crash);

  FileSurvey survey;  // set before begin()
  FileReport report;

 private:
  // A fault on its way. The event is the moment at which it strikes.
  struct Waiting : Event {
    Waiting(World& world, std::shared_ptr<Fault> its_fault)
        : Event(EventKind::kFault, 0), fault(std::move(its_fault)), woken(world.scheduler()) {}
    void happen() override;
    uint32_t server() const { return fault->cue && fault->cue->server != 0 ? fault->cue->server : fault->server; }

    std::shared_ptr<Fault> fault;
    fiber::Condition woken;
    uint32_t gaps_left = 0;  // of an aimed crash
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
  fiber::Scope* scope_ = nullptr;                                              // null before begin()
  bool counts_changes_ = false;                                                // only if somebody needs the counts
  uint64_t changing_servers_ = 0;                                              // bit n: server n has changed a file
  std::map<std::tuple<uint32_t, std::string, std::string>, uint32_t> counts_;  // by Cue::server, `what` and `path`
  uint32_t recovering_ = 0;  // the server of FileSurvey::changes_after_crash
  std::list<Waiting> waiting_;
};

}  // namespace mneme::sim
