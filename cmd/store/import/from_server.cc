#include "cmd/store/import/from_server.h"

#include <fmt/format.h>

#include "cmd/common/messages.h"
#include "cmd/store/directory_tools.h"
#include "cmd/store/import/copier.h"
#include "cmd/store/import/snapshot.h"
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
    if (const uint32_t last = master.keys.rbegin()->first; last >= limits::kMaxDatabases)
      return fail(ErrorCode::kInvalid,
                  fmt::format("Mneme has no database {}, only 0 to {}; renumber it with SWAPDB on the source, or "
                              "import the others one by one, as in redis://HOST:PORT/0",
                              last, limits::kMaxDatabases - 1));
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

// A server without search refuses the request.
Result<void> warn_of_indexes(const Source& source, const Master& master) {
  Connection server = TRY(source.log_in(master.address));
  const std::vector<protocol::Reply> replies = TRY(server.exchange(Commands().add({"FT._LIST"})));
  for (const protocol::Reply& index : replies[0].elements)
    warn(fmt::format("the import does not copy the index '{}' of the source; afterwards create it with FT.CREATE",
                     printable(index.text, 200)));
  return {};
}

// The keys are worth copying without the libraries, so the import goes on after a failure.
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

Result<void> copy_by_scan(const Job& job, const Source& source, const Master& master, Copier& copier) {
  if (!job.is_dry_run) copy_libraries(source, master, job.target, job.account);
  return job.pass_pages([&](const TakePage& take) { return read_all_pages(source, {{master}}, take); },
                        [&](const Page& page) { return copier.copy(page); });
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
  if (!state.masters.empty()) TRY(warn_of_indexes(source, state.masters.front()));
  return state;
}

Result<void> read_all_pages(const Source& source, const SourceState& state, const TakePage& take) {
  for (const Master& master : state.masters)
    for (const auto& [database, keys] : master.keys) TRY(source.scan(master.address, database, take));
  return {};
}

Result<Exactness> import_keys(const Job& job, const Source& source, const SourceState& state) {
  if (!job.is_dry_run) TRY(job.prepare_copy(source.url().database));
  uint64_t expected = 0;
  for (const Master& master : state.masters) expected += master.all_keys();
  Copier copier(job, job.is_dry_run ? nullptr : &job.target, expected);
  const std::string_view advice = job.is_dry_run
                                      ? "nothing was written"
                                      : "the import is incomplete, so remove the cause and repeat it with --replace";
  Exactness exactness;
  if (job.scans || job.is_dry_run) exactness.why_scanned = "--scan is given";
  for (const Master& master : state.masters) {
    if (!exactness.why_scanned)
      exactness.why_scanned = TRY(with_advice(copy_snapshot(job, source, master.address, copier), advice));
    if (exactness.why_scanned) TRY(with_advice(copy_by_scan(job, source, master, copier), advice));
  }
  exactness.is_snapshot = !exactness.why_scanned && state.masters.size() == 1;
  exactness.source_changes = TRY(with_advice(count_source_changes(source, state), advice));
  return exactness;
}

Result<void> find_missing_commands(const Source& source, const SourceState& state, Account& account) {
  for (const Master& master : state.masters) {
    Connection server = TRY(source.log_in(master.address));
    for (const auto& [name, calls] : TRY(count_calls(server)))
      if (node::commands().find(name) == nullptr)
        account.missing_commands[printable(name, 64)] += static_cast<uint64_t>(calls);
  }
  return {};
}

}  // namespace mneme::cmd::importing
