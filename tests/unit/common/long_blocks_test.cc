#include "cmd/heap/long_blocks.h"

#include "tests/test.h"

using namespace mneme;

TEST_CASE("a freed long block is used again, but only for about its size") {
  cmd::LongBlocks blocks;
  void* const first = blocks.allocate(limits::kMiB);
  blocks.release(first);
  blocks.release(nullptr);
  for (const size_t bytes : {limits::kMiB / 2, 2 * limits::kMiB, limits::kMiB - 100}) {
    void* const block = blocks.allocate(bytes);
    CHECK((block == first) == (bytes == limits::kMiB - 100));
    blocks.release(block);
  }
}
