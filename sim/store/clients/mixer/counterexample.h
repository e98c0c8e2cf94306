// Explains a wrong reply by the few commands that lead to it.
//
// The client's commands are repeated on a state machine in memory, which takes microseconds each. If a reply is wrong
// there, too, the failure needs no fault. Commands and arguments are then removed for as long as a reply stays wrong,
// and the rest is shown as a script (sim/store/scripts/README.md):
//
//   these commands fail without any fault, as a script:
//     ZADD ~sorted1 1 m0 -> ...
//     ZADD ~sorted1 GT CH 1 m0 -> :0
//
// Otherwise the failure needs files, several shards or a fault, and the last writes to the keys are shown.
#pragma once

#include <functional>

#include "core/store/tuning.h"
#include "sim/store/model/model.h"

namespace mneme::sim {

struct SentCommand {
  types::Words words;
  int64_t database = 0;
  int64_t at_ms = 0;        // World time.
  bool has_effect = false;  // According to the model.
};
using SentCommands = std::vector<SentCommand>;

// The first command with a wrong reply.
struct WrongReply {
  size_t at = 0;
  std::string pattern;  // Describes the right reply.
};
using Replay = std::function<std::optional<WrongReply>(const SentCommands&)>;

std::optional<WrongReply> replay_in_memory(const SentCommands& commands, const Tuning& tuning, types::Release release);
// `replay` must find a wrong reply in `commands`. In the result, the last command has one.
SentCommands shrink_commands(SentCommands commands, const Replay& replay);

// Returns several lines. The last of `commands` has got a wrong reply. All keys begin with `tag`.
std::string explain_wrong_reply(const SentCommands& commands, std::string_view tag, const Tuning& tuning,
                                types::Release release);
// Returns the script in a result of explain_wrong_reply(), as a file for tests/golden/scripts, or "" if it has none.
std::string script_in(std::string_view explanation);
// The last writes to `keys`, and to the keys from which their values came.
std::string history_of_keys(std::span<const SentCommand> commands, std::string_view tag, types::Set keys);

}  // namespace mneme::sim
