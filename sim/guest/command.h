// What a machine runs (guest.h), and what the simulator learns of it.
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

// By the name of a program: addresses of instructions before which its threads let others run.
using YieldPoints = std::map<std::string, std::vector<uint64_t>>;

struct Volume {
  enum class Kind : uint8_t {
    kFolder,    // of the machine's own disk
    kReadOnly,  // `source` of the host
    kCopy,      // of `source`, on the machine's disk
    kMemory,    // empty at each start
    kShared,    // by all machines that have the same `name`; see files/shared_volumes.h
  };
  Kind kind = Kind::kFolder;
  std::string source;
  std::string target;  // absolute, and not the root
  // The rest is for kShared. The volume begins with the files of `source`, or without one with those of the image.
  std::string name = {};  // valid as that of a file
  uint32_t home = 0;      // the machine on whose disk the volume lies
  bool is_read_only = false;
};

// A machine whose root directory is an image, which it can change on its disk.
struct Container {
  std::string image;            // the folder of the host that has its files
  std::string directory = "/";  // in which commands begin
  uint32_t user = 0;            // see machine/calls_users.cc
  uint32_t group = 0;
  std::vector<Volume> volumes = {};  // parents first
  std::string host_name = {};        // empty: that of the machine
  bool has_init = false;             // true: the command is process 2, as with `docker run --init`
  int stop_signal = SIGTERM;
  std::string extra_hosts = {};  // lines for /etc/hosts
};

// A machine that has the user's name and all files of the host, with private changes; see machine/host_view.h. All
// paths are absolute, and lead through no link.
struct Workplace {
  std::string folder;            // in which commands begin
  std::set<std::string> places;  // see likely_places()
  std::set<std::string> hidden;  // files and folders that change between runs, such as the folder of the cases
};

struct Exit {
  int code = 0;      // as a shell reports it: 128 + n after signal n
  std::string text;  // "ended with exit code 1: " and the last line of output
};

inline constexpr size_t kMaxErrandBytes = 64 << 10;  // of all arguments and variables, with their zero bytes

// A further command for a machine that runs already, as with `docker exec`.
struct Errand {
  std::string name;  // begins each line of its output
  std::vector<std::string> arguments;
  std::vector<std::string> environment = {};  // beside that of the machine's command
  std::optional<Container> container = {};    // for another user, group and directory than the command has
};
// Suspends until the errand has ended. Nothing: the errand was killed, for `must_stop` or by the end of the command.
using RunErrand = std::function<std::optional<Exit>(const Errand&, const std::function<bool()>& must_stop)>;

// No fault reaches this file, so it can stand for the memory of a program's clients.
inline constexpr char kAcknowledgedFile[] = "/dev/.mneme/acknowledged";

class Call;
class Kernel;
class Observer;
class SharedVolumes;
class StallPlan;
struct Thread;

// Each may be empty. Only `beside` may suspend.
struct Hooks {
  Observer* observer = nullptr;
  std::function<void(std::string_view line)> on_output = {};  // of standard output and error, as the trace has it
  std::function<void(std::string_view what, const std::string& path)> on_file = {};  // see RunTrace::Step
  // A child process has died of a signal such as SIGSEGV.
  std::function<void(const std::string& program, int signal)> on_crash = {};
  std::function<void(const Call&)> on_call = {};  // before the simulator answers it; must only observe the guest
  std::function<void(Kernel*)> on_kernel = {};    // when the guest begins, and with null before it ends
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
  std::optional<Container> container = {};  // nothing: the machine has the host's programs
  std::multimap<uint32_t, std::string> aliases = {};  // further names of machines, by their numbers
  Hooks hooks = {};
  std::string* acknowledged = nullptr;      // the content of kAcknowledgedFile, before and after the guest; may be null
  SharedVolumes* shared_volumes = nullptr;  // needed for Volume::Kind::kShared
  StallPlan* stalls = nullptr;              // null: threads are never stalled
  uint32_t processors = 1;                  // that programs see; one thread runs at a time all the same
  std::optional<Workplace> workplace = {};  // of `mneme test`; excludes `container` and `mounts`
};

}  // namespace mneme::sim::guest
