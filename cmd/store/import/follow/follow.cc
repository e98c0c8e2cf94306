#include "cmd/store/import/follow/follow.h"

#include <fmt/format.h>
#include <unistd.h>

#include <csignal>
#include <list>

#include "cmd/common/messages.h"
#include "cmd/store/directory_tools.h"
#include "cmd/store/import/finish.h"
#include "cmd/store/import/follow/follower.h"
#include "core/base/text.h"

namespace mneme::cmd::importing {

namespace {

constexpr Duration kInterval = 20ms;
constexpr Duration kQuietSource = 1s;
constexpr Duration kUsersInterval = 1s;
constexpr Duration kWaitAfterSignal = 3s;

volatile std::sig_atomic_t has_signal = 0;

// A second signal ends the process. That needs a handler, too, because process 1 ignores signals without one.
void catch_first_signal() {
  struct sigaction action = {};
  action.sa_handler = [](int number) {
    if (has_signal != 0) {
      (void)std::signal(number, SIG_DFL);
      (void)std::raise(number);
      ::_exit(128 + number);
    }
    has_signal = 1;
  };
  action.sa_flags = SA_NODEFER | SA_RESTART;
  for (const int number : {SIGINT, SIGTERM}) ::sigaction(number, &action, nullptr);
}

// Returns the message for the operator once the source is quiet, and all that it has sent is applied.
const char* verdict_on(const Job& job, std::list<Follower>& followers) {
  if (job.account.gaps() > 0)
    return "the cluster has all writes except those of the warnings, also of earlier runs; to switch anyway, press "
           "Ctrl-C";
  if (!job.account.refused_users.empty())
    return "the cluster has all writes, but not the users of the warnings; to switch anyway, press Ctrl-C";
  if (std::ranges::any_of(followers, [](Follower& one) { return one.watch().state().master.has_value(); }))
    return "the cluster has all writes of the source, which is a replica; if that has all of its master, press Ctrl-C";
  return "the switch is safe: the cluster has all writes; press Ctrl-C before you point the clients at it";
}

// Returns when a signal has come, and the switch is safe.
Result<void> await_switch(const Job& job, std::list<Follower>& followers, const Tell& tell) {
  catch_first_signal();
  tell("following the source; to switch, stop its writers");
  const Instant began = job.clock.now();
  Instant signalled_at = kNever;
  bool was_safe = false;
  for (std::string told;; job.clock.sleep_for(job.scheduler, kInterval)) {
    const Instant now = job.clock.now();
    Instant current_at = now;
    Instant last_write_at = began;
    std::string doubt;
    for (Follower& follower : followers) {
      current_at = std::min(current_at, follower.watch().current_at().value_or(began));
      last_write_at = std::max(last_write_at, follower.watch().quiet_since());
      if (doubt.empty()) doubt = follower.doubt();
    }
    const bool is_safe = doubt.empty() && current_at >= last_write_at + kQuietSource &&
                         now < current_at + kQuietSource && std::ranges::none_of(followers, &Follower::has_stale_keys);
    const std::string verdict =
        is_safe ? verdict_on(job, followers)
                : "do not switch: " + (doubt.empty() ? "the source has new writes, or does not answer" : doubt);
    // Writes on the source are normal, so they are reported only if the switch was safe before.
    if (verdict != told && (is_safe || !doubt.empty() || was_safe)) tell(verdict);
    told = verdict;
    was_safe = is_safe;
    if (std::ranges::all_of(followers, &Follower::is_linked))
      log_progress(fmt::format("lag {}; {} applied", format_seconds((now - current_at).count()),
                               number_of(job.account.writes, "write")));
    if (has_signal == 0) continue;
    signalled_at = std::min(signalled_at, now);
    if (is_safe && current_at >= signalled_at) return {};
    if (now >= signalled_at + kWaitAfterSignal)
      return fail(ErrorCode::kClosed,
                  "interrupted before the switch was safe; clients cannot write until you repeat the command and "
                  "let it end, or run `mneme import --finish`");
  }
}

Result<void> take_cluster(const Job& job, bool continues, bool was_open) {
  if (!continues)
    return job.take_empty_cluster(
        "--follow needs an empty cluster, unless it continues a complete copy of a source that has moved no slots; if "
        "these keys can go, send FLUSHALL first");
  // The import of an older release has not stopped eviction, so its keys may be fragments.
  if (!was_open && job.target.map().eviction().evicts())
    return fail(ErrorCode::kRefused,
                "the cluster may have evicted keys of the import that this one would continue; send FLUSHALL to the "
                "cluster, and begin again");
  return job.target.begin_import();
}

std::vector<env::Address> masters_of(std::list<Follower>& followers) {
  std::vector<env::Address> masters;
  masters.reserve(followers.size());
  for (Follower& follower : followers) masters.push_back(follower.watch().master().address);
  return masters;
}

Result<void> follow_until_switch(const Job& job, const Source& source, std::list<Follower>& followers,
                                 UserCopier& users, const Tell& tell) {
  // A separate connection: its fiber may be cancelled in the middle of a reply.
  Target of_users = job.target.sibling();
  TRY(of_users.open());
  TRY(fiber::with_scope(job.scheduler, [&](fiber::Scope& scope) {
    for (Follower& follower : followers) scope.spawn_daemon("follow", [&follower] { return follower.follow(); });
    while (!std::ranges::all_of(followers, &Follower::is_linked)) job.clock.sleep_for(job.scheduler, kInterval);
    scope.spawn_daemon("users", [&] {
      for (;; job.clock.sleep_for(job.scheduler, kUsersInterval))
        (void)users.copy(of_users, source, masters_of(followers));  // only the last copy must succeed
    });
    return await_switch(job, followers, tell);
  }));
  // The import may have replayed the deletion of moved keys since the last sample.
  constexpr std::string_view kAdvice = "repeat the command";
  for (Follower& follower : followers)
    if (const Result<void> sampled = follower.watch().sample(); !sampled)
      return sampled.error().code == kLostTrack ? sampled : with_advice(sampled, kAdvice);
  return with_advice(users.copy(job.target, source, masters_of(followers)), kAdvice);
}

}  // namespace

Result<void> follow_source(const Job& job, Source& source, const SourceState& state, UserCopier& users,
                           const Tell& tell) {
  const bool was_open = TRY(job.target.join_open_import());
  std::list<Follower> followers;
  for (const Master& master : state.masters) TRY(followers.emplace_back(job, source, master).open());
  TRY(take_cluster(job, std::ranges::all_of(followers, &Follower::can_continue), was_open));
  if (Result<void> ended = follow_until_switch(job, source, followers, users, tell); !ended) {
    if (std::ranges::none_of(followers, &Follower::has_keys))
      (void)job.target.end_import();
    else if (ended.error().code == kLostTrack)
      (void)forbid_continuing(job.target);
    return ended;
  }
  source.move_to(masters_of(followers).front());
  TRY(with_advice(finish_import(job), "run `mneme import --finish` before you point the clients at the cluster"));
  for (Follower& follower : followers) job.account.late_changes += follower.watch().count_late_changes();
  return {};
}

}  // namespace mneme::cmd::importing
