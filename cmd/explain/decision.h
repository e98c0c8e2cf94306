// When a failure was decided: the moment from which on it could no longer be avoided, for `mneme explain` and `shrink`.
//
// A continuation repeats the failing run up to some moment. From there on, it draws latencies, timers, the schedule and
// disk damage anew (sim::Redraw). The share of continuations that fail in the same way is the probability of the
// failure at that moment. The failure is decided where this share becomes nearly 1:
//
//   share     1/8           2/8    8/8           8/8
//   time    --+-------------+------+-------------+------ violation
//                           n4 became leader
//
// A bisection finds this place, first among the faults and the notable log lines of the servers, then among all lines
// that can decide something. Routine, such as the close of a connection, cannot: it only follows the deciding event.
#pragma once

#include <nlohmann/json_fwd.hpp>
#include <optional>
#include <string>
#include <utility>
#include <vector>

#include "cmd/explain/explain.h"

namespace mneme::cmd {

// What happened: "n4 became leader of group 3, term 3".
struct TimedText {
  sim::WorldTime at;
  std::string text;
};

struct Decision {
  std::optional<TimedText> at;         // none: with these faults and operations, nearly all runs fail
  std::optional<sim::Recipe> passing;  // of the continuations that pass, the one that leaves the run last
  std::optional<TimedText> neighbour;  // its first difference
  std::vector<std::pair<sim::WorldTime, double>> probability;  // by time
};

// `run`: the failing run of `recipe`. Nothing: the run is too long to be repeated many times, or the pool has stopped.
// Blocks the thread. The result does not depend on the pool's number of processes.
std::optional<Decision> find_decision(const RecordedRun& run, const Story& story, const sim::Recipe& recipe,
                                      TrialPool& pool);

// {"s": 3.096, "text": "n4 became leader of group 3, term 3"}, or null.
nlohmann::ordered_json to_json(const std::optional<TimedText>& moment);
// "decided at 3.096 s: n4 became leader of group 3, term 3"
std::string in_words(const Decision& decision);

}  // namespace mneme::cmd
