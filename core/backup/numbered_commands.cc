#include "core/backup/numbered_commands.h"

#include <fmt/format.h>

#include <utility>

#include "core/kv/state/session.h"

namespace mneme::backup {

Result<void> NumberedCommands::begin(uint8_t database) {
  const bool is_first = window_.count == 0;
  if (is_first && clock_.now() >= session_end_) {  // a shard forgets a session that it has not seen for long
    session_ = fmt::to_string(TRY(cluster_.call({"SESSION", "OPEN"})).integer);
    session_end_ = clock_.now() + 1ms * (kv::kSessionIdleMs / 4);
    numbered_ = answered_ = 0;
  }
  if (is_first) window_.add({"SESSION", "RESUME", session_});
  const uint8_t previous_database = std::exchange(database_, database);
  if (previous_database != database || is_first) window_.add({"SELECT", fmt::to_string(int{database})});
  window_.add({"SESSION", "SEQ", fmt::to_string(++numbered_), "ACK", fmt::to_string(answered_)});
  return {};
}

std::string NumberedCommands::id_of_command() const { return fmt::format("{}:{}", session_, numbered_); }

bool NumberedCommands::is_full(size_t max_bytes) const {
  return window_.bytes.size() >= max_bytes || numbered_ - answered_ + 1 >= limits::kMaxSessionReplies;
}

Result<std::vector<int64_t>> NumberedCommands::send() {
  std::vector<int64_t> replies;
  if (window_.count > 0) TRY(cluster_.execute(std::exchange(window_, {}), &replies));
  const uint64_t expected_replies = numbered_ - answered_;
  answered_ = numbered_;
  if (replies.size() != expected_replies) return fail(ErrorCode::kRefused, "the cluster's replies have a wrong form");
  return replies;
}

}  // namespace mneme::backup
