#include "sim/guest/kernel/terminals.h"

#include <fmt/format.h>
#include <sys/ioctl.h>
#include <sys/sysmacros.h>
#include <termios.h>

#include "sim/guest/kernel/call.h"

namespace mneme::sim::guest {

namespace {

constexpr size_t kMaxUnreadOutput = 8192;  // Linux holds at least 12 KiB, and makes two bytes of a line break
constexpr size_t kMaxInputAtOnce = 1024;

bool is_master(const struct stat& status) { return status.st_rdev == makedev(5, 2); }

// The n of /dev/pts/n.
unsigned number_of_terminal(const HostFd& fd) {
  unsigned device = 0;
  ::ioctl(fd.get(), TIOCGDEV, &device);
  return minor(device);
}

int unread_input(const HostFd& fd) {
  int bytes = 0;
  ::ioctl(fd.get(), FIONREAD, &bytes);
  return bytes;
}

int64_t without_waiting(const HostFd& fd, const std::function<int64_t()>& transfer) {
  const int flags = fd.flags();
  ::fcntl(fd.get(), F_SETFL, flags | O_NONBLOCK);
  const int64_t result = transfer();
  ::fcntl(fd.get(), F_SETFL, flags);
  return result;
}

int64_t write_now(const HostFd& fd, std::string_view bytes) {
  return without_waiting(fd, [&] { return or_errno(::write(fd.get(), bytes.data(), bytes.size())); });
}

int64_t write_input(const HostFd& master, std::string_view bytes) {
  constexpr int kMaxPauses = 200;
  constexpr timespec kPause{0, 100'000};
  const HostFd other(::ioctl(master.get(), TIOCGPTPEER, O_RDWR | O_NOCTTY | O_NONBLOCK));
  const int before = unread_input(other);
  const int64_t written = write_now(master, bytes.substr(0, kMaxInputAtOnce));
  // poll() waits for the work queue if there is no input, and FIONREAD waits for work that has begun.
  for (int pause = 0; written > 0 && pause < kMaxPauses; ++pause) {
    if (!(other.ready(POLLIN) & POLLIN) || unread_input(other) != before) break;
    ::nanosleep(&kPause, nullptr);
  }
  return written;
}

}  // namespace

bool is_terminal(const struct stat& status) {
  constexpr unsigned kMajorOfPts = 136;
  return S_ISCHR(status.st_mode) &&
         (is_master(status) || status.st_rdev == makedev(5, 0) || major(status.st_rdev) == kMajorOfPts);
}

int64_t Terminals::read_master(Call& call, const HostFd& master) {
  int64_t total = call.execute(), more = total;
  int has_packets = 0;
  ::ioctl(master.get(), TIOCGPKT, &has_packets);
  while (more > 0 && call.number == SYS_read && !has_packets && std::cmp_less(total, call[2])) {
    const auto done = static_cast<uint64_t>(total);
    more = call.thread.tracee.execute(SYS_read, {call[0], call[1] + done, call[2] - done});
    total += std::max<int64_t>(more, 0);
  }
  size_t& unread = unread_[number_of_terminal(master)];
  unread = more <= 0 ? 0 : unread - std::min(unread, static_cast<size_t>(total));
  return total;
}

int64_t Terminals::read(Call& call, const HostFd& fd) {
  termios modes{};
  const bool reads_master = is_master(fd.status()), may_wait = !(fd.flags() & O_NONBLOCK);
  const bool is_raw = !reads_master && ::tcgetattr(fd.get(), &modes) == 0 && !(modes.c_lflag & ICANON);
  const Instant deadline = is_raw && modes.c_cc[VMIN] == 0 ? call.after(modes.c_cc[VTIME] * 100ms) : kNever;
  // The first try also finds a reader in the background, which gets SIGTTIN.
  for (bool must_wait = may_wait && is_raw && modes.c_cc[VMIN] > 1;; must_wait = true) {
    pollfd input{fd.get(), POLLIN, 0};
    const Waited waited = must_wait ? call.wait({&input, 1}, deadline) : Waited::kReady;
    if (waited != Waited::kReady) return waited == Waited::kTimeout ? 0 : Tracee::kInterrupted;
    const int64_t result = without_waiting(fd, [&] { return reads_master ? read_master(call, fd) : call.execute(); });
    if (result == Tracee::kInterrupted) kernel_.signal_sent();
    if (result != -EAGAIN || !may_wait) return result;
  }
}

int64_t Terminals::write_output(const HostFd& fd, std::string_view bytes) {
  if (fd.ready(POLLOUT) & POLLHUP) return write_now(fd, bytes);  // fails
  size_t& unread = unread_[number_of_terminal(fd)];
  if (unread >= kMaxUnreadOutput) return -EAGAIN;
  const int64_t written = write_now(fd, bytes.substr(0, kMaxUnreadOutput - unread));
  unread += static_cast<size_t>(std::max<int64_t>(written, 0));
  return written;
}

int64_t Terminals::write(Call& call, const HostFd& fd, std::string_view bytes) {
  const bool writes_master = is_master(fd.status());
  const unsigned number = number_of_terminal(fd);
  const auto has_room = [&] {
    const auto found = unread_.find(number);
    const bool is_held = !writes_master && found != unread_.end() && found->second >= kMaxUnreadOutput;
    const short events = fd.ready(POLLOUT);
    return (events & POLLHUP) || (events != 0 && !is_held);
  };
  for (size_t done = 0;;) {
    int64_t result = writes_master ? write_input(fd, bytes.substr(done)) : write_output(fd, bytes.substr(done));
    if (writes_master) kernel_.signal_sent();  // such as SIGINT for ^C
    if (result == -EAGAIN && writes_master && (fd.ready(POLLOUT) & POLLHUP)) result = -EIO;
    if (result == -EAGAIN && !(fd.flags() & O_NONBLOCK))
      result = result_of_wait(call.wait({}, kNever, has_room), kNever);
    if (result < 0) return done > 0 ? static_cast<int64_t>(done) : result;
    done += static_cast<size_t>(result);
    if (done == bytes.size()) return std::ssize(bytes);
  }
}

int64_t Terminals::control(Call& call, const HostFd& fd) {
  const int64_t result = call.execute();
  if (is_master(fd.status())) unread_.try_emplace(number_of_terminal(fd));
  if (static_cast<uint32_t>(call[1]) == TCFLSH && result == 0) unread_[number_of_terminal(fd)] = 0;
  kernel_.signal_sent();  // such as SIGWINCH for a new size
  return result;
}

void Terminals::notice_hangups() {
  const auto is_gone = [this](const auto& terminal) {
    return ::faccessat(kernel_.root().get(), fmt::format("dev/pts/{}", terminal.first).c_str(), F_OK, 0) != 0;
  };
  if (std::erase_if(unread_, is_gone) > 0) kernel_.signal_sent();
}

}  // namespace mneme::sim::guest
