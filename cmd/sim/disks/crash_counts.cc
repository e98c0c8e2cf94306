#include "cmd/sim/disks/crash_counts.h"

#include <fmt/format.h>

#include <algorithm>
#include <nlohmann/json.hpp>
#include <utility>

#include "cmd/common/text_layout.h"

namespace mneme::cmd {

namespace {

constexpr std::pair<const char*, uint64_t CrashCounts::*> kCrashFields[] = {
    {"points", &CrashCounts::points},
    {"points_done", &CrashCounts::points_done},
    {"points_failed", &CrashCounts::points_failed},
    {"points_beyond_bound", &CrashCounts::points_beyond_bound},
    {"disk_states", &CrashCounts::disk_states},
    {"disk_states_failed", &CrashCounts::disk_states_failed},
    {"runs_without_verdict", &CrashCounts::runs_without_verdict},
    {"most_disk_states", &CrashCounts::most_disk_states},
    {"changes_in_setup", &CrashCounts::changes_in_setup},
    {"changes_left_over", &CrashCounts::changes_left_over},
    {"second_points_seen", &CrashCounts::second_points_seen},
    {"second_points", &CrashCounts::second_points},
    {"second_points_done", &CrashCounts::second_points_done},
    {"second_points_failed", &CrashCounts::second_points_failed},
    {"second_points_missed", &CrashCounts::second_points_missed},
    {"second_disk_states", &CrashCounts::second_disk_states}};

std::string headline_of(const CrashCounts& c) {
  if (c.points_done == 0) return "no crash point was checked";
  const bool has_states = c.most_disk_states > 0;
  if (c.points_failed > 0)
    return fmt::format(
        "{} of {} crash points{} do not recover", grouped(c.points_failed), grouped(c.points_done),
        has_states ? fmt::format(" and {} of {} disk states", grouped(c.disk_states_failed), grouped(c.disk_states))
                   : "");
  if (c.second_points_failed > 0)
    return fmt::format("{} of {} crash points within recoveries do not recover", grouped(c.second_points_failed),
                       grouped(c.second_points_done));
  const std::string states = has_states ? fmt::format(" and {}{} disk states", grouped(c.disk_states),
                                                      c.points_beyond_bound > 0 ? " of their" : "")
                                        : "";
  if (c.runs_without_verdict > 0) return fmt::format("none of {} crash points{} fails", grouped(c.points_done), states);
  return fmt::format("{} {} crash points{} recover", c.points_done == c.points ? "all" : grouped(c.points_done) + " of",
                     grouped(c.points), states);
}

}  // namespace

nlohmann::ordered_json CrashCounts::to_json() const {
  nlohmann::ordered_json object;
  for (const auto& [name, field] : kCrashFields) object[name] = this->*field;
  return object;
}

CrashCounts CrashCounts::from(const nlohmann::ordered_json& object) {
  CrashCounts counts;
  for (const auto& [name, field] : kCrashFields)
    if (object.contains(name) || !std::string_view(name).starts_with("second_"))  // earlier releases lack these
      counts.*field = object.at(name).get<uint64_t>();
  return counts;
}

bool CrashCounts::is_same_in_all_parts(std::string_view field) {
  return field == "most_disk_states" || field == "changes_in_setup" || field == "changes_left_over";
}

std::string CrashCounts::in_words() const {
  std::string text = headline_of(*this) + "\n";
  if (const uint64_t reached = second_points_done - std::min(second_points_done, second_points_missed); reached > 0)
    text += fmt::format("  depth 2: a second crash at {} of {} points in the recoveries, with {} disk states\n",
                        grouped(reached), grouped(second_points_seen), grouped(second_disk_states));
  else if (points_done > 0)
    text += "  depth 1: no recovery was crashed\n";
  const auto left_out = [&](uint64_t count, std::string_view before, std::string_view after) {
    if (count > 0) text += fmt::format("  left out: {}{} {}\n", before, grouped(count), after);
  };
  if (most_disk_states == 0 && points > 0) text += "  left out: power losses, because the scenario has only kills\n";
  left_out(points_beyond_bound, fmt::format("disk states beyond {} at ", most_disk_states),
           "crash points; --disk-states raises the bound");
  left_out(points - points_done, "", "crash points, because the command was stopped");
  left_out(changes_in_setup, "", "changes of files during the setup");
  left_out(changes_left_over, "the last ", "changes of files; shorten `duration`");
  left_out(runs_without_verdict, "", "runs that have no verdict");
  return text;
}

}  // namespace mneme::cmd
