#include "sim/store/clients/player.h"

#include <fmt/format.h>

#include "core/base/store_probes.h"

namespace mneme::sim {

size_t KvPlayer::draw(size_t count) {
  const uint32_t self = env_.scheduler.current().actor();
  return Fate::scale(
      world_.choose(Choice::kClient, self, plays_, 100 + ++draws_ + (world_.machine(self).boots() << 20)), count);
}

std::vector<const Transcript*> KvPlayer::draw_sample() {
  constexpr size_t kAuditsPerPlay = 5;
  constexpr size_t kAuditsPerCostlyPlay = 20;
  std::vector<const Transcript*> sample, last;
  for (const Transcript& transcript : built_in_transcripts()) {
    if (transcript.last) {
      if (!transcript.costly || draw(kAuditsPerPlay) == 0) last.push_back(&transcript);
    } else if (!transcript.flags && draw(transcript.costly ? kAuditsPerCostlyPlay : kAuditsPerPlay) == 0) {
      sample.push_back(&transcript);
      std::swap(sample.back(), sample[draw(sample.size())]);
    }
  }
  sample.insert(sample.end(), last.begin(), last.end());
  return sample;
}

KvPlayer::Way KvPlayer::draw_way() {
  constexpr size_t kPipelines[] = {1, 4, 12, 12, 40, 40, 100, 100};
  return {{.tag = {},
           .pipeline = kPipelines[draw(std::size(kPipelines))],
           .as_inline = draw(4) == 0,
           .cut = draw(4) == 0 ? draw(UINT32_MAX) : 0},
          draw(UINT32_MAX)};
}

Result<uint64_t> KvPlayer::play(const Transcript& transcript, uint32_t machine, Duration timeout) {
  const uint32_t self = env_.scheduler.current().actor();
  Way way = way_ ? *way_ : draw_way();
  way.options.tag = fmt::format("t{}.{}.{}", self, world_.machine(self).boots(), plays_);
  ++plays_;
  draws_ = 0;
  auto connect = [&](size_t number) {
    const std::vector<uint32_t> serving = cluster_.serving();
    const bool elsewhere = transcript.apart && number > 1 && !serving.empty();
    return RespConnection::open(
        env_, nodes_.address(elsewhere ? serving[(way.placement + number) % serving.size()] : machine), timeout);
  };
  auto result = sim::play(env_, connect, transcript, way.options);
  if (!result && transcript.retried) result.error().code = ErrorCode::kUnavailable;
  if (!result) result.error().message = fmt::format("at n{}, {}", machine, result.error().message);
  if (world_.trace().recording())
    world_.trace().record(
        self, "transcript",
        fmt::format("{:.60}: {}", transcript.name.empty() ? transcript.lines[0].request : transcript.name,
                    result ? "all replies match" : result.error().message),
        env::Level::kInfo);
  return result;
}

// False: the machine's node runs already, or does not start soon.
bool KvPlayer::await_start(uint32_t machine) {
  constexpr int kPolls = 400;
  const Machine& server = world_.machine(machine);
  if (server.running() || nodes_.is_off(machine)) return false;
  for (int nth = 0; nth < kPolls && !server.running(); ++nth) sleep_for(4ms);
  return server.running();
}

Result<void> KvPlayer::play_during_faults() {
  std::vector<const Transcript*> usable, starting;
  for (const Transcript& transcript : built_in_transcripts())
    if (!transcript.alone && !transcript.costly) (transcript.starting ? starting : usable).push_back(&transcript);
  const int64_t count = options_[KvOption::transcripts];
  for (int64_t nth = 0; nth <= count; ++nth) {
    const WorldTime at = options_[WorldOption::duration] * nth / (count + 1) * kMillisecond + kMillisecond;
    if (at < world_.now()) continue;  // the previous play has taken too long
    sleep_for(Duration(at - world_.now()));
    plays_ = static_cast<uint64_t>(nth);
    const auto machine = static_cast<uint32_t>(1 + draw(nodes_.size()));
    const auto& choices = nth == 0 || await_start(machine) ? starting : usable;
    const Transcript& transcript = *choices[draw(choices.size())];
    const auto played = play(transcript, machine, std::chrono::milliseconds(options_[KvOption::client_timeout]));
    if (played) world_.trace().note(Probe::transcript_played);
    if (!played && played.error().code == ErrorCode::kCorrupt) return std::unexpected(played.error());
  }
  return {};
}

Result<uint64_t> KvPlayer::play(const Transcript& transcript, uint32_t machine) {
  const std::vector<uint32_t> serving = cluster_.serving();
  if (serving.empty()) return fail(ErrorCode::kUnavailable, "no node runs");
  if (machine == 0) machine = serving[draw(serving.size())];
  return play(transcript, machine, std::chrono::milliseconds(options_[KvOption::request_timeout]) + 2s);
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
