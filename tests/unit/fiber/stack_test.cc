#include "core/fiber/stack.h"

#include <fstream>
#include <string>

#include "core/base/units.h"
#include "tests/test.h"

using namespace mneme;

TEST_CASE("stacks do not count against ulimit -d") {
  const auto data_kib = [] {
    std::ifstream status("/proc/self/status");
    for (std::string word; status >> word && word != "VmData:";) continue;
    size_t kib = 0;
    status >> kib;
    return kib;
  };
  const size_t before = data_kib();
  fiber::StackPool pool(128 * limits::kKiB);
  for (int i = 0; i < 1000; ++i) pool.take().top()[-1] = std::byte{1};
  CHECK(before > 0);
  CHECK(data_kib() < before + 10'000);
}
