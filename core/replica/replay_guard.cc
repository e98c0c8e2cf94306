#include "core/replica/replay_guard.h"

#include <fmt/format.h>
#include <fmt/ranges.h>

#include <algorithm>

#include "core/base/hash.h"
#include "core/replica/replica_table.h"

namespace mneme::replica {

namespace {

constexpr uint32_t kDeathsToHalt = 2;
// In election timeouts, so by default 5 s, 20 s, 80 s, and at most 85 minutes.
constexpr int64_t kFirstHaltTimeouts = 5;
constexpr uint32_t kMaxHaltGrowths = 5;
// An entry that waits, for example for a full disk, delays the replay of other groups for this many election timeouts.
constexpr int kAttemptTimeouts = 5;
constexpr int kReviewsPerTimeout = 4;
constexpr size_t kNamedCommands = 4;
constexpr size_t kFatalEntryBytes = 20;

// "3 commands: SET, EVAL". Keys and values are left out, because readiness needs no password.
std::string names_of_commands(const raft::EntryLog& log, LogIndex index) {
  const auto payload = index >= log.first() && index <= log.last() ? log.at(index).payload : nullptr;
  auto batch = kv::BatchReader::open(payload ? std::string_view(*payload) : std::string_view());
  if (!batch) return "no commands";
  if (!batch->part().empty()) return "a part of a long request";
  std::vector<std::string> names;
  kv::CommandMeta meta;
  for (std::vector<std::string_view> args; batch->next(meta, args);) {
    const kv::CommandSpec* spec = kv::store_commands().find(args[0]);
    const std::string name(spec != nullptr ? spec->name : "unknown");
    if (std::ranges::count(names, name) == 0) names.push_back(name);
  }
  if (names.size() > kNamedCommands) {
    names.resize(kNamedCommands);
    names.emplace_back("...");
  }
  return fmt::format("{} command{}: {}", batch->commands(), batch->commands() == 1 ? "" : "s", fmt::join(names, ", "));
}

}  // namespace

std::string FatalEntry::sentence(GroupId group, Instant now) const {
  return fmt::format(
      "halted: the node has died {0} times while it applied entry {1} of group {2} ({3}); it tries again in {4} s. If "
      "no replica gets further, see `mneme cluster recover --skip {2}:{1}` in docs/store/RECOVERY.md",
      deaths, index.value, group.value, commands, std::max<int64_t>((halted_until.value_or(now) - now) / 1s, 0));
}

std::string encode_fatal_entries(const FatalEntries& entries) {
  std::string bytes;
  Writer out(bytes);
  out.u32(static_cast<uint32_t>(entries.size()));
  for (const auto& [group, entry] : entries) {
    out.id(group);
    out.id(entry.index);
    out.u32(entry.deaths);
  }
  out.u64(xxh3(bytes));
  return bytes;
}

void ReplayGuard::open() {
  for (const auto& [group, replica] : replicas_.all())
    if (replica->raft().log().last() > replica->machine().applied()) ends_[group] = replica->raft().log().last();
  auto file = env_.disk.open(kReplayFile, env::OpenMode::kReadWrite);
  is_careful_ = file.has_value();
  if (!file && !ends_.empty()) file = env_.disk.open(kReplayFile, env::OpenMode::kCreate);
  if (!file) return ends_.clear();
  file_ = std::move(*file);
  is_running_ = true;
  if (is_careful_) load();
}

void ReplayGuard::load() {
  env::log(env_.trace, env::Level::kInfo, "replica",
           "the last process ended in its replay, so this one notes each entry");
  Bytes bytes(sizeof(uint32_t) + 2 * (replicas_.all().size() + 1) * kFatalEntryBytes);
  bytes.resize(env::read_up_to(*file_, 0, bytes).value_or(0));
  Reader whole(bytes);
  const ByteView listed = whole.raw(whole.u32() * kFatalEntryBytes);
  const size_t checked = bytes.size() - whole.remaining();
  if (whole.u64() != xxh3(ByteView(bytes).first(checked))) return;
  for (Reader in(listed); !in.at_end();) {
    const auto group = in.id<GroupId>();
    const FatalEntry entry{in.id<LogIndex>(), in.u32()};
    const Replica* replica = replicas_.find(group);
    if (replica == nullptr || replica->machine().applied() >= entry.index) continue;
    fatal_[group] = entry;
    if (entry.deaths >= kDeathsToHalt) halt(group, fatal_[group]);
  }
}

void ReplayGuard::halt(GroupId group, FatalEntry& entry) {
  const Instant now = env_.clock.now();
  const uint32_t growths = std::min(entry.deaths - kDeathsToHalt, kMaxHaltGrowths);
  entry.halted_until = now + election_timeout_ * (kFirstHaltTimeouts << 2 * growths);
  entry.commands = names_of_commands(replicas_.find(group)->raft().log(), entry.index);
  env::log(env_.trace, env::Level::kError, "replica", "{}", entry.sentence(group, now));
  wake(group);
}

const FatalEntry* ReplayGuard::halt_of(GroupId group) const {
  const auto found = fatal_.find(group);
  return found != fatal_.end() && found->second.halted_until ? &found->second : nullptr;
}

bool ReplayGuard::allows(GroupId group, LogIndex index) {
  if (!is_careful_) return true;
  const auto fatal = fatal_.find(group);
  if (fatal != fatal_.end() && fatal->second.index == index) {
    if (fatal->second.halted_until) return false;
  } else if (const auto end = ends_.find(group); end == ends_.end() || index > end->second) {
    return true;
  }
  if (attempt_ && attempt_->group == group && attempt_->index == index) {
    attempt_->has_begun = attempt_->noted_at.has_value();
    return attempt_->has_begun;
  }
  asking_[group] = index;
  changed_.notify_all();
  return false;
}

void ReplayGuard::applied(GroupId group) {
  if (!attempt_ || attempt_->group != group) return;
  if (const auto fatal = fatal_.find(group); fatal != fatal_.end() && fatal->second.index <= attempt_->index)
    fatal_.erase(fatal);
  attempt_.reset();
  is_file_old_ = true;
  changed_.notify_all();
}

void ReplayGuard::run() {
  if (!is_running_) return;
  const auto can_begin = [this] { return !attempt_ && !asking_.empty(); };
  for (Instant review_at = env_.clock.now(); !is_closed_ && !(ends_.empty() && fatal_.empty());) {
    changed_.wait_until(env_.clock.timers(), review_at, [&] { return is_closed_ || is_file_old_ || can_begin(); });
    if (env_.clock.now() >= review_at) {
      review();
      review_at = env_.clock.now() + election_timeout_ / kReviewsPerTimeout;
    }
    if (can_begin()) {
      const auto next = asking_.extract(asking_.begin());
      attempt_ = {next.key(), next.mapped()};
      save();
      if (attempt_) attempt_->noted_at = env_.clock.now();
      wake(next.key());
    } else if (is_file_old_) {
      save();
    }
  }
  // A replica may wait for an entry at the end of its log that a leader has replaced.
  is_careful_ = is_closed_ && is_careful_;
  for (const auto& [group, index] : std::exchange(asking_, {})) wake(group);
  attempt_.reset();
  if (fatal_.empty())
    (void)env_.disk.remove(kReplayFile);
  else
    save();
  file_ = nullptr;
  is_running_ = false;
  changed_.notify_all();
}

void ReplayGuard::close() {
  is_closed_ = true;
  changed_.notify_all();
  changed_.wait_until([this] { return !is_running_; });
}

// Notices what no call announces: snapshots, removed replicas, shortened logs, and the end of a halt.
void ReplayGuard::review() {
  const Instant now = env_.clock.now();
  const auto is_beyond = [this](GroupId group, LogIndex index) {
    const Replica* replica = replicas_.find(group);
    return replica == nullptr || replica->machine().applied() >= index;
  };
  std::erase_if(ends_, [&](const auto& end) {
    return is_beyond(end.first, end.second) || replicas_.find(end.first)->raft().log().last() < end.second;
  });
  for (auto& [group, entry] : fatal_) {
    const bool is_over = is_beyond(group, entry.index);
    if (!is_over && entry.halted_until.value_or(kNever) > now) continue;
    const bool was_halted = entry.halted_until.has_value();
    entry.halted_until.reset();
    if (was_halted)
      env::log(env_.trace, env::Level::kNotice, "replica", "group {} is no longer halted: {} entry {}", group.value,
               is_over ? "its replica has got beyond" : "trying again to apply", entry.index.value);
    wake(group);
  }
  is_file_old_ |= std::erase_if(fatal_, [&](const auto& one) { return is_beyond(one.first, one.second.index); }) > 0;
  if (!attempt_) return;
  if (!is_beyond(attempt_->group, attempt_->index)) {
    if (asking_.empty() || now - *attempt_->noted_at <= kAttemptTimeouts * election_timeout_) return;
    if (attempt_->has_begun) count_death(fatal_);  // until the entry is applied, a death counts for it, too
  }
  attempt_.reset();
  is_file_old_ = true;
}

void ReplayGuard::count_death(FatalEntries& entries) const {
  FatalEntry& entry = entries[attempt_->group];
  entry = {attempt_->index, entry.index == attempt_->index ? entry.deaths + 1 : 1U};
}

void ReplayGuard::save() {
  is_file_old_ = false;
  FatalEntries entries = fatal_;
  if (attempt_) count_death(entries);
  if (env_.clock.now() < write_again_at_ || file_->write(0, as_bytes(encode_fatal_entries(entries)))) return;
  write_again_at_ = env_.clock.now() + election_timeout_ / kReviewsPerTimeout;
}

void ReplayGuard::wake(GroupId group) {
  if (Replica* replica = replicas_.find(group)) replica->review_halt();
}

}  // namespace mneme::replica
