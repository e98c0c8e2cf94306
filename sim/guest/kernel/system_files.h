// The files of /sys and /proc. They describe a machine with Command::processors and kMemoryBytes, whatever the host is.
//
// /sys is a folder of ordinary files. /proc is the real one, but with the folders of processes only. If a guest opens a
// file there whose content would depend on the host or on real time, it gets a memfd with a made-up text.
#pragma once

#include <cstdint>
#include <map>
#include <optional>
#include <string>

namespace mneme::sim {
class Machine;
}

namespace mneme::sim::guest {

class Call;
struct Command;

inline constexpr uint64_t kMemoryBytes = uint64_t{8} << 30;

const std::string& host_name_of(const Machine& machine, const Command& command);
// The files for /sys, /etc and others, by their path from the root directory.
std::map<std::string, std::string> system_files(Machine& machine, const Command& command);

// Executes stat() or access() if argument `at` is the absolute path of a made-up file.
std::optional<int64_t> examine_made_up_file(Call& call, size_t at);
// Answers open() below /proc, or returns kNative if the real file will do. `name` is the path without "/proc/".
// `address` is the guest's address of the whole path.
int64_t open_proc(Call& call, const std::string& name, uint64_t address, int flags);

}  // namespace mneme::sim::guest
