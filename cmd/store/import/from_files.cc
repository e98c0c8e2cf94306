#include "cmd/store/import/from_files.h"

#include <fmt/format.h>

#include "cmd/common/messages.h"
#include "cmd/store/directory_tools.h"
#include "cmd/store/import/compare.h"
#include "cmd/store/import/copier.h"
#include "cmd/store/import/finish.h"
#include "cmd/store/import/held_times.h"
#include "cmd/store/import/replayer.h"
#include "cmd/store/import/source_files.h"
#include "core/base/printable.h"
#include "core/base/text.h"
#include "core/kv/rows/text.h"

namespace mneme::cmd::importing {

using backup::rdb::ByteStream;

namespace {

constexpr std::string_view kLogNeedsEmptyCluster = "an append-only file needs an empty cluster, so send FLUSHALL first";

// Returns false if the file has only commands.
Result<bool> begins_with_keys(ByteStream& in, bool may_be_empty) {
  const std::string_view first = TRY(in.peek(9));
  if (backup::rdb::begins_rdb_file(first)) return true;
  if (first.starts_with('*') || first.starts_with("#TS:") || (first.empty() && may_be_empty)) return false;
  return fail(ErrorCode::kCorrupt,
              first.empty() ? "the file is empty"
                            : "this is neither an RDB file nor an append-only file; unpack any format but gzip first");
}

// Redis names its release in the first field of an RDB file, and has its own JSON module from release 8 on.
Result<bool> is_of_redis_8(ByteStream& in) {
  constexpr size_t kHeaderBytes = 9;
  constexpr std::string_view kField = "\xfa\x09redis-ver";
  std::string_view first = TRY(in.peek(kHeaderBytes + kField.size() + 4));
  first.remove_prefix(std::min(first.size(), kHeaderBytes));
  if (!first.starts_with(kField) || first.size() == kField.size()) return false;
  first.remove_prefix(kField.size() + 1);  // Also skip the value's length byte.
  return take_whole_number<uint32_t>(first) == 8U;
}

// `redis-cli --rdb -` leaves the mark with which the server has ended the file.
Result<void> check_end_of_keys(ByteStream& in) {
  constexpr size_t kMarkBytes = 40;
  const std::string_view rest = TRY(in.peek(kMarkBytes + 1));
  if (rest.empty() ||
      (rest.size() == kMarkBytes && std::ranges::all_of(rest, [](char c) { return hex_value(c) >= 0; })))
    return {};
  return fail(ErrorCode::kCorrupt, "bytes follow the end of the RDB file");
}

// With an account, also tries each command.
Result<void> check_commands(ByteStream& in, Account* account) {
  const WriteParser parser;
  uint32_t database = 0;
  bool is_in_transaction = false;
  while (is_in_transaction || !TRY(in.peek(1)).empty()) {
    std::vector<std::string> words =
        TRY(with_advice(backup::rdb::read_command(in), "`redis-check-aof --fix` cuts a damaged end off"));
    if (words.empty()) continue;
    is_in_transaction =
        is_in_transaction ? !equals_ignoring_case(words[0], "exec") : equals_ignoring_case(words[0], "multi");
    if (equals_ignoring_case(words[0], "select"))
      database = TRY(checked_database(static_cast<uint64_t>(parse_integer(words.back()).value_or(-1))));
    if (account == nullptr || is_no_write(words[0])) continue;
    ++account->writes;
    if (kv::store_commands().find(words[0]) == nullptr && account->missing_commands.size() < Account::kMaxListed)
      ++account->missing_commands[printable(words[0], 64)];
    Write write = parser.parse(std::move(words));
    write.database = database;
    note_defects(write, *account);
  }
  return {};
}

Result<void> check_file(ByteStream& in, bool is_of_log) {
  std::vector<std::string> libraries;
  if (!TRY(begins_with_keys(in, is_of_log))) return check_commands(in, nullptr);
  TRY(read_pages(in, nullptr, libraries, [&] { is_of_log = true; }));
  return is_of_log ? check_commands(in, nullptr) : check_end_of_keys(in);
}

class FileImport {
 public:
  FileImport(const Job& job, bool is_log) : job_(job), is_log_(is_log) {}

