#include "sim/store/audit/player.h"

#include <fmt/format.h>

#include "core/base/store_probes.h"

namespace mneme::sim {

size_t KvPlayer::draw(size_t count) {
  const uint32_t self = env_.scheduler.current().actor();
  return Fate::scale(world_.choose(Choice::kClient, self, plays_, 100 + ++draws_), count);
}

std::vector<const Transcript*> KvPlayer::draw_sample() {
  constexpr size_t kSampleLines = 500;
  std::vector<const Transcript*> sample, last;
  for (const Transcript& transcript : built_in_transcripts()) (transcript.last ? last : sample).push_back(&transcript);
  size_t drawn = 0;
  for (size_t lines = 0; drawn < sample.size() && lines < kSampleLines; ++drawn) {
    std::swap(sample[drawn], sample[drawn + draw(sample.size() - drawn)]);
    lines += sample[drawn]->lines.size();
  }
  sample.resize(drawn);
  sample.insert(sample.end(), last.begin(), last.end());
  return sample;
}

PlayOptions KvPlayer::draw_way() {
  constexpr size_t kPipelines[] = {1, 4, 12, 40};
  return {.tag = {}, .pipeline = kPipelines[draw(std::size(kPipelines))], .as_inline = draw(4) == 0};
}

Result<uint64_t> KvPlayer::play(const Transcript& transcript, uint32_t machine, Duration timeout) {
  const uint32_t self = env_.scheduler.current().actor();
  PlayOptions options = way_ ? *way_ : draw_way();
  options.tag = fmt::format("t{}.{}.{}", self, world_.machine(self).boots(), plays_);
  ++plays_;
  draws_ = 0;
  auto connection = RespConnection::open(env_, nodes_.address(machine), timeout);
  auto result = connection ? sim::play(*connection, transcript, options) : std::unexpected(connection.error());
  if (!result) result.error().message = fmt::format("at n{}, {}", machine, result.error().message);
  if (world_.trace().recording())
    world_.trace().record(
        self, "transcript",
        fmt::format("{:.60}: {}", transcript.name.empty() ? transcript.lines[0].request : transcript.name,
                    result ? "all replies match" : result.error().message),
        env::Level::kInfo);
  return result;
}

Result<void> KvPlayer::play_during_faults() {
  std::vector<const Transcript*> usable;
  for (const Transcript& transcript : built_in_transcripts())
    if (!transcript.alone) usable.push_back(&transcript);
  const int64_t count = options_[KvOption::transcripts];
  for (int64_t nth = 1; nth <= count; ++nth) {
    const WorldTime at = options_[WorldOption::duration] * nth / (count + 1) * kMillisecond;
    if (at < world_.now()) continue;  // the previous play has taken too long
    sleep_for(Duration(at - world_.now()));
    plays_ = static_cast<uint64_t>(nth);
    const Transcript& transcript = *usable[draw(usable.size())];
    const auto machine = static_cast<uint32_t>(1 + draw(nodes_.size()));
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

Result<void> KvPlayer::complete(const Transcript& transcript) {
  way_ = draw_way();
  Result<void> result = repeat([&]() -> Result<void> {
    TRY(play(transcript));
    return {};
  });
  way_.reset();
  return result;
}

}  // namespace mneme::sim
