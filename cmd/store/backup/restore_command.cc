// mneme restore: its flags and output. core/backup does the work.
#include <nlohmann/json.hpp>

#include "cmd/common/command_line.h"
#include "cmd/common/config_file.h"
#include "cmd/common/exit_code.h"
#include "cmd/common/messages.h"
#include "cmd/common/safe_line.h"
#include "cmd/common/text_layout.h"
#include "cmd/input/moment.h"
#include "cmd/store/backup/description.h"
#include "cmd/store/backup/tool.h"
#include "cmd/store/default_user.h"
#include "cmd/store/directory_tools.h"
#include "core/backup/restore_keys.h"
#include "core/base/printable.h"
#include "core/base/text.h"
#include "core/kv/acl/permissions.h"

namespace mneme::cmd {

namespace {

struct RestoreFlags : BackupToolFlags {
  backup::SendOptions sending;
  backup::KeyChoice choice;
  std::string at;
  bool chooses_keys = false;
  bool aborts = false;
};

Result<uint64_t> generation_for_time(const std::string& text, const backup::Catalogue& newest, WallTime now) {
  const WallTime time = TRY(parse_moment(text, now));
  // The newest generation would have the mistake that the user wants to undo.
  if (time.ms > now.ms)
    return fail(
        ErrorCode::kInvalid,
        fmt::format("--at means {}, which is in the future; add your zone, as in '14:05 +01:00'", utc_text(time.ms)));
  const uint64_t generation = TRY(newest.generation_at(time));
  if (generation == 0)
    return fail(ErrorCode::kInvalid,
                fmt::format("no generation is from before {}; see `mneme backup --list`", utc_text(time.ms)));
  fmt::print(stderr, "the last backup before {} is generation {}, from {}\n", utc_text(time.ms), generation,
             utc_text(TRY(newest.only_generation(generation)).moment().ms));
  return generation;
}

Result<DefaultUserPlan> plan_default_user_of(const backup::Catalogue& catalogue, backup::RemoteCluster& cluster) {
  constexpr std::string_view kHead = "user default ";
  const auto line = std::ranges::find_if(catalogue.users, [&](const auto& one) { return one.starts_with(kHead); });
  if (line == catalogue.users.end()) return DefaultUserPlan();
  TRY(cluster.open());
  return plan_default_user(acl::split_rules(std::string_view(*line).substr(kHead.size())),
                           [&] { return cluster.call({"ACL", "LIST"}); });
}

// Returns why the user `default` lacks a restriction that it has in the backup, or an empty string if it lacks none.
Result<std::string> restrict_default_user(const backup::Catalogue& catalogue, const BackupTool& tool) {
  backup::RemoteCluster cluster(tool.env, tool.access);
  const DefaultUserPlan plan = TRY(plan_default_user_of(catalogue, cluster));
  if (plan.command.empty()) return plan.refusal;
  TRY(cluster.execute(client::Commands().add(std::vector<std::string_view>(plan.command.begin(), plan.command.end()))));
  show_progress("");
  fmt::print(stderr, "{}\n", plan.effect);
  return plan.refusal;
}

// Sets `shortfall` to the reason why the user `default` lacks a restriction of the backup, if it lacks one.
Result<std::string> restore_everything(const RestoreFlags& flags, const BackupTool& tool, Instant began,
                                       std::string& shortfall) {
  constexpr std::string_view kLacksRules =
      "the user 'default' lacks restrictions that it has in the backup; give it those with ACL SETUSER";
  auto restored = backup::restore(tool.env, tool.access, flags.sending, tool.progress);
  if (!restored && restored.error().code == ErrorCode::kExists) {  // an earlier run may have died in its last step
    backup::RemoteCluster cluster(tool.env, tool.access);
    const backup::Catalogue saved = TRY(TRY(tool.catalogue()).only_generation(flags.sending.generation));
    if (TRY(plan_default_user_of(saved, cluster)).is_needed()) tool.progress.warn(std::string(kLacksRules));
  }
  const auto [catalogue, expired, scripts, users] = TRY(std::move(restored));
  const Result<std::string> refusal = restrict_default_user(catalogue, tool);
  shortfall = refusal ? *refusal : fmt::format("{} ({})", kLacksRules, refusal.error().message);
  const Duration took = tool.env.clock.now() - began;
  if (flags.json)
    return backup_json(
        catalogue, {{"expired_keys", expired}, {"scripts", scripts}, {"new_users", users}, {"took_ms", took / 1ms}});
  return fmt::format("{}restored {}, {} and {} in {}{}", describe_backup(catalogue),
                     number_of(catalogue.keys() - expired, "key"), number_of(scripts, "script"),
                     number_of(users, "new user"), format_seconds(took.count()),
                     expired == 0 ? "" : fmt::format("; {} had expired", number_of(expired, "more key")));
}

Result<std::string> restore_chosen_keys(const RestoreFlags& flags, const BackupTool& tool, Instant began) {
  const auto [catalogue, restored, existing, expired, examples] =
      TRY(backup::restore_keys(tool.env, tool.access, flags.choice, flags.sending, tool.progress));
  const Duration took = tool.env.clock.now() - began;
  const bool is_dry_run = flags.choice.is_dry_run;
  if (restored + existing + expired == 0)
    tool.progress.warn(
        fmt::format("generation {} has no such key; check --match and --db, or give an earlier time with --at",
                    catalogue.generation));
  if (flags.json)
    return backup_json(catalogue, {{"dry_run", is_dry_run},
                                   {"restored_keys", restored},
                                   {"existing_keys", existing},
                                   {"expired_keys", expired},
                                   {"moment_ms", catalogue.moment().ms},
                                   {"took_ms", took / 1ms}});
  std::string text = fmt::format("{} {} as of {}", is_dry_run ? "would restore" : "restored",
                                 number_of(restored, "key"), utc_text(catalogue.moment().ms));
  if (!is_dry_run) text += " in " + format_seconds(took.count());
  if (existing > 0) text += fmt::format("; {} left alone", number_of(existing, "existing key"));
  if (expired > 0) text += fmt::format("; {} had expired", number_of(expired, "key"));
  for (const std::string& name : examples) text += fmt::format("\n  '{}'", safe_line(printable(name, 200)));
  if (restored > examples.size()) text += fmt::format("\n  and {} more", grouped(restored - examples.size()));
  return text;
}

Result<std::string> restore_backup(RestoreFlags flags, const BackupTool& tool, std::string& shortfall) {
  const Instant began = tool.env.clock.now();
  const backup::Catalogue newest = TRY(tool.catalogue());
  if (!flags.at.empty()) flags.sending.generation = TRY(generation_for_time(flags.at, newest, tool.env.clock.wall()));
  TRY(tool.fetch(TRY(newest.only_generation(flags.sending.generation))));
  if (flags.chooses_keys) return restore_chosen_keys(flags, tool, began);
  return restore_everything(flags, tool, began, shortfall);
}

Result<std::string> abort_open_restore(const RestoreFlags& flags, const BackupTool& tool) {
  const auto [was_open, keys] = TRY(backup::abort_restore(tool.env, tool.access));
  if (was_open) tool.progress.warn("the cluster may lack the backup's users and password; check ACL LIST");
  if (flags.json) return nlohmann::ordered_json{{"aborted", was_open}, {"keys", keys}}.dump();
  if (!was_open) return "no restore is under way";
  return fmt::format("the restore is aborted; the cluster serves the {} that it has", number_of(keys, "key"));
}

int run_restore(RestoreFlags flags) {
  if (flags.aborts) {
    flags.place.clear();  // a backup that is lost must not keep the cluster closed
    return run_backup_tool(flags, std::bind_front(abort_open_restore, flags));
  }
  std::string shortfall;
  const int exit = read_backup(flags, [&](const BackupTool& tool) { return restore_backup(flags, tool, shortfall); });
  (void)std::fflush(stdout);
  return exit == kOk && !shortfall.empty() ? complain(kViolated, "all keys are restored, but " + shortfall) : exit;
}

void add_key_choice(CLI::App& command, RestoreFlags& flags) {
  using enum backup::KeyChoice::Mode;
  backup::KeyChoice& choice = flags.choice;
  command.add_option("--at", flags.at, "take the last generation before this time, such as 14:05 or '10m ago'")
      ->excludes("--generation")
      ->check([](const std::string& text) {
        const auto time = parse_moment(text, {1000 * std::time(nullptr)});
        return time ? std::string() : time.error().message;
      });
  command.add_option("--match", choice.pattern, "only the keys that match this pattern, as for KEYS");
  command
      .add_option_function<int>(
          "--db", [&choice](int number) { choice.database = static_cast<uint8_t>(number); },
          "only the keys of this database")
      ->check(CLI::Range(0, static_cast<int>(limits::kMaxDatabases) - 1));
  command.add_flag_callback(
      "--missing", [&choice] { choice.mode = kMissing; }, "into a cluster with data: leave existing keys alone");
  command
      .add_flag_callback(
          "--replace", [&choice] { choice.mode = kReplace; }, "into a cluster with data: overwrite existing keys")
      ->excludes("--missing");
  command.add_option("--prefix", choice.prefix, "put this before the name of each restored key, such as old:");
  command.add_flag("--dry-run", choice.is_dry_run, "only show which keys would be restored");
}

}  // namespace

void add_restore(CLI::App& app, Run& run) {
  auto flags = std::make_shared<RestoreFlags>();
  CLI::App* restore =
      app.add_subcommand("restore", "Verify a backup, and write it or some keys into a running cluster");
  restore->add_option("DIR", flags->place, kPlaceHelp)->check(backup_place());
  add_generation(*restore, flags->sending.generation);
  add_key_choice(*restore, *flags);
  add_backup_flags(*restore, *flags);
  restore->add_flag("--accept-partial", flags->sending.accepts_partial,
                    "also take a backup of a cluster whose own restore had not ended");
  restore->add_flag("--abort", flags->aborts, "end an interrupted restore, and keep the keys so far; needs no DIR")
      ->excludes("--at", "--generation", "--match", "--db", "--missing", "--replace", "--prefix", "--dry-run");
  restore->footer(
      "The cluster may have any number of nodes and shards. Repeat the command after an interruption.\n"
      "Without --missing or --replace, the cluster must be empty. Clients get LOADING during a whole restore.\n"
      "Exit codes: 0 done, 1 done, but the user 'default' lacks restrictions of the backup, 2 the folder\n"
      "has no backup, 69 the cluster is unavailable, not empty or too small, 74 the backup is damaged,\n"
      "78 a newer release has written it.\n\n"
      "Examples:\n  mneme restore nightly\n  mneme restore nightly --node 127.0.0.1:6399 --json\n"
      "  mneme restore nightly --at now --match 'cart:*' --missing");
  add_config(*restore, "MNEME_RESTORE_", Configurable::kFlagsOnly);
  restore->callback([flags, &run] {
    if (flags->place.empty() && !flags->aborts) throw CLI::RequiredError("DIR");
    const backup::KeyChoice& choice = flags->choice;
    flags->chooses_keys = choice.mode != backup::KeyChoice::Mode::kEmptyCluster || choice.pattern != "*" ||
                          choice.database.has_value() || choice.is_dry_run || !choice.prefix.empty();
    run = [flags] { return run_restore(*flags); };
  });
}

}  // namespace mneme::cmd
