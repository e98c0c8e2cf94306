// Named scripts: an operator's procedure, a limit, or the replies of some commands. README.md specifies their language.
//
// Each script is a test, with a small cluster and a World of its own. No seed plays a script, unless the user sets one
// of the options `procedures`, `audit_commands`, `audit_limits` and `transcripts`.
#pragma once

#include <span>

#include "sim/store/clients/player.h"

namespace mneme::sim {

struct Script {
  std::string_view file;  // such as "commands/lists.txt"
  std::string_view heading;
  Transcript transcript;

  std::string_view name() const { return heading.substr(0, heading.find(" [")); }
};

struct ScriptOutcome {
  std::optional<Finding> finding;  // its account has the last steps and log lines
  uint64_t trace_hash = 0;
};

std::span<const Script> built_in_scripts();
// `text` is a line with the file's path, followed by its content. It must outlive the scripts.
void add_scripts_of_file(std::string_view text, std::vector<Script>& scripts);

// The seed decides latencies, timers, pipelines and what a crash leaves on a disk. Call both outside any fiber.
ScriptOutcome play_script(const Script& script, uint64_t seed);
// Plays as many scripts of each folder as the options ask for, up to the first finding.
ScriptOutcome play_asked_scripts(const Options& options, uint64_t seed);

// For the option `transcripts`: plays scripts of commands on the cluster of a run, spread over the time of its faults.
PartPtr make_script_player(KvCluster& cluster);

}  // namespace mneme::sim
