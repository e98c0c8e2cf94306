// A program with one small system for crash_points.py: a server that replaces a file again and again.
//
// Variables stand for changes of its code. REPLACE is "remove" (before the rename), "unsynced" or "safely". With
// EXTRA_FILE, the server makes one more file at its start.
#include <cstdlib>

#include "sim/run/system.h"

using namespace mneme;
using namespace mneme::sim;

namespace {

struct Replacer final : System {
  static constexpr OptionSpec kOptions[] = {option("pause", 1, 10'000, 400, 400, "between two versions", "ms")};

  void build(Builder& b) override {
    b.servers("s", 1, [this, &b](Env& env, uint32_t) { return serve(b, env); });
    b.clients("c", 1, [&b](Env& env, uint32_t) -> Result<void> {
      while (b.world().now() < b.faults_end() + 500 * kMillisecond) env.clock.sleep_for(env.scheduler, 100ms);
      return {};
    });
  }

  Result<void> serve(Builder& b, Env& env) {
    const std::string way = std::getenv("REPLACE") ?: "safely";
    if (const Result<Bytes> found = env::read_file(env.disk, "f", 100); has_file && (!found || found->empty()))
      b.violated("file", found ? "f is empty" : "f is gone");
    if (std::getenv("EXTRA_FILE")) TRY(env::replace_file(env.disk, "", "extra", as_bytes("x")));
    if (!has_file) TRY(env::replace_file(env.disk, "", "f", as_bytes("first")));
    for (has_file = true;;) {
      env.clock.sleep_for(env.scheduler, b.option("pause") * 1ms);
      (void)env.disk.remove("t");
      const auto file = TRY(env.disk.open("t", env::OpenMode::kCreate));
      TRY(file->write(0, as_bytes("next")));
      if (way != "unsynced") TRY(file->sync());
      if (way == "remove") TRY(env.disk.remove("f"));
      TRY(env.disk.rename("t", "f"));
      TRY(env.disk.sync_dir(""));
    }
  }

  Verdict judge() override { return Verdict::holds(); }

  bool has_file = false;
};

}  // namespace

int main(int argc, char** argv) { return sim::main(argc, argv, {sim::system<Replacer>("replacer")}); }
