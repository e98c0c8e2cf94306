#include "cmd/store/import/follow/follower.h"

#include <fmt/format.h>
#include <fmt/ranges.h>

#include "cmd/common/messages.h"
#include "cmd/common/text_layout.h"
#include "cmd/store/import/copier.h"
#include "cmd/store/import/follow/refetcher.h"
#include "cmd/store/import/held_times.h"

namespace mneme::cmd::importing {

namespace {

constexpr Duration kLinkPause = 200ms;
constexpr std::string_view kAdviceAfterCopy =
    "the copy is incomplete, so send FLUSHALL to the cluster, and begin again";

// Names a master by its slots, which stay the same in a failover.
std::string part_name(const Master& master) {
  return master.slots.empty() ? "" : fmt::format(":{:016x}", xxh3(fmt::to_string(fmt::join(master.slots, ","))));
}

}  // namespace

Follower::Follower(const Job& job, const Source& source, const Master& master)
    : job_(job),
      source_(source),
      target_(job.target.sibling()),
      replayer_(target_, job.account, part_name(master)),
      watch_(job, source, master, replayer_.position(), replayer_.peers()) {}

Result<void> Follower::open() {
  TRY(target_.open());
  TRY(replayer_.take_over());
  has_keys_ = has_copied_ = can_continue();
  TRY(watch_.sample());
  watch_.look_for_rivals();
  return {};
}

std::string Follower::doubt() const {
  if (std::string doubt = watch_.doubt(); !doubt.empty()) return doubt;
  return is_linked_ ? "" : "the import is connecting to the source, or copying its keys";
}

Result<void> Follower::follow() {
  return fiber::with_scope(job_.scheduler, [this](fiber::Scope& scope) {
    scope.spawn_daemon("watch", [this] { return watch_.run(); });
    return keep_linked();
  });
}

Result<void> Follower::keep_linked() {
  for (;; job_.clock.sleep_for(job_.scheduler, kLinkPause)) {
    Result<void> ended = link_once();
    is_linked_ = false;
    if (ended.error().code != ErrorCode::kUnavailable || (has_copied_ && !can_continue())) return ended;
    if (failed_at_ == kNever || watch_.current_at() > failed_at_) {
      failed_at_ = job_.clock.now();
      show_progress("");
      warn(ended.error().message + "; connecting again");
    } else if (job_.clock.now() >= failed_at_ + job_.timeout) {
      return with_advice(ended, has_keys_ && !has_copied_
                                    ? kAdviceAfterCopy
                                    : "repeat the command to continue, or end the import with --finish");
    }
  }
}

Result<void> Follower::link_once() {
  if (failed_at_ != kNever) TRY(watch_.find_master());
  if (!watch_.blocker().empty()) return fail(ErrorCode::kUnavailable, watch_.blocker());
  Connection server = TRY(source_.log_in(watch_.master().address));
  const ServerState state = ServerState::parse(TRY(info_of(server)));
  if (state.master && !watch_.master().slots.empty())
    return fail(ErrorCode::kUnavailable, "the source is failing over");
  is_under_sentinel_ = is_under_sentinel_ || has_sentinels(server);  // a failover disconnects them for a moment
  MasterLink link(job_, std::move(server), watch_.blocker());
  return fiber::with_scope(job_.scheduler, [&](fiber::Scope& scope) { return follow_link(link, scope, state); });
}

Result<void> Follower::follow_link(MasterLink& link, fiber::Scope& scope, const ServerState& master) {
  if (has_copied_) {
    TRY(replayer_.take_over());  // the outcome of the last batch may be unknown
    if (!can_continue()) return fail(ErrorCode::kRefused, "the cluster no longer has the position of the import");
  }
  const Position first = TRY(link.start(scope, replayer_.position(), {.is_under_sentinel = is_under_sentinel_}));
  const env::Address address = watch_.master().address;
  if (last_master_ && last_master_ != address) warn("the source's master is now " + env::to_string(address));
  if (link.has_snapshot()) {
    if (has_copied_) TRY(check_new_copy(master));
    const Result<void> copied = link.read_snapshot([&] { return copy_snapshot(link); });
    if (!copied && has_keys_ && !has_copied_ && !link.is_exhausted())
      return fail(copied.error().code == ErrorCode::kInvalid ? ErrorCode::kInvalid : ErrorCode::kRefused,
                  fmt::format("{}; {}", copied.error().message, kAdviceAfterCopy));
    if (!copied) return std::unexpected(copied.error());
    failed_at_ = kNever;
  }
  TRY(replayer_.mark(first));
  has_copied_ = is_linked_ = true;
  last_master_ = address;
  Refetcher refetcher(job_, target_, source_, address);
  const Replayer::LiveSource live{[&] { return link.has_queued(); },
                                  [&](const Write& write) { return refetcher.keys_of(write); }};
  for (;;) {
    if (link.await_bytes(kLinkPause))
      watch_.note_progress(TRY(replayer_.replay_batch(link.in(), &live)));
    else
      TRY(replayer_.save());
    TRY(refetcher.fetch(replayer_));
  }
}

// The import may have writes of the old master that the new one never got. Like any replica, it must drop them. But if
// the source has restarted with less data, the cluster may have the only copy of the rest.
Result<void> Follower::check_new_copy(const ServerState& master) {
  const Position& position = replayer_.position();
  if (master.history == position.history) {
    ++job_.account.earlier_gaps;  // for --finish
    TRY(replayer_.save());
    return fail(ErrorCode::kRefused,
                "the backlog of the source no longer reaches back to the import's position; raise its "
                "repl-backlog-size, send FLUSHALL to the cluster, and begin again");
  }
  const bool is_promoted = !master.former_history.empty() &&
                           master.was_replica.value_or(last_master_ && last_master_ != watch_.master().address);
  if (!is_promoted || (!last_master_ && master.former_history != position.history))
    return fail(ErrorCode::kRefused,
                "the source does not know the import's position, as after a restart or when it has dropped its "
                "backlog; send FLUSHALL to the cluster and begin again, or keep what the cluster has with --finish");
  show_progress("");
  warn("after a failover, the source cannot continue at the import's position; copying its keys again");
  return {};
}

Result<void> Follower::copy_snapshot(MasterLink& link) {
  has_copied_ = false;
  replayer_.stale() = {};
  TRY(replayer_.mark({}));  // keeps a second import out
  const bool had_keys = std::exchange(has_keys_, true);
  if (had_keys) TRY(erase_own_keys());
  Copier copier(job_, &target_, watch_.master().slots.empty() ? job_.account.keys + watch_.master().all_keys() : 0);
  std::vector<std::string> libraries;
  TRY(job_.pass_pages([&](const TakePage& take) { return read_pages(link.in(), take, libraries); },
                      [&](Page page) -> Result<void> {
                        TRY(hold_times(page, job_.account));
                        return copier.copy(page);
                      }));
  for (const std::string& code : libraries) load_library(target_, job_.account, code);
  return {};
}

Result<void> Follower::erase_own_keys() {
  const std::vector<uint16_t>& slots = watch_.master().slots;
  uint64_t erased = 0;
  for (uint32_t database = 0; database < target_.databases(); ++database) {
    if (!TRY(target_.has_keys(database))) continue;
    TRY(target_.scan(database, [&](std::span<const protocol::Reply> names) {
      std::vector<std::string_view> own;
      for (const protocol::Reply& name : names)
        if (!is_marker(database, name.text) && (slots.empty() || std::ranges::binary_search(slots, slot_of(name.text))))
          own.push_back(name.text);
      log_progress(fmt::format("deleted {} keys of the former copy", grouped(erased += own.size())));
      return target_.erase(database, own);
    }));
  }
  return {};
}

}  // namespace mneme::cmd::importing
