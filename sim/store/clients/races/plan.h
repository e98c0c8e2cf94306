// Draws all that the connections of one race send. The commands, the way in which they travel, their connections and
// their databases are drawn independently, so that any of them meet.
#pragma once

#include "sim/store/clients/races/arena.h"

namespace mneme::sim::races {

struct PlannedUnit {
  Way way = Way::kAlone;
  std::vector<Command> commands;
  bool is_guarded = false;     // A transaction that follows a WATCH.
  bool declares_keys = false;  // A script that has its keys in KEYS.
  size_t numbered_copies = 0;  // If not 0, the unit gets a number in the session, and is sent so often.
};

struct Pipeline {
  Duration pause = {};  // The time before it is sent.
  std::vector<PlannedUnit> units;
};

struct Racer {
  bool is_resp3 = false;
  bool has_session = false;
  bool reads_from_followers = false;
  bool is_limited = false;  // Logs in as RacePlan::user.
  std::vector<Pipeline> pipelines;
};

struct RacePlan {
  std::vector<Command> setup;  // Makes the data. Ends with the brief times to live, if there are any.
  std::vector<Racer> racers;

  std::vector<uint8_t> databases;  // Those that the race uses.
  Words named_keys;                // The keys that the racers name.
  Words further_keys;              // Keys that only fill an index.
  Words indexes;                   // The names that indexes may have. The setup creates the first one.
  std::string user;                // If not empty, the last racer only takes the right to write from this user.
  bool has_brief_lives = false;
};

inline constexpr Duration kLongestBriefLife = 128ms;

[[nodiscard]] RacePlan draw_race(const Arena& arena, uint64_t seed);

}  // namespace mneme::sim::races
