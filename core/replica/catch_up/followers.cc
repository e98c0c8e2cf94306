#include "core/replica/catch_up/followers.h"

#include <algorithm>

#include "core/base/check.h"
#include "core/raft/codec.h"
#include "core/store/probes.h"

namespace mneme::replica {

namespace {

// In election timeouts.
constexpr int kBehindTimeouts = 3;
constexpr int kStalledTimeouts = 30;
constexpr int kExpectedTimeouts = 60;  // a restart takes less

// A refused write is repeated after 5, 15 and 35 ms (core/transport/backoff.h). A shorter pause would hardly slow down
// a client whose writes take several milliseconds anyway.
constexpr Duration kWriterPause = 34ms;
constexpr Duration kWriterPeriod = 100ms;

}  // namespace

void Followers::review(Instant now) {
  const raft::Status& status = raft_.status();
  const Term term = status.role == raft::Role::kLeader ? status.term : Term();
  if (term != term_) {
    term_ = term;
    marks_.clear();
    repairs_.clear();
    retained_.clear();
  }
  if (!term) return;
  mark_commit(now);
  if (repairs_.empty() && retained_.empty()) return;
  for (const auto& [member, repair] : repairs_) repair->note_match(raft_.match_index(member), now);
  std::erase_if(repairs_, [this](const auto& one) {
    const raft::Progress* follower = raft_.progress_of(one.first);
    if (follower == nullptr || !is_expected(*follower)) return true;
    return has_caught_up(one.first) && follower->match >= raft_.log().base().index;
  });
  // The data of clients comes first.
  if (storage_.is_short_of_space && !retained_.empty()) give_up("the disk is nearly full");
  retained_.forget_through(needs().of_all.value_or(retained_.last()));
}

void Followers::mark_commit(Instant now) {
  const Duration timeout = config_.raft.election_timeout;
  const LogIndex commit = raft_.status().commit;
  if (marks_.empty() || (marks_.back().commit < commit && now >= marks_.back().at + timeout / 4))
    marks_.push_back({now, commit});
  while (marks_.size() > 1 && marks_[1].at <= now - kBehindTimeouts * timeout) marks_.pop_front();
}

bool Followers::is_expected(const raft::Progress& follower) const {
  return env_.clock.now() - follower.heard < kExpectedTimeouts * config_.raft.election_timeout;
}

Followers::Needs Followers::needs() const {
  Needs needs;
  const auto lower = [](std::optional<LogIndex>& least, LogIndex index) {
    least = std::min(least.value_or(index), index);
  };
  for (const ReplicaId member : raft_.memberships().now().members()) {
    const raft::Progress* follower = raft_.progress_of(member);
    if (follower == nullptr || !is_expected(*follower)) continue;
    const Repair* repair = repair_of(member);
    if (repair == nullptr && config_.keep_entries == 0) continue;
    const LogIndex has = std::max(follower->match, repair != nullptr ? repair->snapshot : LogIndex());
    // Later entries are of no use to a follower that needs a snapshot anyway.
    if (!has || (has < raft_.log().base().index && !retained_.has_entry_after(has))) continue;
    lower(needs.of_all, has);
    if (repair != nullptr) lower(needs.of_repairs, has);
  }
  return needs;
}

Result<void> Followers::retain(LogIndex forgotten, LogIndex covered, uint64_t snapshot_bytes) {
  review(env_.clock.now());
  if (!term_) return {};
  const Needs needs = this->needs();
  const bool is_for_repair = needs.of_repairs.value_or(covered) < covered;
  const LogIndex after = std::max(retained_.last(), raft_.log().base().index);
  if ((!is_for_repair && needs.of_all.value_or(forgotten) >= forgotten) || after >= covered) return {};

  const LogStretch stretch = from_memory(after, covered, SIZE_MAX);
  uint64_t bytes = 0;
  for (const raft::Entry& entry : stretch.entries) bytes += raft::encoded_size(entry);
  const uint64_t free_bytes = env_.disk.free_bytes();
  const bool is_worth_it =
      is_for_repair ? retained_.file_bytes() <= 2 * snapshot_bytes + env_.tuning.retained_log_bytes
                    : retained_.bytes_after({}) + bytes <= snapshot_bytes && free_bytes >= 2 * snapshot_bytes;
  if (!is_worth_it || storage_.is_room_scarce() || free_bytes < bytes + 2 * env_.tuning.file_bytes) {
    retained_.clear();
    if (is_for_repair) give_up(is_worth_it ? "the disk has too little room" : "they are much longer than a snapshot");
    return {};
  }
  const Term term = term_;
  Result<void> written = retained_.append(stretch, storage_.files, config_.group, storage_.pace());
  if (term_ != term) retained_.clear();  // review() did so before this file existed
  if (written) return written;
  give_up(written.error().message);
  return written.error().code != ErrorCode::kNoSpace ? written : Result<void>();
}

void Followers::give_up(std::string_view why) {
  retained_.clear();
  for (const auto& [member, repair] : repairs_) {
    if (!repair->expects_entries) continue;
    repair->expects_entries = false;
    env_.trace.reached(Probe::retained_log_given_up);
    env::log(env_.trace, env::Level::kNotice, "replica",
             "n{} will need another snapshot of group {}, because this node cannot keep the later entries: {}",
             member.node().value, config_.group.value, why);
  }
}

std::shared_ptr<Repair> Followers::begin_repair(ReplicaId member) {
  review(env_.clock.now());
  CHECK(term_);
  std::shared_ptr<Repair>& repair = repairs_[member];
  if (!repair) repair = std::make_shared<Repair>(config_.checkpoint_log_bytes, env_.clock.now());
  return repair;
}

uint64_t Followers::bytes_after(LogIndex index) const {
  uint64_t bytes = retained_.bytes_after(index);
  const LogIndex first = std::max({index, retained_.last(), raft_.log().base().index}).next();
  for (LogIndex next = first; next <= machine().applied(); next = next.next())
    bytes += raft::encoded_size(raft_.log().at(next));
  return bytes;
}

LogStretch Followers::from_memory(LogIndex after, LogIndex last, size_t max_bytes) const {
  CHECK(last <= raft_.status().commit);
  const raft::EntryLog& log = raft_.log();
  LogStretch stretch{.after = {after, log.term_at(after).value()}};
  size_t bytes = 0;
  for (LogIndex next = after.next(); next <= last; next = next.next()) {
    bytes += raft::encoded_size(log.at(next));
    if (bytes > max_bytes && !stretch.entries.empty()) break;
    stretch.entries.push_back(log.at(next));
  }
  return stretch;
}

Result<LogStretch> Followers::read(LogIndex after) {
  const size_t max_bytes = config_.raft.max_append_bytes != 0 ? config_.raft.max_append_bytes : limits::kMaxAppendBytes;
  if (after >= raft_.log().base().index) return from_memory(after, raft_.status().commit, max_bytes);
  if (!is_retained(after)) return fail(ErrorCode::kNotFound, "the leader has no room for the entries that follow");
  env_.trace.reached(Probe::retained_log_read);
  Result<LogStretch> stretch = retained_.read(after, max_bytes);
  if (!stretch) give_up(stretch.error().message);
  return stretch;
}

bool Followers::pauses_writers() const {
  if (repairs_.empty()) return false;
  const Instant now = env_.clock.now();
  if ((now - Instant()) % kWriterPeriod >= kWriterPause) return false;
  return std::ranges::any_of(
      repairs_, [&](const auto& one) { return one.second->needs_slower_writers(now - config_.raft.election_timeout); });
}

bool Followers::has_caught_up(ReplicaId member) const {
  const LogIndex match = raft_.match_index(member);
  if (!match) return false;
  if (match.value + env_.tuning.caught_up_entries >= raft_.status().commit.value) return true;
  // A busy group commits more than Tuning::caught_up_entries during one round trip to a distant follower.
  const Instant since = env_.clock.now() - config_.raft.election_timeout;
  return std::ranges::any_of(marks_, [&](const Mark& mark) { return mark.at >= since && mark.commit <= match; });
}

bool Followers::is_behind(ReplicaId member) const {
  const raft::Progress* follower = raft_.progress_of(member);
  if (follower == nullptr) return false;
  if (follower->suspect || repairs_.contains(member)) return true;
  const Instant until = env_.clock.now() - kBehindTimeouts * config_.raft.election_timeout;
  return std::ranges::any_of(marks_,
                             [&](const Mark& mark) { return mark.at <= until && mark.commit > follower->match; });
}

const Repair* Followers::repair_of(ReplicaId member) const {
  const auto found = repairs_.find(member);
  return found != repairs_.end() ? found->second.get() : nullptr;
}

bool Followers::is_stalled(ReplicaId member) const {
  const Repair* repair = repair_of(member);
  return repair != nullptr &&
         env_.clock.now() - repair->nearest_at() > kStalledTimeouts * config_.raft.election_timeout;
}

}  // namespace mneme::replica
