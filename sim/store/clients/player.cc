#include "sim/store/clients/player.h"

#include <fmt/format.h>

namespace mneme::sim {

size_t KvPlayer::draw(size_t count) {
  const uint32_t self = env_.scheduler.current().actor();
  return Fate::scale(
      world_.choose(Choice::kClient, self, plays_, 100 + ++draws_ + (world_.machine(self).boots() << 20)), count);
}

PlayOptions KvPlayer::draw_way() {
  constexpr size_t kPipelines[] = {1, 4, 12, 12, 40, 40, 100, 100};
  return {.pipeline = kPipelines[draw(std::size(kPipelines))],
          .as_inline = draw(4) == 0,
          .cut = draw(4) == 0 ? draw(UINT32_MAX) : 0};
}

Result<uint64_t> KvPlayer::play(const Transcript& transcript, uint32_t machine) {
  const std::vector<uint32_t> serving = cluster_.serving();
  if (machine == 0 && serving.empty()) return fail(ErrorCode::kUnavailable, "no node runs");
  if (machine == 0) machine = serving[draw(serving.size())];
  const uint32_t self = env_.scheduler.current().actor();
  PlayOptions way = way_ ? *way_ : draw_way();
  way.tag = fmt::format("t{}.{}.{}", self, world_.machine(self).boots(), plays_++);
  draws_ = 0;
  const Duration timeout = std::chrono::milliseconds(options_[KvOption::request_timeout]) + 2s;
  auto connect = [&](size_t) { return RespConnection::open(env_, nodes_.address(machine), timeout); };
  auto result = sim::play(env_, connect, transcript, way);
  if (!result) result.error().message = fmt::format("at n{}, {}", machine, result.error().message);
  if (world_.trace().recording())
    world_.trace().record(
        self, "transcript",
        fmt::format("{:.60}: {}", transcript.lines[0].request, result ? "all replies match" : result.error().message),
        env::Level::kInfo);
  return result;
}

Result<void> KvPlayer::repeat(const std::function<Result<void>()>& attempt) {
  const int64_t timeout_ms = options_[WorldOption::heal_timeout] + 2 * options_[KvOption::lost_after];
  for (const WorldTime deadline = world_.now() + timeout_ms * kMillisecond;;) {
    Result<void> result = attempt();
    if (result || result.error().code == ErrorCode::kCorrupt || world_.now() >= deadline) return result;
    sleep_for(2 * std::chrono::milliseconds(options_[KvOption::heartbeat]));
  }
}

Result<void> KvPlayer::complete(const Transcript& transcript, uint32_t machine) {
  way_ = draw_way();
  Result<void> result = repeat([&]() -> Result<void> {
    const std::vector<uint32_t> serving = cluster_.serving();
    if (!serving.empty() && (machine == 0 || !cluster_.is_serving(machine))) machine = serving[draw(serving.size())];
    TRY(play(transcript, machine));
    return {};
  });
  way_.reset();
  return result;
}

}  // namespace mneme::sim
