// A real file descriptor of the simulator's own process, closed by the destructor.
#pragma once

#include <fcntl.h>
#include <poll.h>
#include <sys/socket.h>
#include <sys/stat.h>
#include <unistd.h>

#include <cerrno>
#include <climits>
#include <cstdint>
#include <string>
#include <utility>

namespace mneme::sim::guest {

class HostFd {
 public:
  HostFd() = default;
  explicit HostFd(long fd) : fd_(static_cast<int>(fd)) {}  // negative: none
  HostFd(HostFd&& other) noexcept : fd_(std::exchange(other.fd_, -1)) {}
  HostFd& operator=(HostFd other) noexcept { return std::swap(fd_, other.fd_), *this; }
  ~HostFd() {
    if (fd_ >= 0) ::close(fd_);
  }

  explicit operator bool() const { return fd_ >= 0; }
  int get() const { return fd_; }
  // All zeros if there is no descriptor.
  struct stat status() const {
    struct stat status {};
    ::fstat(fd_, &status);
    return status;
  }
  int flags() const { return ::fcntl(fd_, F_GETFL); }
  // Those of the poll() events that are ready now, and POLLHUP and POLLERR.
  short ready(short events) const {
    pollfd one{fd_, events, 0};
    ::poll(&one, 1, 0);
    return one.revents;
  }
  // An option of SOL_SOCKET; all zeros if this is no socket.
  template <class T>
  T socket_option(int name) const {
    T value{};
    socklen_t size = sizeof value;
    ::getsockopt(fd_, SOL_SOCKET, name, &value, &size);
    return value;
  }
  // All bytes of a regular file; empty after an error.
  std::string content() const {
    std::string bytes(static_cast<size_t>(status().st_size), '\0');
    return ::pread(fd_, bytes.data(), bytes.size(), 0) == std::ssize(bytes) ? std::move(bytes) : "";
  }
  // Opening this path opens the same file again.
  std::string link() const { return "/proc/self/fd/" + std::to_string(fd_); }

 private:
  int fd_ = -1;
};

// Converts the result of a libc function to that of a system call, which is -errno after an error.
inline int64_t or_errno(int64_t result) { return result < 0 ? -errno : result; }

// The target of a symbolic link; empty: there is none.
inline std::string read_link(const std::string& path) {
  char target[PATH_MAX];
  const ssize_t got = ::readlink(path.c_str(), target, sizeof target);
  return {target, got < 0 ? 0 : static_cast<size_t>(got)};
}

// The first 4 KiB of a file in /proc; empty: there is none.
inline std::string read_proc(const std::string& path) {
  std::string text(4096, '\0');
  const HostFd file(::open(path.c_str(), O_RDONLY));
  const ssize_t got = ::read(file.get(), text.data(), text.size());
  text.resize(got < 0 ? 0 : static_cast<size_t>(got));
  return text;
}

}  // namespace mneme::sim::guest
