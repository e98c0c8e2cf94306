#include "core/search/build_guard.h"

#include "core/base/hash.h"
#include "core/kv/commands/replying.h"
#include "core/store/limits.h"

namespace mneme::search {

namespace {

constexpr uint32_t kDeathsToSuspect = 2;
constexpr uint32_t kDeathsToPause = 3;
// In election timeouts, so by default 5 s, 20 s, 80 s, and at most 85 minutes.
constexpr int64_t kFirstPauseTimeouts = 5;
constexpr uint32_t kMaxPauseGrowths = 5;
constexpr size_t kBytesOfTrial = 12;

}  // namespace

std::string encode_deaths(const std::map<uint64_t, uint32_t>& deaths) {
  std::string bytes;
  Writer out(bytes);
  out.u32(static_cast<uint32_t>(deaths.size()));
  for (const auto& [hash, count] : deaths) {
    out.u64(hash);
    out.u32(count);
  }
  out.u64(xxh3(bytes));
  return bytes;
}

bool BuildGuard::allows(std::string_view name, bool has_keys) const {
  const auto trial = trials_.find(xxh3(name));
  if (trial == trials_.end()) return is_loaded_ && !has_keys;
  return trial->second.is_allowed || (trial->second.deaths == 0 && !has_keys);
}

std::optional<BuildGuard::Pause> BuildGuard::pause_of(std::string_view name) const {
  const auto trial = trials_.find(xxh3(name));
  if (trial == trials_.end() || !trial->second.paused_until) return std::nullopt;
  return Pause{trial->second.deaths, *trial->second.paused_until};
}

void BuildGuard::load() {
  const auto file = env_.disk.open(kBuildsFile, env::OpenMode::kRead);
  if (!file) return;
  // A shard may have had each of its indexes, and as many that were dropped.
  Bytes bytes(sizeof(uint32_t) + 2 * limits::kMaxIndexes * kBytesOfTrial + sizeof(uint64_t));
  bytes.resize(env::read_up_to(**file, 0, bytes).value_or(0));
  Reader whole(bytes);
  const ByteView listed = whole.raw(whole.u32() * kBytesOfTrial);
  const size_t checked = bytes.size() - whole.remaining();
  if (whole.u64() != xxh3(ByteView(bytes).first(checked))) return;
  for (Reader in(listed); !in.at_end();) {
    Trial& trial = trials_[in.u64()];
    trial.deaths = in.u32();
    if (trial.deaths < kDeathsToPause) continue;
    const uint32_t growths = std::min(trial.deaths - kDeathsToPause, kMaxPauseGrowths);
    trial.paused_until = env_.clock.now() + election_timeout_ * (kFirstPauseTimeouts << 2 * growths);
  }
}

// Returns true if the file is out of date.
bool BuildGuard::update_trials(const std::map<std::string, bool>& indexes, bool has_replayed) {
  const Instant now = env_.clock.now();
  bool has_changed = false;
  std::set<uint64_t> on_trial;
  Trial* next_suspect = nullptr;
  bool builds_suspect = false;
  for (const auto& [name, is_ready] : indexes) {
    if (is_ready && has_replayed) continue;
    const uint64_t hash = xxh3(name);
    on_trial.insert(hash);
    Trial& trial = trials_[hash];
    if (trial.paused_until <= now) trial.paused_until.reset();
    if (trial.paused_until) {
      if (announced_.insert(hash).second)
        env::log(env_.trace, env::Level::kError, "search",
                 "the node has died {} times while it built the index {}, so it starts without it, and tries again in "
                 "{} s; raise --max-memory, or drop the index",
                 trial.deaths, kv::quoted_word(name), (*trial.paused_until - now) / 1s);
    } else if (trial.deaths < kDeathsToSuspect) {
      has_changed |= !trial.is_counted;
      trial.is_counted = true;
    } else if (trial.is_counted) {
      builds_suspect |= !is_ready;
    } else if (next_suspect == nullptr || trial.deaths < next_suspect->deaths) {
      next_suspect = &trial;
    }
  }
  if (next_suspect != nullptr && !builds_suspect) {
    next_suspect->is_counted = true;
    has_changed = true;
  }
  // Until the log is replayed, it may still bring the definition of an index that the file names.
  if (has_replayed)
    has_changed |= std::erase_if(trials_, [&](const auto& one) { return !on_trial.contains(one.first); }) > 0;
  return has_changed;
}

bool BuildGuard::review(const std::map<std::string, bool>& indexes, bool has_replayed) {
  if (is_closed_ || (!is_loaded_ && indexes.empty())) return false;
  const bool was_loaded = is_loaded_;
  if (!was_loaded) load();
  is_loaded_ = true;
  if (is_closed_ || !update_trials(indexes, has_replayed)) return !was_loaded;
  save();
  for (auto& [hash, trial] : trials_) trial.is_allowed = trial.is_counted;
  return true;
}

void BuildGuard::save() {
  is_saving_ = true;
  const fiber::Finally end(env_.scheduler, [this] {
    is_saving_ = false;
    saved_.notify_all();
  });
  std::map<uint64_t, uint32_t> deaths;
  for (const auto& [hash, trial] : trials_)
    if (trial.deaths > 0 || trial.is_counted) deaths[hash] = trial.deaths + (trial.is_counted ? 1 : 0);
  if (deaths.empty()) {
    std::ignore = env_.disk.remove(kBuildsFile);
    return;
  }
  const std::string bytes = encode_deaths(deaths);
  auto file = env_.disk.open(kBuildsFile, env::OpenMode::kReadWrite);
  if (!file) file = env_.disk.open(kBuildsFile, env::OpenMode::kCreate);
  if (file) std::ignore = (*file)->write(0, as_bytes(bytes));
}

void BuildGuard::close() {
  is_closed_ = true;
  saved_.wait_until([this] { return !is_saving_; });
  if (trials_.empty()) return;
  for (auto& [hash, trial] : trials_) trial.is_counted = false;
  save();
}

}  // namespace mneme::search
