// The part of a run that a system of stock programs (sim/guest) controls, beyond what Builder offers. The Builder that
// System::build() receives is also a RunControl.
//
// With a setup, a run has these phases:
//
//   boot ... setup ... | faults, for `duration` | healed: the clients end within `heal_timeout`
//                      ^ RunResult::faults_began
//
// The times of a drawn plan count from the end of the setup. A written plan has times of the world, as the trace does,
// and its faults are left out if they are due during the setup; such a run does not pass. A long outage
// delays the healing (sim/faults/long_outage.h).
#pragma once

#include <functional>
#include <optional>

#include "sim/run/system.h"

namespace mneme::sim {

class RunControl {
 public:
  // Call in build(). Faults wait until `is_set_up` returns true, or a violation is reported; the system must cause one
  // of the two. Until then, Builder::faults_end() is INT64_MAX.
  virtual void delay_faults(std::function<bool()> is_set_up) = 0;
  // Call in build(). Lets long outages delay the healing, and draws faults as stock programs need them. `named` becomes
  // FaultTargets::named.
  virtual void plan_faults_for_guests(uint64_t named) = 0;
  // Call in build(). Makes it an error to ask for this kind of fault. `reason` follows "KIND cannot strike: ".
  virtual void rule_out(std::string_view kind, std::string reason) = 0;
  // Returns the length of the longest outage that the healing waits for, or 0 if there is none or the faults have not
  // begun.
  virtual WorldTime long_outage() const = 0;
  // True while `duration` is over and a long outage goes on.
  virtual bool is_in_overtime() const = 0;
  // Like Builder::servers() and clients(), for one machine with exactly this name.
  virtual void server(std::string name, Builder::Program program) = 0;
  virtual void client(std::string name, Builder::Program program) = 0;
  // Heals everything, starts the servers that are down, and lets no fault strike for `time`. Does not suspend.
  virtual void stop_faults_for(WorldTime time) = 0;
  // The returned list becomes RunResult::assertions.
  virtual std::vector<AssertionCount>& assertions() = 0;
  // The list from stalls() becomes RunResult::stalls. written_stalls() returns PlanEdits::stalls.
  virtual std::vector<std::string>& stalls() = 0;
  virtual const std::optional<std::set<std::string>>& written_stalls() const = 0;
  // Like Builder::violated(), with details.
  virtual void report(Verdict violation) = 0;
  // Restarts `heal_timeout`.
  virtual void extend_healing() = 0;
  // Returns the time at which all faults that have struck so far are over, or nullopt if none has struck.
  virtual std::optional<WorldTime> faults_over_at() const = 0;
  // True if a fault has damaged the disk of this server for good.
  virtual bool is_damaged(uint32_t server) const = 0;
  // After this call, a server's power loss calls `spread`, which calls `cut_power` for that server and for any others.
  // The others start again when that server does.
  using SpreadPowerLoss = std::function<void(uint32_t server, const std::function<void(uint32_t)>& cut_power)>;
  virtual void spread_power_losses(const SpreadPowerLoss& /*spread*/) {}

 protected:
  ~RunControl() = default;
};

}  // namespace mneme::sim
