// The context of an import, and the steps that all ways of importing share. Functions that return a Result suspend.
#pragma once

#include "cmd/store/import/account.h"
#include "cmd/store/import/page.h"
#include "cmd/store/import/target.h"

namespace mneme::cmd::importing {

struct Job {
  fiber::Scheduler& scheduler;
  env::Clock& clock;
  Target& target;
  Account& account;
  Duration timeout;
  bool replaces = false;  // the target may have keys
  bool is_dry_run = false;
  bool skips_unknown_types = false;
  bool scans = false;  // asks the source for no snapshot

  Result<void> open_target() const;
  // Fails with kExists if the cluster has keys; the error message ends with `advice`.
  Result<void> require_empty(std::optional<uint32_t> only_database, std::string_view advice) const;
  // Prepares an import that only writes whole keys. That import cannot work beside an unfinished one that replays
  // writes. An empty cluster takes no other writes until end_copy(), which must be called after a failure, too.
  Result<void> prepare_copy(std::optional<uint32_t> only_database) const;
  Result<void> end_copy(Result<void> copied) const;
  // For an import that replays writes: keeps other writers out of the empty cluster until Target::end_import().
  Result<void> take_empty_cluster(std::string_view advice) const;
  // Reads the next page while `take` waits for the cluster.
  using ReadPages = std::function<Result<void>(const TakePage&)>;
  Result<void> pass_pages(const ReadPages& read, const TakePage& take) const;
};

template <class T>
Result<T> with_advice(Result<T> result, std::string_view advice) {
  if (!result && result.error().code != ErrorCode::kInvalid) result.error().message.append("; ").append(advice);
  return result;
}

}  // namespace mneme::cmd::importing
