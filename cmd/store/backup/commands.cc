// mneme backup and mneme restore: their flags and output. core/backup does the work.
#include "cmd/store/backup/commands.h"

#include <fmt/format.h>

#include <nlohmann/json.hpp>
#include <random>

#include "cmd/common/common.h"
#include "cmd/common/flags.h"
#include "cmd/store/backup/tool.h"
#include "cmd/store/directory_tools.h"
#include "core/backup/reader.h"
#include "core/backup/restore.h"
#include "core/backup/take.h"
#include "core/base/text.h"

namespace mneme::cmd {

namespace {

struct BackupFlags : BackupToolFlags {
  backup::CopyOptions copying;
  backup::SendOptions sending;
  bool lists = false;
  bool is_single_writer = false;
};

std::string describe_backup(const backup::Catalogue& catalogue) {
  std::string text = fmt::format("backup of cluster {:016x} from {}: {}, {}, {} of {}\n", catalogue.cluster.value,
                                 utc_text(catalogue.began.ms), number_of(catalogue.keys(), "key"),
                                 number_of(catalogue.users.size(), "user"), number_of(catalogue.files().size(), "file"),
                                 format_size(catalogue.bytes()));
  if (catalogue.keep != 0) text.insert(0, fmt::format("generation {} of the ", catalogue.generation));
  for (const auto& [group, node, manifest] : catalogue.shards)
    text +=
        fmt::format("  shard {} at index {}: slots {}, {}, from node {}\n", group.value, manifest.summary.index.value,
                    manifest.summary.shard.slots.text(), number_of(manifest.summary.keys, "key"), node.value);
  return text;
}

// `json`: the fields of the command itself.
std::string backup_json(const backup::Catalogue& catalogue, nlohmann::ordered_json json) {
  json["cluster"] = fmt::format("{:016x}", catalogue.cluster.value);
  json["began_ms"] = catalogue.began.ms;
  json["generation"] = catalogue.generation;
  json["keys"] = catalogue.keys();
  json["files"] = catalogue.files().size();
  json["bytes"] = catalogue.bytes();
  for (const auto& [group, node, manifest] : catalogue.shards)
    json["shards"].push_back({{"group", group.value},
                              {"index", manifest.summary.index.value},
                              {"slots", manifest.summary.shard.slots.text()},
                              {"keys", manifest.summary.keys},
                              {"node", node.value}});
  return json.dump();
}

Result<std::string> list_generations(const BackupFlags& flags, const BackupTool& tool) {
  const backup::Catalogue newest = TRY(tool.catalogue());
  uint64_t bytes = 0;
  for (const auto& [number, file] : TRY(newest.kept_files())) bytes += file.bytes;
  const uint32_t keep = std::max(newest.keep, 1U);
  nlohmann::ordered_json json{{"keep", keep}, {"bytes", bytes}};
  constexpr std::string_view kRow = "{:>10}  {:<23}  {:>13}  {:>10}\n";
  std::string text = fmt::format(kRow, "generation", "time", "keys", "size");
  TRY(newest.visit_generations([&](const backup::Catalogue& one) -> Result<void> {
    text += fmt::format(kRow, one.generation, utc_text(one.began.ms), grouped(one.keys()), format_size(one.bytes()));
    json["generations"].push_back(
        {{"generation", one.generation}, {"began_ms", one.began.ms}, {"keys", one.keys()}, {"bytes", one.bytes()}});
    return {};
  }));
  return flags.json ? json.dump() : fmt::format("{}together {}, with --keep {}", text, format_size(bytes), keep);
}

Result<backup::Taken> take_to_place(const BackupFlags& flags, const BackupTool& tool) {
  const backup::CopyOptions& options = flags.copying;
  if (tool.bucket == nullptr) return backup::take(tool.env, tool.access, options, tool.progress);
  std::random_device random;
  auto writer =
      TRY(backup::BucketWriter::open(*tool.bucket, std::uniform_int_distribution<uint64_t>()(random), tool.progress,
                                     flags.is_single_writer ? backup::Writers::kSingle : backup::Writers::kAny));
  return backup::take(tool.env, tool.access, options, tool.progress, writer);
}

Result<std::string> take_backup(const BackupFlags& flags, const BackupTool& tool) {
  const Instant began = tool.env.clock.now();
  const auto [catalogue, files, bytes, paused] = TRY(take_to_place(flags, tool));
  const Duration took = tool.env.clock.now() - began;
  if (flags.json)
    return backup_json(
        catalogue,
        {{"copied_files", files}, {"copied_bytes", bytes}, {"took_ms", took / 1ms}, {"paused_ms", paused / 1ms}});
  return fmt::format("{}copied {} of {} to {} in {}{}", describe_backup(catalogue), number_of(files, "new file"),
                     format_size(bytes), safe_line(flags.place), format_seconds(took.count()),
                     paused > 0s ? fmt::format("; writes paused for {} ms", paused / 1ms) : "");
}

Result<std::string> restore_backup(const BackupFlags& flags, const BackupTool& tool) {
  const Instant began = tool.env.clock.now();
  TRY(tool.fetch(TRY(TRY(tool.catalogue()).only_generation(flags.sending.generation))));
  const auto [catalogue, expired, scripts, users] =
      TRY(backup::restore(tool.env, tool.access, flags.sending, tool.progress));
  const Duration took = tool.env.clock.now() - began;
  if (flags.json)
    return backup_json(
        catalogue, {{"expired_keys", expired}, {"scripts", scripts}, {"new_users", users}, {"took_ms", took / 1ms}});
  return fmt::format("{}restored {}, {} and {} in {}{}", describe_backup(catalogue),
                     number_of(catalogue.keys() - expired, "key"), number_of(scripts, "script"),
                     number_of(users, "new user"), format_seconds(took.count()),
                     expired == 0 ? "" : fmt::format("; {} had expired", number_of(expired, "more key")));
}

Result<std::string> check_backup(const BackupToolFlags& flags, const BackupTool& tool) {
  TRY(tool.fetch(TRY(tool.catalogue())));
  const backup::Catalogue catalogue = TRY(backup::verify(tool.env.disk, tool.env.scheduler, tool.progress));
  TRY(catalogue.check_complete());
  return fmt::format("{}{} is intact", describe_backup(catalogue), safe_line(flags.place));
}

}  // namespace

int verify_backup(const std::string& place) {
  const BackupToolFlags flags{place};
  return read_backup(flags, std::bind_front(check_backup, flags));
}

void add_backup_and_restore(CLI::App& app, Run& run) {
  auto flags = std::make_shared<BackupFlags>();
  CLI::App* take = app.add_subcommand("backup", "Copy the data of a running cluster into a folder, or to S3");
  constexpr char kPlace[] = "the folder of the backup, or s3://BUCKET/PREFIX";
  take->add_option("DIR", flags->place, kPlace)->required()->check(backup_place());
  take->add_option("--keep", flags->copying.keep, "generations to keep, from now on; at first 1")
      ->check(CLI::Range(1U, backup::kMaxGenerations));
  take->add_flag("--list", flags->lists, "only show the generations");
  take->add_flag("--single-writer", flags->is_single_writer,
                 "no other backup to this place runs, so S3 needs no conditional writes");
  add_backup_flags(*take, *flags);
  add_size(*take, "--rate", flags->copying.bytes_per_second, {.lowest = 16 * limits::kKiB, .highest = 1ULL << 40},
           "most bytes to copy in a second, such as 50mb; default: no limit")
      ->default_str("");
  take->footer(
      "Generations share their files, so a backup copies only new ones. S3 needs AWS_ACCESS_KEY_ID,\n"
      "AWS_SECRET_ACCESS_KEY, and AWS_REGION or AWS_ENDPOINT_URL.\n"
      "Exit codes: 0 done, 2 the folder has something else, 69 the cluster is unavailable or refuses,\n"
      "74 the folder or bucket cannot be written or is damaged, 78 the server needs --single-writer.\n\n"
      "Examples:\n  mneme backup nightly\n  mneme backup nightly --node 127.0.0.1:6399 --keep 7 --rate 50mb");
  add_config(*take, "MNEME_BACKUP_", Configurable::kFlagsOnly);
  take->callback([flags, &run] {
    run = [flags] {
      return flags->lists ? read_backup(*flags, std::bind_front(list_generations, *flags))
                          : run_backup_tool(*flags, std::bind_front(take_backup, *flags));
    };
  });

  CLI::App* restore = app.add_subcommand("restore", "Verify a backup, and write it into a running, empty cluster");
  restore->add_option("DIR", flags->place, kPlace)->required()->check(backup_place());
  add_generation(*restore, flags->sending.generation);
  add_backup_flags(*restore, *flags);
  restore->add_flag("--accept-partial", flags->sending.accepts_partial,
                    "also take a backup of a cluster whose own restore had not ended");
  restore->footer(
      "The cluster may have any number of nodes and shards. Repeat the command after an interruption.\n"
      "Exit codes: 0 done, 2 the folder has no backup, 69 the cluster is unavailable or not empty,\n"
      "74 the backup is damaged, 78 a newer release has written it.\n\n"
      "Examples:\n  mneme restore nightly\n  mneme restore nightly --node 127.0.0.1:6399 --json");
  add_config(*restore, "MNEME_RESTORE_", Configurable::kFlagsOnly);
  restore->callback(
      [flags, &run] { run = [flags] { return read_backup(*flags, std::bind_front(restore_backup, *flags)); }; });
}

}  // namespace mneme::cmd
