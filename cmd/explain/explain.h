// What happened in a failing run, for `mneme explain`: the few log lines that tell it, out of the complete trace.
#pragma once

#include <nlohmann/json_fwd.hpp>
#include <optional>
#include <set>
#include <string>
#include <string_view>
#include <vector>

#include "cmd/sim/trial_pool.h"
#include "sim/run/necessity.h"

namespace mneme::cmd {

struct LogLine {
  sim::WorldTime at;
  uint32_t actor;  // number of the machine; 0: the world
  env::Level level;
  std::string area;
  std::string text;
  env::TraceEvent event = {};
  // The server's state before and after the event, as places in RecordedRun::states; -1: not recorded.
  int before = -1;
  int after = -1;

  bool is(env::TraceEvent::Kind kind) const { return event.kind == kind; }
  // An ambush is not a fault by itself: what it does when it strikes has a line of its own.
  bool is_fault() const { return actor == 0 && area == "fault" && !is(env::TraceEvent::kAmbushLaid); }
  bool changes_leader() const { return is(env::TraceEvent::kBecameLeader) || is(env::TraceEvent::kLostLeadership); }
};

struct RecordedLoss {
  sim::WorldTime at;
  uint32_t actor;
  sim::DiskLoss loss;
  bool was_read = false;  // afterwards, by a stock program
};

struct RecordedRun {
  SeedOutcome outcome;
  std::vector<std::string> machines = {"world"};  // by number
  std::vector<LogLine> lines = {};                // all of the run, in the order of their times
  uint32_t servers = 0;                           // the first machines
  std::vector<std::string> states = {};
  std::vector<RecordedLoss> losses = {};  // in the order of their times
};
// Runs the recipe in a process of its own, and keeps its trace. With `keys`, also keeps the states of the
// servers, including their values of these keys. Nothing: the pool has stopped the run.
std::optional<RecordedRun> record_run(const sim::Recipe& recipe, TrialPool& pool,
                                      const std::vector<std::string>* keys = nullptr);
// The fault's text and, if it did less than that says, the reason: "bit rot on n1, but there is no file to damage".
std::string as_struck(const RecordedRun& run, const sim::Fault& fault);

// One step of the story.
struct Step {
  // The least important first. kOperation shows the violation, and kEffect is where a server executed such an
  // operation. kContext is another operation of the plan.
  enum class Kind : uint8_t { kOther, kRestart, kContext, kElection, kEffect, kFault, kOperation };
  sim::WorldTime at;
  Kind kind;
  std::string machine;  // empty: several, or none
  std::string text;
  std::string note = {};  // "needed, for at least 0.31s", "possible: 7 or 9"
};

struct Story {
  sim::WorldTime from = 0;  // when the first operation that shows the violation was called, or the first fault struck
  sim::WorldTime violated = 0;     // nothing after this time matters
  std::vector<std::string> keys;   // of the violation
  std::vector<std::string> parts;  // of the system that have these keys, see sim::Evidence
  std::vector<Step> steps;
  std::set<std::string> needless_syncs;  // see losses.h

  // False if the line is about another part of the system.
  bool concerns(std::string_view text) const;
  // Leaves out the lines about other parts of the system, and the lines that are indented below them.
  std::string lines_that_concern(std::string_view lines) const;
};
Story tell(const RecordedRun& run);
// Adds the notes to the faults of the story, and the plan's other operations as steps.
void add_necessity(Story& story, const RecordedRun& run, const sim::Draft& plan, const sim::Necessity& notes);

// "2 of 38 faults and 3 of 412 operations, and 1 closing operation"
std::string share_of_plan(sim::PlanSize needed, sim::PlanSize planned, const RecordedRun& run);
// Rewrites a fault's text for people: "{n1,n2,n3}" becomes "n1 to n3", and "for 0.000 s" becomes "for an instant".
std::string fault_in_words(std::string text);

std::string_view name_of(Step::Kind kind);

// The page without its data, which replaces "{{run}}". The build makes it from cmd/explain/page
// (cmd/cmake/embed_page.cmake).
extern const std::string_view kPageTemplate;
// Returns the page of --html. `summary`: what the page says above the diagram. `passing`: the nearest run that
// passes; may be null.
std::string explain_page(const RecordedRun& run, const RecordedRun* passing, const Story& story,
                         nlohmann::ordered_json summary);

}  // namespace mneme::cmd
