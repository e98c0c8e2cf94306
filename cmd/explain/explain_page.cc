#include <algorithm>
#include <map>
#include <nlohmann/json.hpp>

#include "cmd/common/word_match.h"
#include "cmd/explain/explain.h"
#include "core/base/text.h"
#include "sim/run/models.h"

namespace mneme::cmd {

namespace {

constexpr size_t kMostBytes = 800'000;                       // of the log lines and states of one run
constexpr size_t kMostClients = 6;                           // if the operations of the violation are unknown
constexpr sim::WorldTime kBefore = 500 * sim::kMillisecond;  // what the page shows of the time before the story
constexpr sim::WorldTime kAfter = 20 * sim::kMillisecond;    // and of the passing run after its first difference

// Without '<', the text cannot end the script element that contains it.
std::string as_script(const nlohmann::ordered_json& json) {
  std::string data;
  for (char c : json.dump(-1, ' ', true, nlohmann::ordered_json::error_handler_t::replace))
    if (c == '<')
      data += "\\u003c";
    else
      data += c;
  return data;
}

// Chooses the lines for the diagram: messages, and what concerns the violated keys.
class PageLines {
 public:
  // Chooses lines of `shown` up to the time `until`, for the lanes that the failing `run` needs.
  PageLines(const RecordedRun& run, const Story& story, const RecordedRun& shown, sim::WorldTime until)
      : run_(shown), story_(story), until_(until) {
    for (const sim::Evidence& one : run.outcome.result.evidence)
      clients_.push_back(one.text.substr(0, one.text.find(' ')));
    for (const Step& step : story.steps)
      if (step.kind == Step::Kind::kContext && clients_.size() < kMostClients &&
          std::ranges::count(clients_, step.machine) == 0)
        clients_.push_back(step.machine);
    for (const LogLine& line : run.lines)  // such as the commands of a test template
      if (line.area == "output" && line.actor > run.servers && run.outcome.result.evidence.empty() &&
          clients_.size() < kMostClients && std::ranges::count(clients_, run.machines[line.actor]) == 0)
        clients_.push_back(run.machines[line.actor]);
    if (!clients_.empty()) return;
    // Clients have numbers; machines without one, such as an operator, only support the run.
    for (size_t actor = run.servers + 1; actor < run.machines.size() && clients_.size() < kMostClients; ++actor)
      if (is_digit(run.machines[actor].back()) && std::ranges::any_of(run.lines, [&](const LogLine& line) {
            return line.actor == actor && line.area == "net";
          }))
        clients_.push_back(run.machines[actor]);
  }

  bool has_lane(uint32_t actor) const {
    return (actor > 0 && actor <= run_.servers) || std::ranges::find(clients_, run_.machines[actor]) != clients_.end();
  }

  // Returns the last of the chosen lines, as many as fit. Adds their states to `states`.
  nlohmann::ordered_json to_json(std::vector<std::string>& states) const {
    using Json = nlohmann::ordered_json;
    size_t bytes = 0;
    auto count = [&](const Json& json) { bytes += as_script(json).size() + 1; };
    std::map<int, int> places{{-1, -1}};  // in `states`, by place in the run's
    auto place_of = [&](int state) {
      const auto [place, is_new] = places.try_emplace(state, static_cast<int>(states.size()));
      if (is_new) count(states.emplace_back(about_story(run_.states[static_cast<size_t>(state)])));
      return place->second;
    };
    std::vector<Json> lines;
    for (size_t i = run_.lines.size(); i-- > 0 && bytes < kMostBytes;) {
      if (!has(i)) continue;
      const LogLine& line = run_.lines[i];
      Json& fields = lines.emplace_back(Json::array({line.at / 1000, line.actor, line.area, line.text.substr(0, 400),
                                                     place_of(line.before), place_of(line.after)}));
      if (line.changes_leader())
        fields.push_back({{"leads", line.is(env::TraceEvent::kBecameLeader)},
                          {"part", line.event.part.substr(0, 400)},
                          {"term", line.event.term}});
      count(fields);
    }
    std::ranges::reverse(lines);
    return lines;
  }

 private:
  std::string about_story(std::string_view state) const {
    constexpr size_t kMostStateBytes = 4000;
    return story_.lines_that_concern(state).substr(0, kMostStateBytes);
  }

