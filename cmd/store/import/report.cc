#include "cmd/store/import/report.h"

#include <fmt/format.h>

#include <nlohmann/json.hpp>

#include "cmd/common/exit_code.h"
#include "cmd/common/messages.h"
#include "cmd/common/safe_line.h"
#include "cmd/common/text_layout.h"
#include "cmd/input/values.h"
#include "cmd/store/directory_tools.h"
#include "core/base/printable.h"
#include "core/base/text.h"

namespace mneme::cmd::importing {

namespace {

void print_as_json(const Report& report) {
  using Object = nlohmann::ordered_json;
  const Account& account = report.account;
  const std::optional<uint64_t> changes = report.exactness.source_changes;
  Object json{{"keys", account.keys},
              {"expiring_keys", account.expiring_keys},
              {"expired_keys", account.expired_keys},
              {"bytes", account.bytes},
              {"writes", account.writes},
              {"users", account.users.size()},
              {"refused_users", account.refused_users.size()},
              {"refetched_keys", account.refetched_keys},
              {"source_evicts", account.source_evicts},
              {"databases", Object::object()},
              {"masters", report.masters},
              {"snapshot", report.exactness.is_snapshot},
              {"source_changes", changes ? Object(*changes) : Object()},
              {"took_ms", report.took / 1ms}};
  for (const auto& [database, keys] : account.keys_by_database) json["databases"][std::to_string(database)] = keys;
  const auto add = [&](const char* count, const char* list, const Account::Defects& defects) {
    json[count] = defects.count;
    if (!json.contains(list)) json[list] = Object::array();
    for (const auto& [database, key, reason] : defects.listed)
      json[list].push_back({{"database", database}, {"key", printable(key)}, {"reason", printable(reason)}});
  };
  add("refused_keys", "refused", account.refused);
  add("refused_writes", "refused", account.refused_writes);
  add("skipped_keys", "skipped", account.skipped);
  add("inexact_keys", "inexact", account.inexact);
  if (report.has_followed) json["late_changes"] = account.late_changes;
  if (report.has_followed) json["refused_earlier"] = account.earlier_gaps;
  if (report.is_dry_run) json["missing_commands"] = account.missing_commands;
  if (report.has_compared) {
    json["equal_keys"] = account.equal_keys;
    json["extra_keys"] = account.extra_keys;
    json["differing_libraries"] = account.differing_libraries;
    add("differing_keys", "differing", account.differing);
    add("uncompared_keys", "uncompared", account.uncompared);
  }
  fmt::print("{}\n", json.dump());
}

void print_copy(const Report& report) {
  const Account& account = report.account;
  fmt::print("{} {} of {} from {} in {}; {} with a time to live\n", report.is_dry_run ? "read" : "imported",
             number_of(account.keys, "key"), format_size(account.bytes),
             report.files > 0 ? number_of(report.files, "file") : number_of(report.masters, "server"),
             format_seconds(report.took.count()), grouped(account.expiring_keys));
  for (const auto& [database, keys] : account.keys_by_database)
    fmt::print("  database {}: {}\n", database, number_of(keys, "key"));
  if (account.writes > 0) fmt::print("  then {}\n", number_of(account.writes, "write"));
  if (account.refetched_keys > 0) fmt::print("  {} fetched again\n", number_of(account.refetched_keys, "key"));
  if (!account.users.empty()) fmt::print("  {}\n", number_of(account.users.size(), "new user"));
  if (account.skipped.count > 0) fmt::print("skipped {} of unknown types\n", number_of(account.skipped.count, "key"));
  if (account.expired_keys > 0) fmt::print("{} had expired\n", number_of(account.expired_keys, "more key"));
  for (const auto& [name, calls] : account.missing_commands)
    fmt::print("Mneme lacks the command {}, which the source has run {}\n", safe_line(name), number_of(calls, "time"));
  if (report.is_dry_run && account.missing_commands.empty() && account.gaps() == 0)
    fmt::print("Mneme can hold all {}keys, and lacks no command that the source shows\n",
               account.skipped.count > 0 ? "other " : "");
  else if (!report.is_dry_run && !report.has_followed && report.masters > 0 && report.exactness.source_changes == 0)
    fmt::print("the source had no writes meanwhile\n");
}

std::string changes_in_words(std::optional<uint64_t> changes) {
  return changes ? fmt::format("the source had {} meanwhile", number_of(*changes, "change"))
                 : "the source may have had writes meanwhile";
}

std::string why_inexact(const Exactness& exactness) {
  const std::string cause = exactness.why_scanned ? "there was no snapshot: " + *exactness.why_scanned
                                                  : "each master was copied at its own moment";
  return fmt::format(
      "{}, so the copy may lack data that has moved between keys ({}); stop the writers, send FLUSHALL to the cluster, "
      "and import again",
      changes_in_words(exactness.source_changes), cause);
}

}  // namespace

int print_report(const Report& report, bool as_json) {
  const Account& account = report.account;
  if (as_json) print_as_json(report);
  if (!as_json && (!report.has_compared || report.has_followed)) print_copy(report);
  if (!as_json && report.has_compared)
    fmt::print("equal keys: {}; missing or different: {}; only in the cluster: {}\n", grouped(account.equal_keys),
               grouped(account.differing.count), grouped(account.extra_keys));
  (void)std::fflush(stdout);
  if (report.is_dry_run) return account.gaps() == 0 && account.missing_commands.empty() ? kOk : kViolated;
  const Exactness& exactness = report.exactness;
  if (!exactness.is_certain()) return complain(kViolated, why_inexact(exactness));
  if (exactness.source_changes != 0)
    warn(changes_in_words(exactness.source_changes) +
         "; the copy is a snapshot of the import's beginning, and only --follow also copies later writes");
  if (account.refused.count > 0)
    return complain(kViolated, fmt::format("the copy lacks {} that the warnings name; all others are imported",
                                           number_of(account.refused.count, "key")));
  if (account.refused_writes.count > 0)
    return complain(kViolated, fmt::format("the copy lacks {} that the warnings name",
                                           number_of(account.refused_writes.count, "write")));
  if (account.earlier_gaps > 0)
    return complain(kViolated, "the copy lacks keys or writes that the warnings of an earlier run name");
  if (!account.refused_users.empty())
    return complain(kViolated, fmt::format("the cluster lacks {} that the warnings name",
                                           number_of(account.refused_users.size(), "user")));
  if (account.lacks_default_rules) return complain(kViolated, kLacksDefaultRules);
  if (account.late_changes > 0)
    return complain(
        kViolated,
        fmt::format("the source had {} after the switch, which the cluster lacks; a client still writes there",
                    number_of(account.late_changes, "change")));
  if (account.differing.count + account.extra_keys + account.differing_libraries > 0)
    return complain(kViolated,
                    report.has_followed
                        ? "the two sides differ; see the warnings before you switch"
                        : "the two sides differ; --verify only compares, so import first, and stop all writers");
  if (account.uncompared.count == 0) return kOk;
  return complain(kInconclusive, fmt::format("{} could not be compared", number_of(account.uncompared.count, "key")));
}

}  // namespace mneme::cmd::importing
