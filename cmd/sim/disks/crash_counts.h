// The sums of `sim --crash-points`, and its verdict in words.
#pragma once

#include <cstdint>
#include <nlohmann/json_fwd.hpp>
#include <string>
#include <string_view>

namespace mneme::cmd {

// Counts over all seeds, for the part of the crash points that --shard selects.
struct CrashCounts {
  uint64_t points = 0;
  uint64_t points_done = 0;    // Points whose runs have all ended.
  uint64_t points_failed = 0;  // Points at which the kill or any disk state failed.
  uint64_t points_beyond_bound = 0;
  uint64_t disk_states = 0;
  uint64_t disk_states_failed = 0;
  uint64_t runs_without_verdict = 0;
  uint64_t most_disk_states = 0;   // The bound on disk states at one point, or 0 if there are only kills.
  uint64_t changes_in_setup = 0;   // File changes during the setup, which are not crash points.
  uint64_t changes_left_over = 0;  // File changes beyond sim::FileReport::kMaxChanges, which are not either.
  // Second crashes, in the recoveries from the first ones.
  uint64_t second_points_seen = 0;
  uint64_t second_points = 0;  // The points chosen among second_points_seen.
  uint64_t second_points_done = 0;
  uint64_t second_points_failed = 0;
  uint64_t second_points_missed = 0;  // Points that are done, but that the repeated run did not reach.
  uint64_t second_disk_states = 0;

  // The field "crash_points" of --json. from() throws nlohmann::json::exception if a number is missing.
  nlohmann::ordered_json to_json() const;
  static CrashCounts from(const nlohmann::ordered_json& object);
  static bool is_same_in_all_parts(std::string_view field);

  // "all 412 crash points and 3,180 disk states recover", and an indented line for each thing that was left out.
  std::string in_words() const;
};

}  // namespace mneme::cmd