  bool has(size_t i) const {
    const LogLine& line = run_.lines[i];
    if (line.at > until_ || line.area == "draw" || line.area == "call") return false;
    if (line.at < story_.from - kBefore)  // who runs and who leads when the diagram begins
      return line.actor > 0 && line.actor <= run_.servers &&
             (line.area == "process" || (line.changes_leader() && story_.concerns(line.text)));
    if (line.actor == 0) return line.area != "verdict";
    if (!has_lane(line.actor)) return false;
    if (line.area == "net") return has_message(i);
    if (line.actor > run_.servers || story_.parts.empty()) return true;
    return line.level >= env::Level::kNotice ? story_.concerns(line.text) : names_part(line.text);
  }

  bool names_part(std::string_view text) const {
    return std::ranges::any_of(story_.parts, [&](const std::string& part) { return names(text, part); });
  }
  // Between servers, the lines after a message tell what was in it.
  bool has_message(size_t i) const {
    const LogLine& line = run_.lines[i];
    const std::string from = line.text.substr(0, line.text.find(' '));
    const auto sender = std::ranges::find(run_.machines, from) - run_.machines.begin();
    if (sender == std::ssize(run_.machines) || !has_lane(static_cast<uint32_t>(sender))) return false;
    if (sender > run_.servers || line.actor > run_.servers || story_.parts.empty()) return true;
    if (line.text.ends_with(')')) return story_.concerns(line.text);  // the sender has named the message
    if (line.text.ends_with("lost, to be sent again")) return true;
    for (size_t next = i + 1; next < run_.lines.size(); ++next) {
      const LogLine& after = run_.lines[next];
      if (after.at > line.at + sim::kMillisecond) return false;
      if (after.actor != line.actor) continue;
      if (after.area == "net" && after.text.starts_with(from + " ")) return false;
      if (names_part(after.text) && after.text.contains("->")) return true;
    }
    return false;
  }

  const RecordedRun& run_;
  const Story& story_;
  const sim::WorldTime until_;
  std::vector<std::string> clients_;
};

}  // namespace

std::string explain_page(const RecordedRun& run, const RecordedRun* passing, const Story& story,
                         nlohmann::ordered_json summary) {
  using Json = nlohmann::ordered_json;
  const PageLines chosen(run, story, run, story.violated);
  summary["lanes"] = Json::array();
  for (uint32_t actor = 1; actor < run.machines.size(); ++actor)
    if (chosen.has_lane(actor)) summary["lanes"].push_back({{"actor", actor}, {"name", run.machines[actor]}});
  summary["servers"] = run.servers;
  summary["parts"] = story.parts;
  summary["from_us"] = story.from / 1000;
  summary["violated_us"] = story.violated / 1000;
  summary["evidence"] = Json::array();
  for (const sim::Evidence& one : run.outcome.result.evidence) {
    Json points = Json::array();
    for (const sim::Effect& effect : one.effects)
      points.push_back({{"us", effect.at / 1000}, {"actor", effect.server}, {"text", effect.text}});
    summary["evidence"].push_back({{"text", one.text},
                                   {"reply", one.reply},
                                   {"possible", one.possible},
                                   {"called_us", one.called / 1000},
                                   {"returned_us", one.returned < 0 ? -1 : one.returned / 1000},
                                   {"points", points}});
  }
  std::vector<std::string> states;
  summary["lines"] = chosen.to_json(states);
  summary["passing"] = nullptr;
  if (passing) {
    const auto differs = static_cast<sim::WorldTime>(summary["neighbour"]["s"].get<double>() * 1e9);
    const sim::WorldTime until = std::max(story.violated, differs) + kAfter;
    summary["passing"] = {{"lines", PageLines(run, story, *passing, until).to_json(states)},
                          {"until_us", until / 1000}};
  }
  summary["states"] = std::move(states);

  std::string page(kPageTemplate);
  const auto fill = [&](std::string_view mark, const std::string& text) {
    page.replace(page.find(mark), mark.size(), text);
  };
  // From the end of the page to its start, so that a mark in a user's text is never the first.
  fill("{{run}}", as_script(summary));
  fill("{{cycle}}", sim::cycle_figure(run.outcome.result.evidence));
  return page;
}

}  // namespace mneme::cmd
