#include "cmd/store/import/follow.h"

#include <fmt/format.h>

#include <csignal>
#include <list>

#include "cmd/store/directory_tools.h"
#include "cmd/store/import/follower.h"
#include "cmd/store/import/held_times.h"
#include "core/base/text.h"

namespace mneme::cmd::importing {

namespace {

constexpr Duration kQuietSource = 1s;
constexpr Duration kWaitAfterSignal = 3s;
constexpr std::string_view kAdviceToFinish = "some keys do not expire until `mneme import --finish` has succeeded";

volatile std::sig_atomic_t has_signal = 0;

// A second signal ends the process.
void catch_first_signal() {
  struct sigaction action = {};
  action.sa_handler = [](int) { has_signal = 1; };
  action.sa_flags = static_cast<int>(SA_RESETHAND | SA_RESTART);
  for (const int number : {SIGINT, SIGTERM}) ::sigaction(number, &action, nullptr);
}

// The source is quiet, and all that it has sent is applied.
const char* verdict_on(const Job& job, const std::list<Follower>& followers) {
  if (job.account.gaps() > 0)
    return "the cluster has all writes except those of the warnings, also of earlier runs; to switch anyway, press "
           "Ctrl-C";
  if (std::ranges::any_of(followers, &Follower::follows_replica))
    return "the cluster has all writes of the source, which is a replica; if that has all of its master, press Ctrl-C";
  return "the switch is safe: the cluster has all writes; press Ctrl-C before you point the clients at it";
}

// Returns when a signal has come, and the switch is safe.
Result<void> await_switch(const Job& job, const std::list<Follower>& followers, const FollowHooks& hooks) {
  constexpr Duration kInterval = 20ms;
  while (!std::ranges::all_of(followers, &Follower::is_linked)) job.clock.sleep_for(job.scheduler, kInterval);
  TRY(hooks.after_copy());
  catch_first_signal();
  hooks.tell("following the source; to switch, stop its writers");
  const Instant began = job.clock.now();
  Instant signalled_at = kNever;
  for (bool was_safe = false;; job.clock.sleep_for(job.scheduler, kInterval)) {
    const Instant now = job.clock.now();
    Instant current_at = now;
    Instant last_write_at = began;
    for (const Follower& follower : followers) {
      current_at = std::min(current_at, follower.current_at().value_or(began));
      last_write_at = std::max(last_write_at, follower.last_write_at());
    }
    const bool is_safe = current_at >= last_write_at + kQuietSource && now < current_at + kQuietSource;
    if (std::exchange(was_safe, is_safe) != is_safe)
      hooks.tell(is_safe ? verdict_on(job, followers) : "do not switch: the source has new writes, or does not answer");
    log_progress(fmt::format("lag {}; {} applied", format_seconds((now - current_at).count()),
                             number_of(job.account.writes, "write")));
    if (has_signal == 0) continue;
    signalled_at = std::min(signalled_at, now);
    if (is_safe && current_at >= signalled_at) return {};
    if (now >= signalled_at + kWaitAfterSignal)
      return fail(ErrorCode::kClosed,
                  "interrupted before the switch was safe; no imported key expires until you repeat the command and "
                  "let it end, or run `mneme import --finish`");
  }
}

}  // namespace

// The markers first lose their positions, because writes cannot be replayed on keys that expire.
Result<void> finish_import(Target& target, const std::function<void()>& after_last_write) {
  std::vector<std::string> markers;
  TRY(target.scan(kMarkerDatabase, [&](std::span<const protocol::Reply> names) -> Result<void> {
    for (const protocol::Reply& name : names)
      if (name.text.starts_with(kMarkerPrefix)) markers.push_back(name.text);
    return {};
  }));
  for (const std::string& marker : markers) TRY(target.call(kMarkerDatabase, {"SET", marker, "finishing", "XX"}));
  after_last_write();
  TRY(release_times(target));
  for (const std::string& marker : markers) TRY(target.call(kMarkerDatabase, {"DEL", marker}));
  return {};
}

Result<void> follow_source(const Job& job, const Source& source, const SourceState& state, const FollowHooks& hooks) {
  TRY(job.target.require_loans());
  std::list<Follower> followers;
  for (const Master& master : state.masters) TRY(followers.emplace_back(job, source, master).open());
  if (!std::ranges::all_of(followers, &Follower::can_continue))
    TRY(job.require_empty({},
                          "--follow can only continue an import whose first copy is complete, so send FLUSHALL first"));
  TRY(fiber::with_scope(job.scheduler, [&](fiber::Scope& scope) {
    for (Follower& follower : followers) {
      scope.spawn_daemon("follow", [&follower] { return follower.follow(); });
      scope.spawn_daemon("watch", [&follower] { follower.watch(); });
    }
    return await_switch(job, followers, hooks);
  }));
  for (Follower& follower : followers)
    if (state.masters.size() > 1) TRY(with_advice(follower.find_master(), kAdviceToFinish));
  return with_advice(finish_import(job.target, hooks.after_last_write), kAdviceToFinish);
}

}  // namespace mneme::cmd::importing
