#include "core/script/vm/heap.h"

#include <cstring>

#include "core/base/hash.h"
#include "core/script/vm/costs.h"
#include "tests/test.h"

using namespace mneme;
using namespace mneme::script;

TEST_CASE("blocks keep their bytes, and all memory comes back in one piece", "[script]") {
  Heap heap;
  const size_t empty = heap.image().size();
  std::array<std::pair<char*, size_t>, 200> blocks{};  // each is filled with its index
  for (uint64_t step = 0; step < 20'000; ++step) {
    const uint64_t draw = mix(step);
    const auto fill = static_cast<char>(draw % blocks.size());
    auto& [bytes, size] = blocks[draw % blocks.size()];
    const size_t new_size = (draw >> 32) % (size_t{1} << ((draw >> 16) % 14));
    bytes = static_cast<char*>(heap.resize(bytes, size, new_size));
    const size_t kept = std::min(size, new_size);
    REQUIRE((std::string_view(bytes, kept) == std::string(kept, fill)));
    size = new_size;
    if (size > 0) std::memset(bytes, fill, size);
    if (step % 500 == 0) heap.coalesce();
  }
  for (const auto& [bytes, size] : blocks) heap.resize(bytes, size, 0);
  heap.coalesce();
  CHECK(heap.used_bytes() == 0);
  CHECK(heap.resize(nullptr, 0, kHeapBytes - empty) != nullptr);
  CHECK(heap.resize(nullptr, 0, 1) == nullptr);
}
