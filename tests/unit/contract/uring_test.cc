// Tests what the io_uring engine asks of the kernel. The test program is linked with --wrap=io_uring_submit.
#include <liburing.h>

#include "tests/contract/world.h"
#include "tests/unit/contract/real_world.h"

using namespace mneme;
using namespace mneme::contract;

namespace {
io_uring_sqe last_submitted;
}

// NOLINTBEGIN(*-reserved-identifier): the linker chooses these names
extern "C" int __real_io_uring_submit(io_uring* ring);
extern "C" int __wrap_io_uring_submit(io_uring* ring) {
  last_submitted = ring->sq.sqes[(ring->sq.sqe_tail - 1) & *ring->sq.kring_mask];
  return __real_io_uring_submit(ring);
}
// NOLINTEND(*-reserved-identifier)

TEST_CASE("a synced write goes to a kernel thread, because XFS would sync it on the reactor's", "[real]") {
  RealWorld<disk::Way::kUring> world;
  if (world.unavailable()) {
    WARN("not tested: " << world.unavailable());
    return;
  }
  world.run([&] {
    const auto file = world.here().disk.open("file", env::OpenMode::kCreate);
    REQUIRE(file.has_value());
    REQUIRE((*file)->write_and_sync(0, as_bytes("data")).has_value());
    CHECK(last_submitted.rw_flags == RWF_DSYNC);
    CHECK((last_submitted.flags & IOSQE_ASYNC) != 0);
  });
}
