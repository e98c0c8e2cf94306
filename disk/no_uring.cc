// Takes the place of uring.cc where liburing is missing, which only the store requires.
#include "disk/engine.h"

namespace mneme::disk {

Result<std::unique_ptr<Engine>> make_uring_engine(fiber::Scheduler& /*scheduler*/, env::Completions& /*completions*/) {
  return fail(ErrorCode::kUnsupported, "io_uring cannot be used here: the program was built without liburing");
}

}  // namespace mneme::disk
