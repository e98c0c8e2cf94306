// The gdb that debugs a stock program, and the private folder through which it reaches the run.
//
// The process of a run with guests may have no other children (sim/guest/host/tracer.h), so gdb is its sibling:
//
//   auto gdb = TRY(GdbChild::start());    // forks a process that waits
//   run_in_child(...);                    // in there: gdb->connect(), which lets that process become gdb
//   gdb->wait();
#pragma once

#include <sys/types.h>

#include <memory>
#include <string>

#include "core/base/error.h"

namespace mneme::cmd {

class GdbChild {
 public:
  // kNotFound: gdb is not installed. kIo: the folder or its socket cannot be made.
  static Result<std::unique_ptr<GdbChild>> start();
  ~GdbChild();  // removes the folder

  // A folder that only the user can enter. Its path has no character that is special to gdb.
  const std::string& folder() const { return folder_; }
  // Implements sim::GdbSession::connect. Returns a negative number if gdb has ended without connecting.
  int connect(const std::string& before, const std::string& after) const;
  // Waits until gdb has ended, or returns at once if gdb was never needed. Returns false if Ctrl-C came before gdb
  // began.
  bool wait();

 private:
  GdbChild() = default;

  std::string folder_;
  int listener_ = -1;
  int control_ = -1;  // A byte sent on this socket starts gdb, which holds the other end until it ends.
  pid_t child_ = -1;
};

}  // namespace mneme::cmd
