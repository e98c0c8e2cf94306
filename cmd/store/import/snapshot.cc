#include "cmd/store/import/snapshot.h"

#include "cmd/store/import/follow/master_link.h"
#include "core/kv/rows/text.h"

namespace mneme::cmd::importing {

namespace {

// What the source's wall clock showed at a moment of this process.
struct SourceTime {
  Instant at;
  int64_t unix_ms = 0;
};

// Redis 5 does not tell its time.
Result<SourceTime> read_source_time(const Job& job, Connection& server) {
  const std::optional<int64_t> unix_us = parse_integer(TRY(info_of(server))["server_time_usec"]);
  return SourceTime{job.clock.now(), unix_us.value_or(0) > 0 ? *unix_us / 1000 : job.clock.wall().ms};
}

// Turns the Unix times of a page into durations, so the clocks of the two sides need not agree.
void count_from(const SourceTime& time, const Job& job, Page& page) {
  const int64_t now_ms = time.unix_ms + (job.clock.now() - time.at) / 1ms;
  job.account.expired_keys +=
      std::erase_if(page.keys, [now_ms](const DumpedKey& key) { return key.ttl_ms && *key.ttl_ms <= now_ms; });
  for (DumpedKey& key : page.keys)
    if (key.ttl_ms) *key.ttl_ms -= time.unix_ms;
  page.read_at = time.at;
}

Result<void> read_snapshot_of(const Job& job, const Source& source, const env::Address& master, const TakePage& take,
                              std::vector<std::string>& libraries) {
  Connection server = TRY(source.log_in(master));
  const SourceTime time = TRY(read_source_time(job, server));
  const MasterLink::Greeting greeting{.is_under_sentinel = has_sentinels(server), .wants_only_snapshot = true};
  const std::string no_blocker;
  MasterLink link(job, std::move(server), no_blocker);
  const auto read = [&](const TakePage& pass) {
    return read_pages(link.in(), pass, libraries, [] {}, source.url().database);
  };
  return fiber::with_scope(job.scheduler, [&](fiber::Scope& scope) -> Result<void> {
    TRY(link.start(scope, {}, greeting));
    return link.read_snapshot([&] {
      return job.pass_pages(read, [&](Page page) {
        count_from(time, job, page);
        return take(std::move(page));
      });
    });
  });
}

}  // namespace

Result<std::optional<std::string>> copy_snapshot(const Job& job, const Source& source, const env::Address& master,
                                                 Copier& copier) {
  Account before = job.account;
  std::vector<std::string> libraries;
  Result<void> written;
  const Result<void> was_read =
      read_snapshot_of(job, source, master, [&](const Page& page) { return written = copier.copy(page); }, libraries);
  TRY(std::move(written));
  if (!was_read) {
    job.account = std::move(before);
    return was_read.error().message;
  }
  for (const std::string& code : libraries) load_library(job.target, job.account, code);
  return std::nullopt;
}

}  // namespace mneme::cmd::importing
