#include "cmd/store/import/import.h"

#include <fmt/format.h>

#include "cmd/common/common.h"
#include "cmd/store/directory_tools.h"
#include "core/base/printable.h"
#include "core/fiber/scope.h"
#include "core/fiber/sync.h"

namespace mneme::cmd::importing {

namespace {

constexpr size_t kShownKeyBytes = 200;

template <class T>
Result<T> with_advice(Result<T> result, std::string_view advice) {
  if (!result && result.error().code != ErrorCode::kInvalid) result.error().message += fmt::format("; {}", advice);
  return result;
}

// Removes the databases that are not wanted. Returns the number of keys in the others.
Result<uint64_t> choose_databases(SourceState& state, std::optional<uint32_t> wanted) {
  uint64_t chosen = 0;
  uint64_t left_out = 0;
  for (Master& master : state.masters) {
    for (const auto& [database, keys] : master.keys)
      (database == wanted.value_or(database) ? chosen : left_out) += keys;
    if (wanted) master.keys = {{*wanted, master.keys[*wanted]}};
    if (const uint32_t last = master.keys.rbegin()->first; last >= limits::kDatabases)
      return fail(ErrorCode::kInvalid,
                  fmt::format("Mneme has no database {}, only 0 to {}; renumber it with SWAPDB on the source, or "
                              "import the others one by one, as in redis://HOST:PORT/0",
                              last, limits::kDatabases - 1));
  }
  if (left_out > 0)
    warn(fmt::format("the URL names database {}, which leaves out {} in others", *wanted, number_of(left_out, "key")));
  return chosen;
}

Result<void> check_target_is_empty(Target& target, std::optional<uint32_t> wanted) {
  for (uint32_t database = 0; database < limits::kDatabases; ++database) {
    if (database != wanted.value_or(database) || !TRY(target.has_keys(database))) continue;
    return fail(ErrorCode::kExists,
                fmt::format("database {} of the cluster is not empty; give --replace to overwrite the keys that the "
                            "source has too, for example after an interrupted import",
                            database));
  }
  return {};
}

void warn_of_omissions(const Master& master) {
  const std::string name = env::to_string(master.address);
  if (master.is_stale_replica) warn(name + " is a replica that has lost its master, so its keys may be out of date");
}

// The keys are worth copying without them, so a failure is only a warning.
void copy_libraries(const Source& source, const Master& master, Target& target) {
  if (master.function_libraries == 0) return;
  const Result<std::string> payload = source.dump_libraries(master.address);
  const Result<void> copied = payload ? target.restore_libraries(*payload) : std::unexpected(payload.error());
  if (!copied)
    warn(fmt::format("the functions of {} are not copied: {}; load them with FUNCTION LOAD",
                     env::to_string(master.address), copied.error().message));
}

// Reads the next page while the last one is written.
Result<void> copy_all(fiber::Scheduler& scheduler, const Source& source, const SourceState& state, Copier& copier) {
  fiber::Channel<Page> pages(scheduler, 1);
  return fiber::with_scope(scheduler, [&](fiber::Scope& scope) -> Result<void> {
    scope.spawn("source", [&]() -> Result<void> {
      for (const Master& master : state.masters)
        for (const auto& [database, keys] : master.keys)
          TRY(source.scan(master.address, database, [&](Page page) { pages.send(std::move(page)); }));
      pages.close();
      return {};
    });
    while (const std::optional<Page> page = pages.receive()) TRY(copier.copy(*page));
    return {};
  });
}

// A key that moves between masters can escape both of their scans.
Result<std::optional<uint64_t>> count_source_changes(const Source& source, const SourceState& before) {
  const SourceState after = TRY(source.survey());
  if (!after.has_same_slots(before))
    return fail(ErrorCode::kUnavailable, "slots of the source have changed their master");
  return after.changes_since(before);
}

}  // namespace

Result<ImportReport> import_keys(fiber::Scheduler& scheduler, env::Clock& clock, const Source& source, Target& target,
                                 const ImportOptions& options) {
  SourceState state =
      TRY(with_advice(source.survey(), "check the source, its password and its URL (rediss:// for TLS)"));
  const uint64_t expected = TRY(choose_databases(state, options.database));
  TRY(with_advice(target.open(), "check --node, --password and --tls"));
  if (!options.replaces) TRY(check_target_is_empty(target, options.database));
  for (const Master& master : state.masters) warn_of_omissions(master);
  for (const Master& master : state.masters) copy_libraries(source, master, target);

  ImportReport report{.masters = state.masters.size()};
  const auto progressed = [&](const Account& account, size_t pieces) {
    show_progress(fmt::format("copied {} of about {}, {}{}", grouped(account.keys), number_of(expected, "key"),
                              format_size(account.bytes),
                              pieces == 0 ? "" : fmt::format("; piece {} of a large key", grouped(pieces))));
  };
  const auto refused = [&](RefusedKey key) {
    show_progress("");
    warn(fmt::format("key '{}' of database {} is not copied: {}", printable(key.name, kShownKeyBytes), key.database,
                     key.reason));
    if (report.refused.size() < kMaxListedRefusals) report.refused.push_back(std::move(key));
  };
  Copier copier(target, clock, {progressed, refused});
  constexpr std::string_view kRepeat = "the import is incomplete, so remove the cause and repeat it with --replace";
  TRY(with_advice(copy_all(scheduler, source, state, copier), kRepeat));
  report.source_changes = TRY(with_advice(count_source_changes(source, state), kRepeat));
  report.account = copier.account();
  return report;
}

}  // namespace mneme::cmd::importing
