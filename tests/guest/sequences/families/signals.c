// Signals that are sent, blocked, ignored, handled, awaited and read, within a process and between processes.
#include <linux/futex.h>
#include <poll.h>
#include <pthread.h>
#include <signal.h>
#include <sys/epoll.h>
#include <sys/select.h>
#include <sys/signalfd.h>
#include <sys/socket.h>
#include <sys/syscall.h>
#include <sys/time.h>
#include <sys/wait.h>

#include "tests/guest/sequences/sequence.h"

static const int kSignals[] = {SIGUSR1, SIGTERM, SIGURG, SIGCHLD, SIGPIPE, 40, 41};
static int fds[2] = {-1, -1}, epoll, empty_epoll, ends[2];

static int some_signal(void) { return kSignals[below(COUNT(kSignals))]; }
static unsigned long bits_of(const sigset_t* set) { return *(const unsigned long*)set; }

static sigset_t some_set(void) {
  sigset_t set;
  sigemptyset(&set);
  for (int i = 0; i < COUNT(kSignals); ++i)
    if (below(2)) sigaddset(&set, kSignals[i]);
  return set;
}

static void note_info(const siginfo_t* info) {
  note("signal %d, code %d, own %d, value %d", info->si_signo, info->si_code, info->si_pid == getpid(), info->si_int);
}

static void handle(int signal, siginfo_t* info, void* context) {
  sigset_t blocked;
  sigprocmask(SIG_BLOCK, NULL, &blocked);
  note("handler under %#lx", bits_of(&blocked));
  note_info(info);
}

void begin(void) {
  for (int i = 0; i < COUNT(kSignals); ++i)
    sigaction(kSignals[i], &(struct sigaction){.sa_sigaction = handle, .sa_flags = SA_SIGINFO | SA_RESTART}, NULL);
  epoll = epoll_create1(0);
  empty_epoll = epoll_create1(0);
  socketpair(AF_UNIX, SOCK_STREAM, 0, ends);
}

static void send_signal(void) {
  const int signal = below(20) ? some_signal() : ONE_OF(0, 65), way = below(4);
  const union sigval value = {below(100)};
  answer(way == 0   ? kill(getpid(), signal)
         : way == 1 ? tgkill(getpid(), gettid(), signal)
         : way == 2 ? sigqueue(getpid(), signal, value)
                    : pthread_sigqueue(pthread_self(), signal, value),
         "send(%d, way %d)", signal, way);
}

static void break_pipe(void) {
  int broken[2];
  answer(pipe(broken), "pipe");
  close(broken[0]);
  answer(write(broken[1], "x", 1), "write");
  close(broken[1]);
}

static void change_mask(void) {
  sigset_t set = some_set();
  const int how = ONE_OF(SIG_BLOCK, SIG_BLOCK, SIG_UNBLOCK, SIG_SETMASK);
  answer(sigprocmask(how, &set, NULL), "sigprocmask(%d, %#lx)", how, bits_of(&set));
  sigpending(&set);
  note("pending %#lx", bits_of(&set));
}

static void change_action(void) {
  const int signal = some_signal(), ignores = below(3) == 0;
  struct sigaction action = {.sa_sigaction = handle, .sa_mask = some_set(), .sa_flags = SA_SIGINFO | SA_RESTART};
  if (ignores) action.sa_handler = signal == SIGURG || signal == SIGCHLD ? SIG_DFL : SIG_IGN;
  answer(sigaction(signal, &action, NULL), "sigaction(%d, ignores %d)", signal, ignores);
}

static void take_signal(void) {
  const sigset_t set = some_set();
  const struct timespec timeout = {0, ONE_OF(0, 0, 1000, -1)};
  siginfo_t info;
  if (answer(sigtimedwait(&set, &info, &timeout), "sigtimedwait(%#lx, %ld)", bits_of(&set), timeout.tv_nsec) > 0)
    note_info(&info);
}

