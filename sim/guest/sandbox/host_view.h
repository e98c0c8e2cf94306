// Shows all files of the host to the guest of `mneme test`, and keeps its changes in memory.
//
// Without privileges, Linux refuses an overlay over a folder that has mounts beneath it, such as "/". So such a folder
// is rebuilt in a tmpfs, and each folder in it gets an overlay of its own, or is rebuilt in turn:
//
//   /                 rebuilt: links and small files are copied
//   /usr, /tmp, ...   overlays
//   /snap/core        read-only, as on the host
//   /var/lib          read-only, if it has mounts and many other entries, and no variable of the guest leads there
//
// The namespace of an ordinary user knows no other user or group, and an overlay cannot change a folder below one whose
// owner it does not know. So the path to each folder that a guest is likely to write in is created in advance, in the
// overlay's upper layer.
//
// The sockets and named pipes in an overlay are not connected to those of the host.
#pragma once

#include <sys/stat.h>

#include <set>

#include "sim/guest/command.h"

namespace mneme::sim::guest {

// An overlay sets this bit in the inode numbers of the host's files.
inline constexpr ino_t kOfLowerLayer = ino_t{1} << 63;

// For the simulator: returns the folders that the user may write in and the guest is likely to use, with symbolic links
// resolved.
std::set<std::string> likely_places(const std::string& folder, const std::vector<std::string>& environment);

// For the simulator: true if an overlay cannot copy the file with this status.
bool has_unknown_owner(const struct stat& status);

// For the new process of a sandbox: mounts the host's files at "root", except /proc, /sys and /dev, but with /dev/shm.
void mount_host_view(const Workplace& workplace);

// For the simulator: returns the devices of the view's tmpfs and overlays. `process` is any process of the sandbox.
std::set<dev_t> devices_of_host_view(pid_t process);

}  // namespace mneme::sim::guest
