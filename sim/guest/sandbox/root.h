// Builds the files that a guest sees, in the new process of its sandbox (sim/guest/sandbox/sandbox.h).
//
//   /dev/console                   standard output (opened O_WRONLY) and standard error (O_RDWR)
//   /dev/shm                       empty at each start
//   /dev/pts, /dev/ptmx, /dev/tty  the machine's own pseudo-terminals (terminals.h)
//   /dev/.mneme                    the simulator's own files
//   /etc/hosts, /sys, /proc        see system_files.h
//
// A machine with the host's programs also has these:
//
//   /data, /var                    one tmpfs that mirrors the simulated disk (files/mirror.h); it starts in /data
//   /tmp, /run                     empty at each start, but for this program as /run/bin/mneme
//   /usr, /etc, /opt, /bin, ...    the host's, read-only; so are Command::mounts
//
// The root of a container is an overlay of such a tmpfs over its image. The root for `mneme test` has all files of the
// host (host_view.h).
#pragma once

#include "sim/guest/command.h"
#include "sim/guest/sandbox/mounts.h"

namespace mneme::sim::guest {

// `files`: see system_files().
void make_root(const Command& command, const std::map<std::string, std::string>& files);

// For the simulator: returns one folder of each file system in which the guest can write, starting with the one that
// mirrors the disk. The file systems of host_view.h are not included.
std::vector<std::string> writable_folders(const Command& command);

}  // namespace mneme::sim::guest
