#include "cmd/store/import/from_server.h"

#include <fmt/format.h>

#include "cmd/common/common.h"
#include "cmd/store/directory_tools.h"
#include "cmd/store/import/copier.h"
#include "core/base/printable.h"
#include "core/service/admin/commands.h"

namespace mneme::cmd::importing {

namespace {

// Removes the databases that are not wanted.
Result<void> choose_databases(SourceState& state, std::optional<uint32_t> wanted) {
  uint64_t left_out = 0;
  for (Master& master : state.masters) {
    for (const auto& [database, keys] : master.keys) left_out += database == wanted.value_or(database) ? 0 : keys;
    if (wanted) master.keys = {{*wanted, master.keys[*wanted]}};
    if (const uint32_t last = master.keys.rbegin()->first; last >= limits::kDatabases)
      return fail(ErrorCode::kInvalid,
                  fmt::format("Mneme has no database {}, only 0 to {}; renumber it with SWAPDB on the source, or "
                              "import the others one by one, as in redis://HOST:PORT/0",
                              last, limits::kDatabases - 1));
  }
  if (left_out > 0)
    warn(fmt::format("the URL names database {}, which leaves out {} in others", *wanted, number_of(left_out, "key")));
  return {};
}

void warn_of_omissions(const Master& master) {
  const std::string name = env::to_string(master.address);
  if (master.is_stale_replica) warn(name + " is a replica that has lost its master, so its keys may be out of date");
  if (!master.eviction_policy.empty())
    warn(
        fmt::format("{} evicts keys ({}); the import does not copy that policy, so afterwards give the cluster "
                    "maxmemory-policy and max-data",
                    name, printable(master.eviction_policy, 64)));
}

// The keys are worth copying without them, so the import goes on after a failure.
void copy_libraries(const Source& source, const Master& master, Target& target, Account& account) {
  if (master.function_libraries == 0) return;
  const Result<std::string> payload = source.dump_libraries(master.address);
  const auto copied =
      payload ? target.call(0, {"FUNCTION", "RESTORE", *payload, "REPLACE"}) : std::unexpected(payload.error());
  if (copied) return;
  ++account.refused_writes.count;
  warn(fmt::format("the functions of {} are not copied: {}; load them with FUNCTION LOAD",
                   env::to_string(master.address), copied.error().message));
}

// Of replicas and operators, not of applications.
bool is_administration(std::string_view name) {
  constexpr std::string_view kNames[] = {"bgrewriteaof", "cluster", "config",   "debug",     "failover", "migrate",
                                         "module",       "psync",   "replconf", "replicaof", "slaveof",  "sync"};
  return std::ranges::count(kNames, name.substr(0, name.find('|'))) != 0;
}

// A key that moves between masters can escape both of their scans.
Result<std::optional<uint64_t>> count_source_changes(const Source& source, const SourceState& before) {
  const SourceState after = TRY(source.survey());
  if (!after.has_same_slots(before))
    return fail(ErrorCode::kUnavailable, "slots of the source have changed their master");
  return after.changes_since(before);
}

}  // namespace

Result<SourceState> survey_source(const Source& source) {
  SourceState state =
      TRY(with_advice(source.survey(), "check the source, its password and its URL (rediss:// for TLS)"));
  TRY(choose_databases(state, source.url().database));
  for (const Master& master : state.masters) warn_of_omissions(master);
  return state;
}

Result<void> read_all_pages(const Source& source, const SourceState& state, const TakePage& take) {
  for (const Master& master : state.masters)
    for (const auto& [database, keys] : master.keys) TRY(source.scan(master.address, database, take));
  return {};
}

Result<std::optional<uint64_t>> import_keys(const Job& job, const Source& source, const SourceState& state) {
  if (!job.replaces && !job.is_dry_run) TRY(job.require_empty(source.url().database, kAdviceToReplace));
  uint64_t expected = 0;
  for (const Master& master : state.masters) {
    expected += master.all_keys();
    if (!job.is_dry_run) copy_libraries(source, master, job.target, job.account);
  }
  Copier copier(job, job.is_dry_run ? nullptr : &job.target, expected);
  const std::string_view advice = job.is_dry_run
                                      ? "nothing was written"
                                      : "the import is incomplete, so remove the cause and repeat it with --replace";
  TRY(with_advice(job.pass_pages([&](const TakePage& take) { return read_all_pages(source, state, take); },
                                 [&](const Page& page) { return copier.copy(page); }),
                  advice));
  return with_advice(count_source_changes(source, state), advice);
}

Result<void> find_missing_commands(const Source& source, const SourceState& state, Account& account) {
  constexpr std::string_view kPrefix = "cmdstat_";
  for (const Master& master : state.masters) {
    Connection server = TRY(source.log_in(master.address));
    for (const auto& [field, value] : TRY(info_of(server, "commandstats"))) {
      if (!field.starts_with(kPrefix)) continue;  // cmdstat_client|list:calls=2,usec=30
      const std::string name = field.substr(kPrefix.size());
      const std::string first = value.substr(0, value.find(','));
      const int64_t calls = kv::parse_integer(first.substr(first.find('=') + 1)).value_or(0);
      if (calls > 0 && node::commands().find(name) == nullptr && !is_administration(name))
        account.missing_commands[printable(name, 64)] += static_cast<uint64_t>(calls);
    }
  }
  return {};
}

}  // namespace mneme::cmd::importing