  Result<void> add(ByteStream& in) {
    if (TRY(is_of_redis_8(in))) replayer_.trust_documents();
    if (TRY(begins_with_keys(in, is_log_)))
      TRY(add_keys(in));
    else
      is_log_ = true;
    if (!is_log_) return check_end_of_keys(in);
    if (job_.is_dry_run) return check_commands(in, &job_.account);
    TRY(prepare());
    TRY(replayer_.mark({}));
    while (!TRY(in.peek(1)).empty()) {
      TRY(replayer_.replay_batch(in, nullptr));
      log_progress("replayed " + number_of(job_.account.writes, "write"));
    }
    return {};
  }

  Result<void> finish() {
    if (!is_log_ || job_.is_dry_run) return {};
    replayer_.settle_expiries();
    return finish_import(job_);
  }

  std::string outcome() const {
    if (!is_prepared_) return "nothing was written";
    const std::string keys = number_of(job_.account.keys, "key");
    if (!is_log_) return fmt::format("the cluster has got {}, so repeat the import with --replace", keys);
    return fmt::format(
        "the cluster has got {} and {}, so send FLUSHALL before another import, or keep them with --finish", keys,
        number_of(job_.account.writes, "write"));
  }

 private:
  // Only the first records of a file tell whether commands follow.
  Result<void> prepare() {
    if (is_prepared_ || job_.is_dry_run) return {};
    if (is_log_) {
      TRY(job_.target.join_open_import());
      TRY(job_.take_empty_cluster(kLogNeedsEmptyCluster));
    } else {
      TRY(job_.prepare_copy({}));
    }
    is_prepared_ = true;
    return {};
  }

  Result<void> add_keys(ByteStream& in) {
    std::vector<std::string> libraries;
    const auto read = [&](const TakePage& take) { return read_pages(in, take, libraries, [this] { is_log_ = true; }); };
    TRY(job_.pass_pages(read, [this](Page page) -> Result<void> {
      TRY(prepare());
      if (is_log_) TRY(hold_times(page, job_.account));
      job_.account.expired_keys += std::erase_if(
          page.keys, [now = job_.clock.wall()](const DumpedKey& key) { return key.ttl_ms && *key.ttl_ms <= now.ms; });
      return copier_.copy(page);
    }));
    TRY(prepare());
    for (const std::string& code : libraries)
      if (!job_.is_dry_run) load_library(job_.target, job_.account, code);
    return {};
  }

  const Job& job_;
  bool is_log_;
  bool is_prepared_ = false;
  Copier copier_{job_, job_.is_dry_run ? nullptr : &job_.target, 0};
  Replayer replayer_{job_.target, job_.account, ""};
};

}  // namespace

Result<void> import_files(const Job& job, const std::vector<std::string>& paths) {
  FileImport files(job, paths.size() > 1);
  Result<void> done = [&]() -> Result<void> {
    for (const std::string& path : paths)
      if (!job.is_dry_run && can_be_read_twice(path))
        TRY(with_source_file(path, "checking", [&](ByteStream& in) { return check_file(in, paths.size() > 1); }));
    if (!job.is_dry_run) TRY(job.open_target());
    for (const std::string& path : paths) TRY(with_source_file(path, "", std::bind_front(&FileImport::add, &files)));
    return files.finish();
  }();
  if (!done && done.error().code != ErrorCode::kExists) done.error().message += "; " + files.outcome();
  return job.end_copy(done);
}

Result<void> compare_file(const Job& job, const std::vector<std::string>& paths) {
  const auto refusal = fail(ErrorCode::kInvalid, "--verify takes a server or an RDB file, but no append-only file");
  if (paths.size() > 1) return refusal;
  TRY(job.open_target());
  return with_source_file(paths[0], "", [&](ByteStream& in) -> Result<void> {
    if (!TRY(begins_with_keys(in, /*may_be_empty=*/false))) return refusal;
    std::vector<std::string> libraries;
    bool is_log = false;
    TRY(compare_keys(job,
                     [&](const TakePage& take) {
                       return read_pages(
                           in, [&](Page page) { return is_log ? refusal : take(std::move(page)); }, libraries,
                           [&] { is_log = true; });
                     },
                     {}));
    if (is_log) return refusal;
    TRY(check_end_of_keys(in));
    return compare_libraries(job, libraries);
  });
}

}  // namespace mneme::cmd::importing
