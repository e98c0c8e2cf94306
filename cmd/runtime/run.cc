// Implements run() of runtime.h: puts an Env together from net and disk.
#include <fcntl.h>
#include <sys/file.h>
#include <unistd.h>

#include <cerrno>
#include <csignal>

#include "cmd/common/process.h"
#include "cmd/runtime/runtime.h"
#include "core/fiber/scope.h"
#include "core/fiber/stack_overflow.h"
#include "disk/real_disk.h"
#include "disk/system_error.h"
#include "net/event_loop.h"
#include "net/random.h"
#include "net/tcp.h"
#include "net/threads.h"
#include "net/trace.h"

namespace mneme::runtime {

namespace {

// Locks the folder until the scope ends. Does not use Disk::lock(), because the program must be able to take that lock
// itself, as it can in a simulation.
Result<void> lock_folder(fiber::Scope& scope, const std::string& path) {
  const int folder = ::open(path.c_str(), O_RDONLY | O_DIRECTORY | O_CLOEXEC);
  if (folder < 0) return disk::system_error("open directory", path, errno);
  scope.on_release([folder] { ::close(folder); });
  if (::flock(folder, LOCK_EX | LOCK_NB) == 0) return {};
  if (errno != EWOULDBLOCK) return disk::system_error("lock", path, errno);
  return fail(ErrorCode::kBusy,
              fmt::format("another process uses the data folder {}; stop it, or choose another folder", path));
}

void cancel_on_signals(fiber::Scope& scope, net::EventLoop& loop, env::Trace& trace) {
  sigset_t before;
  ::pthread_sigmask(SIG_SETMASK, nullptr, &before);
  scope.on_release([before] { ::pthread_sigmask(SIG_SETMASK, &before, nullptr); });
  loop.on_signals({SIGTERM, SIGINT}, [&scope, &trace, before](int signal) {
    env::log(trace, env::Level::kNotice, "process", "stops after {}", signal == SIGINT ? "SIGINT" : "SIGTERM");
    scope.cancel();
    ::pthread_sigmask(SIG_SETMASK, &before, nullptr);  // the next signal has its usual effect
  });
}

}  // namespace

Result<void> run(const Options& options, const std::function<Result<void>(Env&)>& program) {
  cmd::open_standard_descriptors();
  cmd::raise_descriptor_limit();
  for (const int signal : {SIGPIPE, SIGXFSZ}) std::signal(signal, SIG_IGN);  // the write fails instead
  fiber::report_stack_overflows();

  const auto page = static_cast<size_t>(::sysconf(_SC_PAGESIZE));
  fiber::Scheduler scheduler((options.stack_bytes + page - 1) / page * page);
  net::EventLoop loop(scheduler);
  net::TcpNetwork network(loop);
  net::SystemRandom random;
  net::StderrTrace trace(loop, options.log, options.log_json ? net::LogFormat::kJson : net::LogFormat::kText);
  const bool has_data = !options.data.empty();
  const auto disk =
      TRY(disk::open_disk(scheduler, loop, {.root = has_data ? options.data : ".", .make_root = has_data}));
  const net::ThreadWorkers workers(loop, (options.threads != 0 ? options.threads : cmd::usable_cores()) - 1);
  Env env{scheduler, loop, network, *disk, random, trace, default_tuning(), workers};

  Result<void> result;
  scheduler.run(loop, nullptr, [&] {
    result = fiber::with_scope(scheduler, [&](fiber::Scope& scope) -> Result<void> {
      if (has_data) TRY(lock_folder(scope, options.data));
      cancel_on_signals(scope, loop, trace);
      return program(env);
    });
  });
  return result;
}

}  // namespace mneme::runtime
