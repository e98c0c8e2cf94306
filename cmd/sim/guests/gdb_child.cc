#include "cmd/sim/guests/gdb_child.h"

#include <fcntl.h>
#include <fmt/format.h>
#include <poll.h>
#include <sys/socket.h>
#include <sys/un.h>
#include <sys/wait.h>
#include <unistd.h>

#include <algorithm>
#include <csignal>
#include <cstring>
#include <filesystem>
#include <fstream>

#include "cmd/common/child_program.h"
#include "cmd/common/exit_code.h"
#include "cmd/common/messages.h"

namespace mneme::cmd {

namespace {

// Returns TMPDIR if it is short and plain, otherwise /tmp. A socket's path has at most 107 bytes, and gdb's commands
// differ in how they quote.
std::string usable_temporary_folder() {
  constexpr size_t kMaxBytes = 70;
  const std::string given = std::getenv("TMPDIR") ?: "";
  const auto is_plain = [](unsigned char c) { return std::isalnum(c) != 0 || std::strchr("/._-", c) != nullptr; };
  return given.starts_with('/') && given.size() <= kMaxBytes && std::ranges::all_of(given, is_plain) ? given : "/tmp";
}

[[noreturn]] void become_gdb(int control, const std::string& commands) {
  if (char go = 0; ::read(control, &go, 1) != 1) _exit(kOk);
  ::fcntl(control, F_SETFD, 0);
  ::execlp("gdb", "gdb", "-q", "-x", commands.c_str(), nullptr);
  _exit(complain(kUnavailable, fmt::format("cannot start gdb: {}", std::strerror(errno))));
}

}  // namespace

Result<std::unique_ptr<GdbChild>> GdbChild::start() {
  if (!output_of({"gdb", "--version"}))
    return fail(ErrorCode::kNotFound, "gdb is not installed; install the package gdb");
  std::unique_ptr<GdbChild> gdb(new GdbChild);
  std::string folder = usable_temporary_folder() + "/mneme-gdb-XXXXXX";
  const auto failed = [&] {
    return fail(ErrorCode::kIo, fmt::format("cannot make a socket for gdb in {}: {}; set TMPDIR to a writable folder",
                                            folder, std::strerror(errno)));
  };
  if (!::mkdtemp(folder.data())) return failed();
  gdb->folder_ = folder;
  sockaddr_un address{.sun_family = AF_UNIX};
  (folder + "/socket").copy(address.sun_path, sizeof address.sun_path - 1);
  gdb->listener_ = ::socket(AF_UNIX, SOCK_STREAM | SOCK_CLOEXEC, 0);
  int ends[2];
  if (::bind(gdb->listener_, reinterpret_cast<const sockaddr*>(&address), sizeof address) != 0 ||
      ::listen(gdb->listener_, 1) != 0 || ::socketpair(AF_UNIX, SOCK_STREAM | SOCK_CLOEXEC, 0, ends) != 0)
    return failed();
  gdb->control_ = ends[0];
  std::fflush(nullptr);
  gdb->child_ = ::fork();
  if (gdb->child_ == 0) {
    ::close(ends[0]);
    become_gdb(ends[1], folder + "/commands");
  }
  ::close(ends[1]);
  if (gdb->child_ < 0) return fail(ErrorCode::kIo, fmt::format("cannot start gdb: {}", std::strerror(errno)));
  return gdb;
}

GdbChild::~GdbChild() {
  ::close(listener_);
  ::close(control_);
  std::error_code ignored;
  if (!folder_.empty()) std::filesystem::remove_all(folder_, ignored);
}

int GdbChild::connect(const std::string& before, const std::string& after) const {
  // An answer takes long if libraries must be copied from an image.
  std::ofstream(folder_ + "/commands") << "set non-stop off\nset remotetimeout 3600\n"
                                       << before << "target remote " << folder_ << "/socket\n"
                                       << after;
  ::send(control_, "!", 1, MSG_NOSIGNAL);
  pollfd both[] = {{listener_, POLLIN, 0}, {control_, POLLIN, 0}};
  while (::poll(both, std::size(both), -1) < 0 && errno == EINTR) {
  }
  return both[0].revents != 0 ? ::accept4(listener_, nullptr, nullptr, SOCK_CLOEXEC) : -1;
}

bool GdbChild::wait() {
  ::shutdown(control_, SHUT_WR);
  int status = 0;
  while (::waitpid(child_, &status, 0) < 0 && errno == EINTR) {
  }
  return !WIFSIGNALED(status) || WTERMSIG(status) != SIGINT;
}

}  // namespace mneme::cmd
