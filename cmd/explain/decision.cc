#include "cmd/explain/decision.h"

#include <fmt/format.h>

#include <algorithm>
#include <map>
#include <nlohmann/json.hpp>
#include <tuple>

#include "cmd/common/word_match.h"
#include "cmd/sim/trial_pool.h"
#include "core/base/text.h"

namespace mneme::cmd {

namespace {

constexpr uint64_t kContinuations = 8;    // from one moment on
constexpr uint64_t kMostPassing = 1;      // of these, if the failure is decided
constexpr uint64_t kFewest = 6;           // so many suffice if more pass
constexpr size_t kMostMoments = 12;       // limits the costs
constexpr uint64_t kMostEvents = 60'000;  // of the run, for the same reason

// The continuations from one moment on, judged in the order of their numbers. So the result does not depend on which of
// them ends first.
struct Tried {
  uint64_t runs = 0;
  uint64_t passing = 0;
  uint64_t first_passing = 0;  // see sim::Redraw::nth; 0: none
  bool stopped = false;        // by the pool, so the numbers mean nothing

  bool decided() const { return passing <= kMostPassing; }
};

Tried continue_from(sim::WorldTime moment, const sim::Recipe& failing, const sim::RunResult& failed, TrialPool& pool) {
  Tried tried;
  auto continuation = [&](size_t nth) {
    sim::Recipe recipe = failing;
    recipe.redraw = {moment, nth + 1};
    return recipe;
  };
  auto take = [&](size_t, const sim::RunResult& result) {
    ++tried.runs;
    tried.passing += sim::signature_of(result) != sim::signature_of(failed);
    if (result.verdict == sim::RunVerdict::kPassed && tried.first_passing == 0) tried.first_passing = tried.runs;
    return tried.decided() || tried.runs < kFewest;
  };
  tried.stopped = !pool({kContinuations, continuation, take});
  return tried;
}

bool is_of_server(const RecordedRun& run, const LogLine& line) { return line.actor > 0 && line.actor <= run.servers; }
bool is_notable(const LogLine& line) { return line.level >= env::Level::kNotice; }

constexpr std::string_view kLatency = ", sent ";  // in the line of a message that arrives

// False for lines that any run has, whatever its outcome: connections that end, retransmissions, system calls of
// guests.
bool can_decide(const RecordedRun& run, const LogLine& line) {
  if (line.is_fault() || line.is(env::TraceEvent::kCall)) return true;
  if (line.area == "net") return line.text.contains(kLatency);
  return is_of_server(run, line) && line.area != "call" && !line.is(env::TraceEvent::kRoutine) &&
         !line.is(env::TraceEvent::kPeerProblem);
}

// Returns the name that the sender has given to the message of this line; may be empty.
std::string message_name(const LogLine& line) {
  const size_t at = line.text.find(" (");
  return line.area != "net" || at == line.text.npos ? "" : line.text.substr(at + 2, line.text.size() - at - 3);
}

// Says what a machine did. Messages become "n2 receives from n1: 49 bytes, sent 1281 us ago" and, if the trace tells
// their content, "n2 receives for group 3: append term 3".
std::string in_words(const RecordedRun& run, const LogLine& line) {
  const std::string &machine = run.machines[line.actor], &text = line.text;
  if (line.actor == 0) return fault_in_words(text);
  if (const std::string name = message_name(line); !name.empty() && text.contains(kLatency))
    return fmt::format("{} receives from {}: {}", machine, text.substr(0, text.find(' ')), name);
  const size_t colon = text.find(": "), arrow = text.find("->");
  if (colon == text.npos || arrow == text.npos || (line.area != "net" && arrow < colon))
    return fmt::format("{} {}", machine, text);
  if (line.area == "net")  // "n1 -> n2 connection 7: 49 bytes, sent 1281 us ago"
    return fmt::format("{} receives from {}: {}", machine, text.substr(0, text.find(' ')), text.substr(colon + 2));
  // "group 3: 1.1->2.1 append term 3"
  return fmt::format("{} receives for {}: {}", machine, text.substr(0, colon), text.substr(text.find(' ', arrow) + 1));
}

// Returns the most important of the lines at this time.
TimedText line_at(const RecordedRun& run, const Story& story, sim::WorldTime at) {
  auto weight = [&](const LogLine& line) {
    return std::tuple(line.is_fault(), line.level, story.concerns(line.text), line.area == "draw", line.area != "net");
  };
  const LogLine* best = nullptr;
  for (const LogLine& line : run.lines)
    if (line.at == at && can_decide(run, line) && (!best || weight(line) > weight(*best))) best = &line;
  return {at, best ? in_words(run, *best) : "the run begins"};
}

// How much a line tells about what a machine does: 2 for notable lines of servers and for operations of clients, 0 for
// messages and files.
int importance(const RecordedRun& run, const LogLine& line) {
  if (line.area == "net" || line.area == "disk" || line.area == "draw") return 0;
  return is_of_server(run, line) ? 1 + is_notable(line) : line.area == "client" ? 2 : 0;
}

// Finds the first line in `passing` that the failing run does not have at this place. Lines of different machines come
// in any order, so each machine is compared by itself.
std::optional<TimedText> first_difference(const RecordedRun& failing, const RecordedRun& passing, const Story& story) {
  for (int least = 2; least >= 0; --least) {
    auto lines_of = [&](const RecordedRun& run, uint32_t actor) {
      std::vector<const LogLine*> lines;
      for (const LogLine& line : run.lines)
        if (line.actor == actor && importance(run, line) >= least && line.area != "process" &&
            (line.area == "client" || can_decide(run, line)) && story.concerns(line.text))
          lines.push_back(&line);
      return lines;
    };
    auto without_latency = [](const LogLine* line) {
      return line->text.substr(0, line->text.find(kLatency)) + message_name(*line);
    };
    const LogLine* first = nullptr;
    for (uint32_t actor = 1; actor < failing.machines.size(); ++actor) {
      const std::vector<const LogLine*> lines = lines_of(passing, actor), others = lines_of(failing, actor);
      const auto differs = std::ranges::mismatch(lines, others, {}, without_latency, without_latency).in1;
      if (differs != lines.end() && (!first || (*differs)->at < first->at)) first = *differs;
    }
    if (first && (first->at <= story.violated || least == 0)) return TimedText{first->at, in_words(passing, *first)};
  }
  return {};
}

}  // namespace

std::optional<Decision> find_decision(const RecordedRun& run, const Story& story, const sim::Recipe& recipe,
                                      TrialPool& pool) {
  const sim::RunResult& result = run.outcome.result;
  if (result.events > kMostEvents || result.property == "hang") return {};
  std::map<sim::WorldTime, Tried> tried;
  auto decided = [&](sim::WorldTime at) { return (tried[at] = continue_from(at, recipe, result, pool)).decided(); };
  auto stopped = [&] { return std::ranges::any_of(tried, [](const auto& one) { return one.second.stopped; }); };

  // At `low` the failure can be avoided, at `high` it is decided.
  sim::WorldTime low = 0, high = story.violated + 1;
  if (decided(0)) high = 0;
  // If the part of the system is known, lines that do not name it are background work, such as pings.
  auto matters = [&](const LogLine& line) {
    const bool named =
        std::ranges::any_of(story.parts, [&](const std::string& part) { return names(line.text, part); });
    return can_decide(run, line) && story.concerns(line.text) &&
           (story.parts.empty() || named || is_notable(line) || line.area == "draw");
  };
  for (const bool notable : {true, false}) {
    std::vector<sim::WorldTime> times;
    for (const LogLine& line : run.lines)
      if (matters(line) && is_notable(line) >= notable && line.at > low && line.at < high &&
          (times.empty() || line.at > times.back()))
        times.push_back(line.at);
    // Most failures are decided at a notable line, so the second search begins right after it.
    size_t reach = notable ? times.size() : 1;
    for (size_t from = 0, to = times.size(); from < to && tried.size() < kMostMoments && !stopped();) {
      const size_t middle = from + std::min(reach, to - from) / 2;
      if (decided(times[middle])) {
        high = times[to = middle];
      } else {
        low = times[middle];
        from = middle + 1;
        reach *= 4;
      }
    }
  }

  if (stopped()) return {};
  Decision decision;
  if (high > 0) decision.at = line_at(run, story, low);
  sim::Recipe passing = recipe;
  for (const auto& [at, continuations] : tried) {
    decision.probability.emplace_back(
        at, static_cast<double>(continuations.runs - continuations.passing) / static_cast<double>(continuations.runs));
    if (continuations.first_passing > 0) passing.redraw = {at, continuations.first_passing};
  }
  decision.probability.emplace_back(story.violated, 1);
  if (passing.redraw.nth == 0) return decision;
  decision.passing = passing;
  if (const auto recorded = record_run(passing, pool)) decision.neighbour = first_difference(run, *recorded, story);
  return decision;
}

nlohmann::ordered_json to_json(const std::optional<TimedText>& moment) {
  if (!moment) return nullptr;
  return {{"s", static_cast<double>(moment->at) / 1e9}, {"text", moment->text}};
}

std::string in_words(const Decision& decision) {
  return decision.at ? fmt::format("decided at {}: {}", format_seconds(decision.at->at), decision.at->text)
                     : "decided from the start: it fails with nearly any timing";
}

}  // namespace mneme::cmd
