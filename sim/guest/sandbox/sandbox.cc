#include "sim/guest/sandbox/sandbox.h"

#include <fmt/format.h>
#include <linux/audit.h>
#include <linux/filter.h>
#include <linux/openat2.h>
#include <linux/seccomp.h>
#include <sched.h>
#include <sys/ioctl.h>
#include <sys/mman.h>
#include <sys/personality.h>
#include <sys/prctl.h>
#include <sys/ptrace.h>
#include <sys/resource.h>
#include <sys/socket.h>
#include <sys/syscall.h>
#include <sys/sysmacros.h>
#include <sys/wait.h>

#include <algorithm>
#include <csignal>
#include <cstring>
#include <fstream>
#include <set>

#include "core/base/check.h"
#include "sim/guest/sandbox/host_view.h"
#include "sim/guest/sandbox/root.h"

namespace mneme::sim::guest {

namespace {

// --- In the new processes

// On a host, unlike in a container, an old lock file seldom names a running process. The setting belongs to the new
// namespace. A container around the simulator may forbid it.
void skip_process_ids(uint64_t boots) {
  constexpr uint64_t kIdsPerStart = 1000, kIds = 30'000;
  const std::string last = std::to_string((boots - 1) * kIdsPerStart % kIds + 1);
  (void)!::write(HostFd(::open("/proc/sys/kernel/ns_last_pid", O_WRONLY)).get(), last.data(), last.size());
}

void set_up_process(const Command& command, const std::string& host_name) {
  require(::sethostname(host_name.data(), host_name.size()) == 0 && ::setsid() > 0, "cannot set the host name");
  ::close_range(0, 2, 0);
  require(::open("/dev/null", O_RDONLY) == 0 && ::open("/dev/console", O_WRONLY) == 1 &&
              ::open("/dev/console", O_RDWR) == 2,
          "cannot open /dev/null and /dev/full");
  const rlimit stack{8 << 20, 8 << 20}, files{command.descriptors, command.descriptors}, none{};
  require(::setrlimit(RLIMIT_STACK, &stack) == 0 && ::setrlimit(RLIMIT_NOFILE, &files) == 0 &&
              ::setrlimit(RLIMIT_CORE, &none) == 0,
          "cannot set the limits of stack and descriptors");
  require(::personality(ADDR_NO_RANDOMIZE) >= 0, "cannot turn off random addresses");
  require(::prctl(PR_SET_TSC, PR_TSC_SIGSEGV) == 0, "cannot trap the cycle counter");
  for (int signal = 1; signal < NSIG; ++signal) std::signal(signal, SIG_DFL);
  sigset_t all;
  ::sigfillset(&all);
  ::sigprocmask(SIG_SETMASK, &all, nullptr);
}

// A condition on the lower half of an argument.
struct ArgumentTest {
  uint32_t argument;
  enum : uint8_t { kIs, kIsNot } relation;
  uint32_t value;
  uint32_t mask = ~0u;
};

// Lets the call pass if all tests hold, and otherwise stops the thread.
void allow_if(std::vector<sock_filter>& code, uint32_t number, std::initializer_list<ArgumentTest> tests) {
  const size_t stop = code.size() + 3 * tests.size() + 2;
  const auto jump_to = [&](size_t target) { return static_cast<uint8_t>(target - code.size() - 1); };
  code.push_back(BPF_JUMP(BPF_JMP | BPF_JEQ | BPF_K, number, 0, jump_to(stop + 1)));
  for (const ArgumentTest& test : tests) {
    code.push_back(BPF_STMT(BPF_LD | BPF_W | BPF_ABS, uint32_t{offsetof(seccomp_data, args)} + 8 * test.argument));
    code.push_back(BPF_STMT(BPF_ALU | BPF_AND | BPF_K, test.mask));
    sock_filter comparison = BPF_JUMP(BPF_JMP | BPF_JEQ | BPF_K, test.value, 0, jump_to(stop));
    if (test.relation == ArgumentTest::kIsNot) std::swap(comparison.jt, comparison.jf);
    code.push_back(comparison);
  }
  code.push_back(BPF_STMT(BPF_RET | BPF_K, SECCOMP_RET_ALLOW));
  code.push_back(BPF_STMT(BPF_RET | BPF_K, SECCOMP_RET_TRACE));
}

void install_filter(std::span<const long> unstopped) {
  std::vector<sock_filter> code = {BPF_STMT(BPF_LD | BPF_W | BPF_ABS, offsetof(seccomp_data, arch)),
                                   BPF_JUMP(BPF_JMP | BPF_JEQ | BPF_K, AUDIT_ARCH_X86_64, 1, 0),
                                   BPF_STMT(BPF_RET | BPF_K, SECCOMP_RET_KILL_PROCESS),
                                   BPF_STMT(BPF_LD | BPF_W | BPF_ABS, offsetof(seccomp_data, nr))};
  constexpr auto kIs = ArgumentTest::kIs, kIsNot = ArgumentTest::kIsNot;
  allow_if(code, SYS_mmap, {{3, kIsNot, MAP_SHARED, MAP_SHARED | MAP_ANONYMOUS}, {2, kIs, 0, PROT_EXEC}});
  allow_if(code, SYS_fcntl,
           {{1, kIsNot, F_SETLK}, {1, kIsNot, F_SETLKW}, {1, kIsNot, F_OFD_SETLK}, {1, kIsNot, F_OFD_SETLKW}});
  allow_if(code, SYS_ioctl, {{0, kIs, STDIN_FILENO}, {1, kIs, TCGETS}});  // lexers ask this for each text
  for (const long number : unstopped) {
    code.push_back(BPF_JUMP(BPF_JMP | BPF_JEQ | BPF_K, static_cast<uint32_t>(number), 0, 1));
    code.push_back(BPF_STMT(BPF_RET | BPF_K, SECCOMP_RET_ALLOW));
  }
  code.push_back(BPF_STMT(BPF_RET | BPF_K, SECCOMP_RET_TRACE));
  const sock_fprog filter{static_cast<unsigned short>(code.size()), code.data()};
  // Without SPEC_ALLOW, some kernels flush the branch predictor at every stop.
  require(::prctl(PR_SET_NO_NEW_PRIVS, 1, 0, 0, 0) == 0 &&
              ::syscall(SYS_seccomp, SECCOMP_SET_MODE_FILTER, SECCOMP_FILTER_FLAG_SPEC_ALLOW, &filter) == 0,
          "cannot install a seccomp filter");
}

std::vector<char*> pointers_to(std::vector<std::string>& texts) {
  std::vector<char*> pointers(texts.size() + 1);
  std::ranges::transform(texts, pointers.begin(), [](std::string& text) { return text.data(); });
  return pointers;
}

// Process 1 cannot end before all others are reaped, and the first process is stopped most of the time. So beside such
// a command, the simulator becomes the parent.
bool is_new_child(const Command& command) {
  const long child = ::syscall(SYS_clone, (command.is_process_one() ? CLONE_PARENT : 0) | SIGCHLD, 0, 0, 0, 0);
  require(child >= 0, "cannot start a process");
  return child == 0;
}

std::string directory_of(const Command& command) {
  return command.container ? command.container->directory : command.workplace ? command.workplace->folder : "/data";
}

// First runs when the disk is restored, which may replace the working directory.
[[noreturn]] void execute(const char* program, std::vector<std::string> arguments, std::vector<std::string> variables,
                          const std::string& directory) {
  ::close(kChannel);
  const sigset_t no_signals{};
  ::sigprocmask(SIG_SETMASK, &no_signals, nullptr);
  std::vector<char*> environment = pointers_to(variables);
  environ = environment.data();  // also for the search of the program
  if (::chdir(directory.c_str()) == 0) ::execvp(program, pointers_to(arguments).data());
  ::dprintf(STDERR_FILENO, "%s: %s\n", program, std::strerror(errno));
  ::_exit(127);
}

[[noreturn]] void execute(const Command& command) {
  if (command.arguments.empty())
    execute("/bin/sh", {"sh", "-c", command.line}, command.environment, directory_of(command));
  execute(command.arguments[0].c_str(), command.arguments, command.environment, directory_of(command));
}

std::vector<std::string> overlaid(std::vector<std::string> variables, const std::vector<std::string>& defaults) {
  std::set<std::string> names;
  for (const std::string& one : variables) names.insert(one.substr(0, one.find('=')));
  for (const std::string& one : defaults)
    if (!names.contains(one.substr(0, one.find('=')))) variables.push_back(one);
  return variables;
}

// A request has these texts, each with a zero byte: the directory, the variables, an empty text, and the arguments.
[[noreturn]] void start_errands(const Command& command) {
  for (std::string request(kMaxErrandBytes, '\0');;) {
    ::pause();  // the simulator executes other calls instead, or ends this one after it has sent a request
    const ssize_t size = ::recv(kChannel, request.data(), request.size(), 0);
    if (!is_new_child(command)) continue;
    std::vector<std::string> texts;
    for (const char* at = request.data(); at < request.data() + size; at += texts.back().size() + 1)
      texts.emplace_back(at);
    const auto gap = std::find(texts.begin() + 1, texts.end(), "");
    ::setsid();
    execute(gap[1].c_str(), {gap + 1, texts.end()}, overlaid({texts.begin() + 1, gap}, command.environment),
            texts[0].empty() ? directory_of(command) : texts[0]);
  }
}

// Only a process inside the namespace of process ids can mount its /proc, so process 1 makes the root.
[[noreturn]] void start_commands(const Command& command, const std::map<std::string, std::string>& files,
                                 const std::function<void()>& confine) {
  if (!command.is_process_one()) {
    make_root(command, files);
    confine();
    if (is_new_child(command)) execute(command);
    start_errands(command);
  }
  require(::chdir("/") == 0 && ::unshare(CLONE_NEWPID) == 0, "cannot create a namespace of process ids");
  if (is_new_child(command)) {
    make_root(command, files);
    confine();
    ::sched_yield();  // stops until the disk is restored
    execute(command);
  }
  confine();
  start_errands(command);
}

// --- In the simulator

constexpr uint32_t kIdOfGuest = 1000, kUnknownId = 65534;  // of users and groups
constexpr uint64_t kAllProcesses = ~uint64_t{0};           // of the namespace, only in a call of its process 1

std::unexpected<Error> forbidden(std::string_view what) {
  return fail(
      ErrorCode::kUnsupported,
      fmt::format("{}; stock programs need Linux 5.12 or later with user namespaces, ptrace and seccomp, and no "
                  "chroot. On Ubuntu 24.04 and later, which includes GitHub's runners, first run "
                  "`sudo sysctl kernel.apparmor_restrict_unprivileged_userns=0`. For Docker, do that on the "
                  "host, and start the container with `--security-opt seccomp=unconfined "
                  "--security-opt apparmor=unconfined --security-opt systempaths=unconfined`",
                  what));
}

// Lets the new namespace know all users and groups of this one, so that root keeps its rights over their files. Only
// root may do that.
void share_all_ids(pid_t process) {
  for (const char* name : {"gid_map", "uid_map"}) {
    std::string same;
    std::ifstream own(fmt::format("/proc/self/{}", name));
    for (uint64_t first = 0, outside = 0, count = 0; own >> first >> outside >> count;)
      same += fmt::format("{0} {0} {1}\n", first, count);
    const HostFd map(::open(fmt::format("/proc/{}/{}", process, name).c_str(), O_WRONLY));
    if (::write(map.get(), same.data(), same.size()) < 0) return;
  }
}

Result<void> run_until(Stop wanted, Tracee& tracee, const HostFd& channel) {
  for (Stop stop; (stop = tracee.resume()) != wanted;) {
    if (stop != Stop::kEnded) continue;
    char why[512] = {};
    ::recv(channel.get(), why, sizeof why - 1, MSG_DONTWAIT);
    return forbidden(why);
  }
  return {};
}

}  // namespace

Result<std::unique_ptr<Sandbox>> Sandbox::start(Tracer& tracer, const Command& command, const std::string& host_name,
                                                uint64_t boots, const std::map<std::string, std::string>& files,
                                                std::span<const long> unstopped) {
  int ends[2];
  if (::socketpair(AF_UNIX, SOCK_STREAM, 0, ends) != 0) return forbidden("no descriptor is left");
  HostFd ours(ends[0]);
  const HostFd theirs(ends[1]);
  const uid_t user = ::geteuid();
  const gid_t group = ::getegid();
  const std::string own_user = fmt::format("{} {} 1", user_in_guest(command, user), user);
  const std::string own_group = fmt::format("{} {} 1", group_in_guest(command, group), group);
  constexpr long kNamespaces = CLONE_NEWUSER | CLONE_NEWNS | CLONE_NEWNET | CLONE_NEWIPC | CLONE_NEWUTS;
  const bool is_init = !command.is_process_one();
  const auto first =
      static_cast<pid_t>(::syscall(SYS_clone, kNamespaces | (is_init ? CLONE_NEWPID : 0) | SIGCHLD, 0, 0, 0, 0));
  if (first < 0) return forbidden(fmt::format("cannot create namespaces: {}", std::strerror(errno)));
  if (first == 0) {
    ::close(ours.get());
    ::dup2(theirs.get(), kChannel);
    ::close_range(kChannel + 1, ~0u, 0);
    if (char traced = 0; ::read(kChannel, &traced, 1) != 1) ::_exit(1);
    ::umask(022);
    if (read_proc("/proc/self/gid_map").empty()) {
      write_text("/proc/self/setgroups", "deny");
      write_text("/proc/self/gid_map", own_group);
    }
    if (read_proc("/proc/self/uid_map").empty()) write_text("/proc/self/uid_map", own_user);
    if (!command.container) skip_process_ids(boots);
    start_commands(command, files, [&] {
      set_up_process(command, host_name);
      install_filter(unstopped);
    });
  }

  std::unique_ptr<Sandbox> sandbox(new Sandbox(tracer, first, is_init));
  constexpr long kOptions = PTRACE_O_EXITKILL | PTRACE_O_TRACESECCOMP | PTRACE_O_TRACECLONE | PTRACE_O_TRACEFORK |
                            PTRACE_O_TRACEVFORK | PTRACE_O_TRACEEXEC | PTRACE_O_TRACESYSGOOD;
  if (::ptrace(PTRACE_SEIZE, first, 0, kOptions) != 0 || ::ptrace(PTRACE_INTERRUPT, first, 0, 0) != 0)
    return forbidden(fmt::format("cannot trace a process: {}", std::strerror(errno)));
  tracer.wait_among_all(first);
  if (command.workplace && user == 0) share_all_ids(first);
  ::send(ours.get(), "!", 1, 0);
  TRY(run_until(Stop::kNewProcess, sandbox->first_, ours));
  sandbox->process_ = sandbox->first_.child();
  sandbox->process_handle_ = HostFd(::syscall(SYS_pidfd_open, sandbox->process_, 0));
  if (Tracee one(tracer, 0, sandbox->process_); !is_init) TRY(run_until(Stop::kCall, one, ours));
  TRY(run_until(Stop::kCall, sandbox->first_, ours));
  const HostFd handle(::syscall(SYS_pidfd_open, first, 0));
  if (!handle || !HostFd(::syscall(SYS_pidfd_getfd, handle.get(), kChannel, 0)))
    return forbidden(fmt::format("cannot copy a descriptor of a process: {}", std::strerror(errno)));
  if (char byte = 0; !sandbox->first_.read(sandbox->first_.stack(), &byte, 1))
    return forbidden(fmt::format("cannot read the memory of a process: {}", std::strerror(errno)));
  sandbox->root_ = HostFd(::open(fmt::format("/proc/{}/root", first).c_str(), O_PATH));
  if (command.workplace) sandbox->private_devices_ = devices_of_host_view(first);
  sandbox->channel_ = std::move(ours);
  return sandbox;
}

dev_t Sandbox::device_of(const std::string& folder) const {
  const open_how how{.flags = O_PATH, .resolve = RESOLVE_IN_ROOT};
  return HostFd(::syscall(SYS_openat2, root_.get(), folder.c_str(), &how, sizeof how)).status().st_dev;
}

pid_t Sandbox::add_process(const Errand& errand) {
  std::string request = (errand.container ? errand.container->directory : "") + '\0';
  for (const std::string& variable : errand.environment) request += variable + '\0';
  request += '\0';
  for (const std::string& argument : errand.arguments) request += argument + '\0';
  CHECK(request.size() <= kMaxErrandBytes);
  CHECK(::send(channel_.get(), request.data(), request.size(), MSG_DONTWAIT) == std::ssize(request));
  first_.answer(0);
  while (first_.resume() != Stop::kNewProcess) CHECK(!first_.ended());
  const pid_t child = first_.child();
  first_.resume();
  return child;
}

void Sandbox::kill_group(pid_t id) {
  CHECK(id > 1);
  for (const pid_t whom : {id, -id}) ::kill(whom, SIGKILL);  // it may not lead its group yet
}

void Sandbox::reap(int options) {
  while (first_.execute(SYS_wait4, {kAllProcesses, 0, static_cast<uint64_t>(options | __WALL)}) > 0) {
  }
}

void Sandbox::reap_orphans() {
  if (is_init_) reap(WNOHANG);
}

Sandbox::~Sandbox() {
  // Killing the first process would end all others too, but Linux adds their CPU time to that of the simulator only if
  // a parent waits for them.
  if (is_init_ && process_ != 0) {
    first_.execute(SYS_kill, {kAllProcesses, SIGKILL});
    reap(0);
  }
  ::syscall(SYS_pidfd_send_signal, process_handle_.get(), SIGKILL, nullptr, 0);
  if (!first_.ended()) ::kill(first_.id(), SIGKILL);
  first_.reap_if_killed();
}

uid_t user_in_guest(const Command& command, uid_t of_host) {
  static const uid_t kOwn = ::geteuid();
  if (of_host != kOwn) return command.workplace && kOwn == 0 ? of_host : kUnknownId;
  return command.workplace ? kOwn : command.container ? 0 : kIdOfGuest;
}

gid_t group_in_guest(const Command& command, gid_t of_host) {
  static const gid_t kOwn = ::getegid();
  static const bool kIsRoot = ::geteuid() == 0;
  if (of_host != kOwn) return command.workplace && kIsRoot ? of_host : kUnknownId;
  return command.workplace ? kOwn : command.container ? 0 : kIdOfGuest;
}

// The console is the host's /dev/full: a character device, as libc expects of a terminal, that programs seldom use.
bool is_console(const struct stat& status) { return S_ISCHR(status.st_mode) && status.st_rdev == makedev(1, 7); }

HostFd open_regular_file(const HostFd& root, const std::string& path) {
  const open_how how{.flags = O_PATH, .resolve = RESOLVE_IN_ROOT | RESOLVE_NO_MAGICLINKS};
  const HostFd found(::syscall(SYS_openat2, root.get(), path.c_str(), &how, sizeof how));
  return HostFd(S_ISREG(found.status().st_mode) ? ::open(found.link().c_str(), O_RDONLY) : -1);
}

}  // namespace mneme::sim::guest
