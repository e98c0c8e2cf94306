// Helpers that the system calls about files share with each other, and with the calls for any descriptor (calls_io.cc).
#pragma once

#include <sys/uio.h>

#include "sim/guest/kernel/call.h"

namespace mneme::sim::guest {

// The parts of file_calls().
std::span<const CallKind> file_content_calls();
std::span<const CallKind> file_sync_calls();
std::span<const CallKind> file_attribute_calls();
std::span<const CallKind> extended_attribute_calls();

// Returns the offset argument of pread(), pwrite() and their variants, or nullopt for other calls.
std::optional<off_t> given_offset(const Call& call);
// Answer read(), write() and their variants for a regular file that is open for this access.
int64_t read_file(Call& call, const HostFd& fd, const struct stat& status, std::span<const iovec> buffers);
int64_t write_file(Call& call, const HostFd& fd, const struct stat& status, std::span<const iovec> buffers,
                   std::string_view bytes);

// Answers open() for one of the guest's own named pipes, and may wait for the other end. `flags` is the index of the
// argument that has the flags.
int64_t open_named_pipe(Call& call, const HostFd& pipe, size_t flags);

// Answers bind() for a Unix socket, which may add a name to a directory.
int64_t bind_to_path(Call& call, const HostFd& socket);

// Sets the times of a file as Linux does after such an access. No effect on the host's files.
enum class FileAccess : uint8_t { kRead, kChange, kModification, kCreation };
void touch(Call& call, const struct stat& status, FileAccess access);

// Sets the size of a regular file, on the disk or not; see Mirror::resize(). Suspends.
int64_t resize_file(Call& call, const HostFd& fd, uint64_t size, const std::function<int64_t()>& resize_real);

}  // namespace mneme::sim::guest
