// The exit codes of all programs, on which scripts depend.
#pragma once

namespace mneme::cmd {

// If several codes apply, the first of kHarness, kDiverged, kViolated and kInconclusive wins. If the results cannot be
// written to stdout, the exit code is kIo, whatever the results are.
enum Exit : int {  // NOLINT(performance-enum-size): main() returns an int
  kOk = 0,
  kViolated = 1,        // a property was violated; client: the command failed, or its outcome is unknown
  kUsage = 2,           // wrong arguments or input
  kDiverged = 3,        // the same seed ran differently twice
  kInconclusive = 4,    // a checker ran out of its budget
  kNotReproduced = 5,   // a saved case no longer fails
  kUnavailable = 69,    // a node, port or directory is unavailable, or the cluster refuses the change
  kHarness = 70,        // a bug in the simulator or in a checker
  kIo = 74,             // a file cannot be read or written, or is damaged
  kConfiguration = 78,  // the node cannot start with this configuration, secret or data directory
  kInterrupted = 130,
};

}  // namespace mneme::cmd
