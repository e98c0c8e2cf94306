// The command that a machine runs (guest.h), and the hooks through which the simulator learns what it does.
#pragma once

#include <csignal>
#include <functional>
#include <map>
#include <optional>
#include <set>
#include <string>
#include <vector>

#include "core/base/time.h"

namespace mneme::sim::guest {

// Maps the name of a program to the addresses of the instructions before which its threads let others run.
using YieldPoints = std::map<std::string, std::vector<uint64_t>>;

struct Volume {
  enum class Kind : uint8_t {
    kFolder,    // A folder on the machine's own disk.
    kReadOnly,  // The host's `source`, read-only.
    kCopy,      // A copy of `source` on the machine's disk.
    kMemory,    // A folder in memory, empty at each start.
    kShared,    // Shared by all machines with a volume of the same `name`; see volumes/shared_volumes.h.
  };
  Kind kind = Kind::kFolder;
  std::string source;
  std::string target;  // absolute, and not the root
  // The remaining fields are for kShared. The volume begins with the files of `source`, or with the image's if `source`
  // is empty.
  std::string name = {};  // Must be a valid file name.
  uint32_t home = 0;      // the machine on whose disk the volume lies
  bool is_read_only = false;
};

// A machine whose root directory is an image, which it can change on its disk.
struct Container {
  std::string image;            // The host's folder with the image's files.
  std::string directory = "/";  // The working directory in which commands start.
  uint32_t user = 0;            // see calls/calls_users.cc
  uint32_t group = 0;
  std::vector<Volume> volumes = {};  // parents first
  std::string host_name = {};        // If empty, the machine's name is used.
  bool has_init = false;             // If true, the command is process 2, as with `docker run --init`.
  int stop_signal = SIGTERM;
  std::string extra_hosts = {};  // lines for /etc/hosts
};

// Describes a machine that has the user's name and all files of the host, but keeps its changes private; see
// sandbox/host_view.h. All paths are absolute, and contain no symbolic link.
struct Workplace {
  std::string folder;            // The working directory in which commands start.
  std::set<std::string> places;  // see likely_places()
  std::set<std::string> hidden;  // files and folders that change between runs, such as the folder of the cases
};

struct Exit {
  int code = 0;      // The code that a shell would report: 128 + n after signal n.
  std::string text;  // "ended with exit code 1: " and the last line of output
};

// Bounds all arguments and variables together, including their terminating zero bytes.
inline constexpr size_t kMaxErrandBytes = 64 << 10;

// A further command for a machine that runs already, as with `docker exec`.
struct Errand {
  std::string name;  // The prefix of each line of the errand's output.
  std::vector<std::string> arguments;
  std::vector<std::string> environment = {};  // Added to the environment of the machine's command.
  std::optional<Container> container = {};    // If set, overrides the user, group and directory of the command.
};
// Suspends until the errand has ended. Returns nullopt if the errand was killed, because of `must_stop` or because the
// machine's command ended.
using RunErrand = std::function<std::optional<Exit>(const Errand&, const std::function<bool()>& must_stop)>;

// No fault reaches this file, so a program can record in it what its clients would remember.
inline constexpr char kAcknowledgedFile[] = "/dev/.mneme/acknowledged";

class Call;
class Kernel;
class Observer;
class SharedVolumes;
class StallPlan;
struct Thread;

// Each hook may be empty. Only `beside` may suspend.
struct Hooks {
  Observer* observer = nullptr;
  // Receives each line of standard output and error, in the form that the trace shows.
  std::function<void(std::string_view line)> on_output = {};
  std::function<void(std::string_view what, const std::string& path)> on_file = {};  // see RunTrace::Step
  // A child process has died of a signal such as SIGSEGV.
  std::function<void(const std::string& program, int signal)> on_crash = {};
  // Called before the simulator answers a system call. Must only observe the guest.
  std::function<void(const Call&)> on_call = {};
  std::function<void(Kernel*)> on_kernel = {};  // Called when the guest begins, and with null before it ends.
  std::function<void(std::string_view json)> on_sdk_message = {};  // for these two, see antithesis/interface.h
  std::function<void(Duration)> stop_faults = {};
  std::function<void(const RunErrand&)> beside = {};  // runs in a fiber of its own, which ends with the guest
};

struct Command {
  bool is_process_one() const { return container && !container->has_init; }

  std::string line;                      // for /bin/sh -c
  std::vector<std::string> environment;  // "NAME=value"; nothing is inherited
  std::vector<std::string> mounts;       // absolute paths of the host
  uint64_t descriptors = 1024;           // limit per process
  bool strict = false;                   // an unknown system call ends the run, instead of failing with ENOSYS
  YieldPoints yield_points = {};
  std::vector<std::string> arguments = {};  // if there are any: the program and its arguments, in place of `line`
  std::optional<Container> container = {};  // If unset, the machine has the host's programs.
  std::multimap<uint32_t, std::string> aliases = {};  // Maps machine numbers to further names of these machines.
  Hooks hooks = {};
  std::string* acknowledged = nullptr;      // the content of kAcknowledgedFile, before and after the guest; may be null
  SharedVolumes* shared_volumes = nullptr;  // needed for Volume::Kind::kShared
  StallPlan* stalls = nullptr;              // If null, threads are never stalled.
  uint32_t processors = 1;  // The number of processors that programs see. Only one thread runs at a time nevertheless.
  std::optional<Workplace> workplace = {};  // Set by `mneme test`. Excludes `container` and `mounts`.
};

}  // namespace mneme::sim::guest