static void wait_under_mask(void) {
  const sigset_t set = some_set();
  const int way = below(3), ms = below(2);
  const struct timespec timeout = {0, ms * 1000000L};
  struct epoll_event event;
  answer(way == 0   ? ppoll(NULL, 0, &timeout, &set)
         : way == 1 ? pselect(0, NULL, NULL, NULL, &timeout, &set)
                    : epoll_pwait(empty_epoll, &event, 1, ms, &set),
         "wait(way %d, %d ms, %#lx)", way, ms, bits_of(&set));
}

// --- Signalfds

static void make_fd(void) {
  int* fd = &fds[below(2)];
  const sigset_t set = some_set();
  const int given = ONE_OF(-1, -1, *fd, *fd, epoll, 99);
  const int made = answer(signalfd(given, &set, SFD_NONBLOCK), "signalfd(%d, %#lx)", given, bits_of(&set));
  if (given != -1) return;
  epoll_ctl(epoll, EPOLL_CTL_ADD, made, &(struct epoll_event){EPOLLIN});
  close(*fd);
  *fd = dup(made);
  close(made);
}

static void read_fd(void) {
  struct signalfd_siginfo got[3];
  struct pollfd one = {fds[below(2)], POLLIN | POLLOUT};
  const int bytes = ONE_OF(100, sizeof *got, 200, sizeof got);
  answer(poll(&one, 1, 0), "poll(%d)", one.fd);
  const long count = answer(read(one.fd, got, bytes), "read(%d)", bytes) / (long)sizeof *got;
  for (int i = 0; i < count; ++i)
    note("signal %d, code %d, own %d, value %d, status %d", got[i].ssi_signo, got[i].ssi_code,
         got[i].ssi_pid == getpid(), got[i].ssi_int, got[i].ssi_status);
}

static void ask_epoll(void) {
  struct epoll_event events[2];
  answer(epoll_wait(epoll, events, 2, 0), "epoll_wait");
}

// --- Other processes, and calls that block

static void run_child(void) {
  const int last = ONE_OF(0, SIGKILL, SIGHUP);
  fflush(stdout);
  const pid_t child = fork();
  if (child == 0) {
    send_signal();
    read_fd();
    fflush(stdout);
    raise(last);
    _exit(7);
  }
  int status = 0;
  waitpid(child, &status, 0);
  note("child %#x", status);
}

static int alarms, word;

// The alarm repeats, because the first one may come before the call. A call that is restarted ends at the fifth.
static void on_alarm(int signal) {
  if (++alarms == 5) word = (int)write(ends[1], "x", 1);
}

static long block_in(int way) {
  char byte;
  sigset_t set;
  struct epoll_event event;
  switch (way) {
    case 0: return read(ends[0], &byte, 1);
    case 1: return syscall(SYS_futex, &word, FUTEX_WAIT, 0, NULL);
    case 2: return syscall(SYS_futex, &word, FUTEX_WAIT, 0, &(struct timespec){9});
    case 3: return poll(NULL, 0, -1);
    case 4: return select(0, NULL, NULL, NULL, NULL);
    case 5: return epoll_wait(empty_epoll, &event, 1, -1);
    case 6: return nanosleep(&(struct timespec){9}, NULL);
    case 7: sigemptyset(&set); return sigwaitinfo(&set, NULL);
    case 8: sigprocmask(SIG_BLOCK, NULL, &set); return sigsuspend(&set);
    default: return pause();
  }
}

static void interrupt_call(void) {
  const int way = below(10), restarts = below(2);
  sigaction(SIGALRM, &(struct sigaction){.sa_handler = on_alarm, .sa_flags = restarts ? SA_RESTART : 0}, NULL);
  alarms = word = 0;
  ualarm(300, 300);
  const long result = block_in(way);
  ualarm(0, 0);
  answer(result, "block(way %d, restarts %d)", way, restarts);
  char byte;
  recv(ends[0], &byte, 1, MSG_DONTWAIT);
}

const struct Step kSteps[] = {{10, send_signal}, {1, break_pipe},      {5, change_mask},    {2, change_action},
                              {2, take_signal},  {3, wait_under_mask}, {3, make_fd},        {3, read_fd},
                              {2, ask_epoll},    {1, run_child},       {2, interrupt_call}, {0}};
