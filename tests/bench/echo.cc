// An echo server on mneme::runtime, and the load for it and for echo_asio.cc. echo.py runs them.
#include "tests/bench/echo.h"

#include <algorithm>

#include "cmd/runtime/runtime.h"
#include "core/fiber/scope.h"

using namespace mneme;

namespace {

Result<void> echo(env::Stream& stream) {
  EchoBuffer buffer;
  while (const size_t got = TRY(stream.read(buffer))) TRY(stream.write({buffer.data(), got}));
  return {};
}

Result<void> serve(Env& env, const message::Cluster& cluster) {
  const auto listener = TRY(env.network.listen(cluster.listen));
  return fiber::with_scope(env.scheduler, [&](fiber::Scope& scope) -> Result<void> {
    for (;;) {
      auto accepted = TRY(listener->accept());
      scope.spawn("echo", [stream = std::move(accepted)] { (void)echo(*stream); });
    }
  });
}

// Sends a block and waits for its echo, again and again until `end`.
Result<void> make_round_trips(Env& env, env::Stream& stream, size_t bytes, Instant end, std::vector<Duration>& times) {
  Bytes block(bytes, 'x');
  EchoBuffer buffer;
  for (Instant begun = env.clock.now(); begun < end; begun = begun + times.back()) {
    ++block.back();
    TRY(stream.write(block));
    for (size_t received = 0; received < bytes;) {
      const size_t got = TRY(stream.read(buffer));
      if (got == 0 || received + got > bytes || !std::equal(buffer.data(), buffer.data() + got, &block[received]))
        return fail(ErrorCode::kCorrupt, "the echo differs from what was sent");
      received += got;
    }
    times.push_back(env.clock.now() - begun);
  }
  return {};
}

Result<std::vector<double>> load(Env& env, const message::Cluster& cluster, size_t connections, size_t bytes, int ms) {
  std::vector<std::unique_ptr<env::Stream>> streams(connections);
  for (auto& stream : streams) stream = TRY(env.network.connect(cluster.server(1)));
  std::vector<Duration> times;
  const Instant begun = env.clock.now();
  TRY(fiber::with_scope(env.scheduler, [&](fiber::Scope& scope) {
    for (const auto& stream : streams)
      scope.spawn("load", [&] { return make_round_trips(env, *stream, bytes, begun + ms * 1ms, times); });
  }));
  const std::chrono::duration<double> taken = env.clock.now() - begun;
  std::ranges::sort(times);
  const auto percentile = [&](size_t nth) { return static_cast<double>(times.at(times.size() * nth / 100) / 1.0us); };
  return std::vector{static_cast<double>(times.size()) / taken.count(), percentile(50), percentile(99)};
}

}  // namespace

int main(int argc, char** argv) {
  return runtime::main(
      argc, argv,
      {.name = "echo",
       .serve = serve,
       .commands = {{"load CONNECTIONS BYTES MS", "Print round trips per second, and p50 and p99 in us", load}}});
}
