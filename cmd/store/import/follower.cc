#include "cmd/store/import/follower.h"

#include <fmt/format.h>
#include <fmt/ranges.h>

#include "cmd/common/common.h"
#include "cmd/store/import/copier.h"
#include "cmd/store/import/held_times.h"
#include "core/kv/text.h"

namespace mneme::cmd::importing {

namespace {

constexpr Duration kSampleInterval = 50ms;
constexpr Duration kLinkPause = 200ms;

// By its slots, which a master keeps in a failover.
std::string part_name(const Master& master) {
  return master.slots.empty() ? "" : fmt::format(":{:016x}", xxh3(fmt::to_string(fmt::join(master.slots, ","))));
}

}  // namespace

Follower::Follower(const Job& job, const Source& source, const Master& master)
    : job_(job),
      source_(source),
      master_(master),
      target_(job.target.sibling()),
      replayer_(target_, job.account, part_name(master)),
      last_write_at_(job.clock.now()) {}

Result<void> Follower::open() {
  TRY(target_.open());
  TRY(replayer_.take_over());
  has_copied_ = can_continue();
  return {};
}

Result<void> Follower::find_master() {
  const SourceState state = TRY(source_.survey(master_.peers));
  const auto same = std::ranges::find(state.masters, master_.slots, &Master::slots);
  if (same == state.masters.end())
    return fail(
        ErrorCode::kRefused,
        "slots of the source have moved, which an import cannot follow; send FLUSHALL to the cluster, and begin again");
  master_ = *same;
  return {};
}

Result<void> Follower::follow() {
  for (;; job_.clock.sleep_for(job_.scheduler, kLinkPause)) {
    Result<void> ended = [this]() -> Result<void> {
      if (gives_up_at_ != kNever) TRY(find_master());
      MasterLink link(job_.scheduler, TRY(source_.log_in(env::Address(master_.address))));
      return fiber::with_scope(job_.scheduler, [&](fiber::Scope& scope) { return follow_link(link, scope); });
    }();
    is_linked_ = false;
    samples_.clear();
    if (has_begun_copy_ && !has_copied_)
      return with_advice(ended, "the first copy is incomplete, so send FLUSHALL to the cluster, and begin again");
    if (ended.error().code != ErrorCode::kUnavailable || (has_copied_ && !can_continue())) return ended;
    if (job_.clock.now() >= gives_up_at_)
      return with_advice(ended, "repeat the command to continue, or end the import with --finish");
    if (gives_up_at_ != kNever) continue;
    gives_up_at_ = job_.clock.now() + job_.timeout;
    show_progress("");
    warn(ended.error().message + "; connecting again");
  }
}

Result<void> Follower::follow_link(MasterLink& link, fiber::Scope& scope) {
  if (has_copied_) {
    TRY(replayer_.take_over());  // the outcome of the last batch may be unknown
    if (!can_continue()) return fail(ErrorCode::kRefused, "the cluster no longer has the position of the import");
  }
  const Position first = TRY(link.start(scope, replayer_.position()));
  scope.spawn_daemon("acknowledge", [this, &link] {
    for (;; job_.clock.sleep_for(job_.scheduler, kLinkPause)) link.acknowledge(replayer_.position().offset);
  });
  if (!has_copied_) TRY(link.read_snapshot([&] { return copy_snapshot(link); }));
  TRY(replayer_.mark(first));
  has_copied_ = is_linked_ = true;
  for (;;) {
    if (TRY(replayer_.replay_batch(link.in(), [&] { return link.has_queued(); }))) last_write_at_ = job_.clock.now();
    note_progress();
  }
}

Result<void> Follower::copy_snapshot(MasterLink& link) {
  TRY(replayer_.mark({}));  // keeps a second import out
  has_begun_copy_ = true;
  Copier copier(&target_, job_.clock, job_.account, master_.slots.empty() ? master_.all_keys() : 0);
  std::vector<std::string> libraries;
  TRY(job_.pass_pages([&](const TakePage& take) { return read_pages(link.in(), take, libraries); },
                      [&](Page page) {
                        hold_times(page);
                        return copier.copy(page);
                      }));
  for (const std::string& code : libraries) load_library(target_, job_.account, code);
  return {};
}

void Follower::watch() {
  for (;; job_.clock.sleep_for(job_.scheduler, kLinkPause)) (void)sample_offsets();  // follow() reports failures
}

Result<void> Follower::sample_offsets() {
  const env::Address address = master_.address;
  Pipeline master = TRY(source_.log_in(address));
  for (; address == master_.address; job_.clock.sleep_for(job_.scheduler, kSampleInterval)) {
    const Instant asked_at = job_.clock.now();
    InfoFields info = TRY(master.info());
    // Tells a client's DEL from an expiry, which is no change on a master.
    const std::string& changes = info["rdb_changes_since_last_save"];
    follows_replica_ = info["role"] == "slave";
    if (std::exchange(source_changes_, changes) != changes && !follows_replica_) last_write_at_ = job_.clock.now();
    if (!is_linked_ || info["master_replid"] != replayer_.position().history || info["master_link_status"] == "down")
      continue;
    samples_.emplace_back(asked_at, kv::parse_integer(info["master_repl_offset"]).value_or(INT64_MAX));
    note_progress();
  }
  return {};
}

void Follower::note_progress() {
  for (; !samples_.empty() && samples_.front().second <= replayer_.position().offset; samples_.pop_front()) {
    current_at_ = samples_.front().first;
    gives_up_at_ = kNever;
  }
}

}  // namespace mneme::cmd::importing
