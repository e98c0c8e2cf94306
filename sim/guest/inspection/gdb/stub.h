// Answers gdb's requests about one process, while the whole run stands still. debugger.h decides where it stops.
//
//   const Request resume = stub.report(thread, kTrap, "swbreak:;");   // blocks until gdb resumes
//
// Nothing that gdb asks changes the process: writes are refused, and breakpoints are hidden from reads.
#pragma once

#include "sim/guest/inspection/gdb/breakpoints.h"
#include "sim/guest/inspection/gdb/packets.h"
#include "sim/guest/kernel/kernel.h"
#include "sim/run/guest_inspector.h"

namespace mneme::sim::guest::gdb {

// Converts the number of a signal from Linux's to gdb's.
uint8_t gdb_signal(int signal);

class Stub {
 public:
  // Starts gdb. `thread` is any thread of the process. `runs_to_main` says that the program is at its beginning, so gdb
  // should run it to main(). The session and the kernel outlive this object.
  Stub(const GdbSession& session, Kernel& kernel, const Thread& thread, bool runs_to_main);

  // Tells gdb of a stop, and answers its requests until it sends Request::Kind::kResume or kDetach. `signal` is in
  // gdb's numbering.
  Request report(const Thread& thread, uint8_t signal, std::string_view details = "");
  // `status` is a status of waitpid().
  void report_end(int status);
  // Call while the run goes on. Returns true if the user has pressed Ctrl-C.
  bool is_interrupted();

  Breakpoints breakpoints;
  Watchpoints watchpoints;
  bool stops_at_stalls = false;  // see `monitor stalls`

 private:
  std::optional<Packet> receive(bool waits);
  void send(std::string_view bytes);
  std::string answer(const Request& request);
  std::string read_object(const Request& request);
  std::string list_threads();
  std::string list_libraries();
  bool set_point(const Request& request);
  std::string obey_monitor(std::string_view command);
  const Thread* find_thread(int id);

  const GdbSession& session_;
  Kernel& kernel_;
  const std::shared_ptr<Process> process_;
  HostFd connection_;
  PacketReader reader_;
  std::string input_;  // The bytes from `taken_` on are still to be parsed.
  size_t taken_ = 0;
  bool acknowledges_ = true;
  bool is_awaited_ = false;  // gdb has resumed the run, and waits for its next stop
  std::string last_stop_;
  const Thread* selected_ = nullptr;
  std::string object_;  // The object that gdb is reading in chunks with qXfer.
};

}  // namespace mneme::sim::guest::gdb
