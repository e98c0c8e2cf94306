// What the connections of a race have sent and received. race.h says what a race is.
#pragma once

#include <optional>
#include <span>
#include <vector>

#include "core/kv/rows/command.h"
#include "core/protocol/reply_reader.h"
#include "sim/store/model/history.h"

namespace mneme::sim::races {

struct Command {
  // `words` must be a command that clients may send, with the right number of arguments.
  Command(Words words, uint8_t database);

  Words words;
  uint8_t database;  // The one that is selected when the command is executed.
  const kv::CommandSpec* row;
  std::vector<size_t> keys;  // Their positions in `words`.
};

// Takes the name of a row that clients may send.
[[nodiscard]] const kv::CommandSpec& row_of(std::string_view name);

enum class Way : uint8_t { kAlone, kTransaction, kScript };

// A command, a transaction or a script.
struct Unit {
  Way way = Way::kAlone;
  std::vector<Command> commands;
  size_t connection = 0;
  bool is_resp3 = false;
  bool is_limited = false;           // Its user may lose the right to write during the race.
  std::optional<size_t> watch = {};  // For a transaction: the position of its WATCH in the history.

  // Positions among all calls and returns of the race.
  uint64_t called = 0;
  uint64_t returned = UINT64_MAX;
  bool is_after_brief_lives = false;  // It was called so late that each brief time to live must be over.
  ClientOutcome outcome = ClientOutcome::kUnknown;
  bool was_denied = false;                    // With kFailed: its user lacked a right.
  std::vector<protocol::Reply> replies = {};  // With kOk, one for each command.
};

// The times to live in a race are either *brief*, so they end during the race, or longer than any run. Different long
// ones are at least this far apart, so the clocks of a run cannot change their order.
inline constexpr int64_t kSecondsBetweenLives = 1'000'000;
inline constexpr const char* kBriefField = "m0";  // The only field of a hash that may have a brief time to live.

struct History {
  std::vector<Unit> units;  // In the order of their calls. The first one meets empty databases.
  // The keys that may have a brief time to live, or a field with one, in any of these databases.
  std::vector<std::string> brief_keys = {};
  std::vector<uint8_t> databases = {};
  bool may_evict = false;  // If set, those keys may also vanish while they have a long time to live.
};

// Whether the error says that the user lacks a right.
[[nodiscard]] inline bool is_denial(std::string_view error) {
  return error.contains("NOPERM ") || error.starts_with("ERR The user executing the script can't ");
}

// Returns an EVAL that calls the commands, and replies with all their replies, also with errors.
[[nodiscard]] Words script_with(std::span<const Words> commands, const Words& declared_keys = {});

[[nodiscard]] std::string shown(const Words& command);
[[nodiscard]] std::string shown(const protocol::Reply& reply);

}  // namespace mneme::sim::races
