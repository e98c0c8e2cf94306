#include "cmd/store/import/job.h"

#include <fmt/format.h>

#include "cmd/store/import/replica/marker.h"
#include "core/fiber/scope.h"
#include "core/fiber/sync.h"

namespace mneme::cmd::importing {

Result<void> Job::open_target() const { return with_advice(target.open(), "check --node, --password and --tls"); }

Result<void> Job::require_empty(std::optional<uint32_t> only_database, std::string_view advice) const {
  for (uint32_t database = 0; database < target.databases(); ++database)
    if (database == only_database.value_or(database) && TRY(target.has_keys(database)))
      return fail(ErrorCode::kExists, fmt::format("database {} of the cluster is not empty; {}", database, advice));
  return {};
}

Result<void> Job::prepare_copy(std::optional<uint32_t> only_database) const {
  constexpr std::string_view kCopying = "copying";  // in place of a position; no key has a held time
  constexpr std::string_view kAdvice =
      "give --replace to overwrite the keys that the source has too, for example after an interrupted import";
  if (TRY(target.join_open_import())) {
    if (TRY(target.call(kMarkerDatabase, {"GET", kMarkerPrefix})).text != kCopying)
      TRY(require_empty({}, "an earlier import is not finished, so run `mneme import --finish`, or send FLUSHALL"));
    else if (!replaces)
      return fail(ErrorCode::kExists, fmt::format("an earlier import is not finished; {}", kAdvice));
    TRY(target.begin_import());  // its process may still run
  } else {
    if (replaces) return {};
    TRY(require_empty(only_database, kAdvice));
    // The clients of other databases go on working.
    const bool is_in_use = only_database && !require_empty({}, kAdvice);
    if (is_in_use) return {};
    TRY(take_empty_cluster(kAdvice));
  }
  account.excludes_writers = true;
  TRY(target.call(kMarkerDatabase, {"SET", kMarkerPrefix, kCopying}));
  return {};
}

Result<void> Job::end_copy(Result<void> copied) const {
  const bool excluded_writers = std::exchange(account.excludes_writers, false);
  if (!excluded_writers) return copied;
  const Result<protocol::Reply> unmarked = target.call(kMarkerDatabase, {"DEL", kMarkerPrefix});
  const Result<void> ended = unmarked ? target.end_import() : std::unexpected(unmarked.error());
  return copied ? with_advice(ended, "all keys are copied, so run `mneme import --finish`") : copied;
}

// The first check spares a cluster that is in use; the second finds a write that has come in between.
Result<void> Job::take_empty_cluster(std::string_view advice) const {
  TRY(require_empty({}, advice));
  TRY(target.begin_import());
  Result<void> is_empty = require_empty({}, advice);
  if (!is_empty) (void)target.end_import();
  return is_empty;
}

// If reading fails, the pages before are still taken, so the account says what was written.
Result<void> Job::pass_pages(const ReadPages& read, const TakePage& take) const {
  fiber::Channel<Page> pages(scheduler, 1);
  Result<void> was_read;
  TRY(fiber::with_scope(scheduler, [&](fiber::Scope& scope) -> Result<void> {
    scope.spawn("source", [&] {
      was_read = read([&](Page page) -> Result<void> {
        pages.send(std::move(page));
        clock.sleep_for(scheduler, 100us);  // reading a file never suspends, so the requests must leave first
        return {};
      });
      pages.close();
    });
    while (std::optional<Page> page = pages.receive()) TRY(take(std::move(*page)));
    return {};
  }));
  return was_read;
}

}  // namespace mneme::cmd::importing
