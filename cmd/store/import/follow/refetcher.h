// Fetches stale keys (replica/stale_keys.h) from a master, and writes them to the target. All functions suspend.
#pragma once

#include "cmd/store/import/job.h"
#include "cmd/store/import/replayer.h"
#include "cmd/store/import/source.h"

namespace mneme::cmd::importing {

class Refetcher {
 public:
  Refetcher(const Job& job, Target& target, const Source& source, env::Address master)
      : job_(job), target_(target), source_(source), address_(std::move(master)) {}

  // Returns the keys of a command that Mneme lacks. The list is empty if there are none, or the master does not tell.
  Result<std::vector<std::string>> keys_of(const Write& write);
  // Call between batches. Does nothing while the last round is recent, or its keys are ahead of the position.
  Result<void> fetch(Replayer& replayer);

 private:
  Result<void> connect();
  Result<void> fetch_page(Replayer& replayer, uint32_t database, std::span<const protocol::Reply> names);

  const Job& job_;
  Target& target_;
  const Source& source_;
  const env::Address address_;
  std::optional<Connection> master_;  // closed after each round, because a server may end an idle connection
  Instant next_round_at_{};
};

}  // namespace mneme::cmd::importing
