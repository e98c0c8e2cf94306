#include "cmd/heap/small_blocks.h"

#include <algorithm>
#include <span>
#include <thread>
#include <utility>
#include <vector>

#include "core/base/hash.h"
#include "core/store/limits.h"
#include "tests/test.h"

using namespace mneme;
using cmd::SmallBlocks;

TEST_CASE("blocks of any size are aligned, and keep their bytes while others come and go") {
  SmallBlocks blocks(32 * limits::kMiB, /*protects=*/GENERATE(false, true));
  std::vector<std::span<char>> held(3000);
  for (uint64_t step = 0; step < 30'000; ++step) {
    const size_t place = mix(step) % held.size();
    const auto mark = static_cast<char>(place);
    std::span<char>& block = held[place];
    REQUIRE(std::ranges::count(block, mark) == std::ssize(block));
    if (block.data() != nullptr) blocks.release(block.data());
    const size_t bytes = mix(~step) % (SmallBlocks::kMaxBytes + 1) >> step % 8;
    block = {static_cast<char*>(blocks.allocate(bytes)), bytes};
    REQUIRE(blocks.owns(block.data()));
    REQUIRE(reinterpret_cast<uintptr_t>(block.data()) % alignof(std::max_align_t) == 0);
    std::ranges::fill(block, mark);
  }
  CHECK(blocks.allocate(SmallBlocks::kMaxBytes + 1) == nullptr);
  CHECK(!blocks.owns(held.data()));
  CHECK(!blocks.owns(nullptr));
}

TEST_CASE("freed memory is given back, although blocks of another size were allocated in between") {
  SmallBlocks blocks(32 * limits::kMiB, /*protects=*/GENERATE(false, true));
  std::vector<void*> fields;
  while (void* field = blocks.allocate(32)) {
    fields.push_back(field);
    if (fields.size() % 500 == 0) blocks.allocate(300);
  }
  CHECK(blocks.held_bytes() == 32 * limits::kMiB);
  for (void* field : fields) blocks.release(field);
  CHECK(blocks.held_bytes() < 3 * limits::kMiB);
  for (int i = 0; i < 7000; ++i) REQUIRE(blocks.allocate(4096) != nullptr);
}

TEST_CASE("a large heap gives its memory back in small steps") {
  SmallBlocks blocks(320 * limits::kMiB, /*protects=*/false);
  std::vector<void*> all;
  while (void* block = blocks.allocate(SmallBlocks::kMaxBytes)) all.push_back(block);
  size_t before = blocks.held_bytes();
  for (void* block : all) blocks.release(block);
  do {
    const size_t held = blocks.held_bytes();
    REQUIRE(std::exchange(before, held) - held <= 4 * limits::kMiB);
  } while (blocks.give_back_some());
  CHECK(blocks.held_bytes() < 3 * limits::kMiB);
}

TEST_CASE("other threads get no blocks, and those that they release are used again") {
  SmallBlocks blocks(limits::kMiB, /*protects=*/false);
  std::vector<void*> all;
  while (void* block = blocks.allocate(32)) all.push_back(block);
  const auto release_each_second = [&](size_t first) {
    for (size_t at = first; at < all.size(); at += 2) blocks.release(std::exchange(all[at], blocks.allocate(32)));
  };
  std::thread even(release_each_second, 0), odd(release_each_second, 1);
  even.join();
  odd.join();
  CHECK(std::ranges::count(all, nullptr) == std::ssize(all));
  for (size_t i = 0; i < limits::kMiB / 64; ++i) REQUIRE(blocks.allocate(64) != nullptr);
}
