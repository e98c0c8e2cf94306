// mneme export: its flags, its file and its output. A running cluster is first saved into a temporary folder.
#include <fmt/format.h>
#include <unistd.h>

#include <filesystem>
#include <nlohmann/json.hpp>
#include <sstream>

#include "cmd/common/command_line.h"
#include "cmd/common/config_file.h"
#include "cmd/common/exit_code.h"
#include "cmd/common/local_path.h"
#include "cmd/common/messages.h"
#include "cmd/common/safe_line.h"
#include "cmd/store/backup/tool.h"
#include "cmd/store/directory_tools.h"
#include "cmd/store/import/replayer.h"
#include "cmd/store/sub_commands.h"
#include "core/backup/rdb/writer.h"
#include "core/backup/reader.h"
#include "core/backup/take.h"
#include "core/base/printable.h"
#include "core/base/text.h"

namespace mneme::cmd {

namespace {

struct ExportFlags : BackupToolFlags {
  std::string file;
  std::string target;
  uint64_t generation = 0;
};

// Takes "valkey-9.1", "Redis 7.0.15" and "redis:8.8". The minor release is needed, because encodings depend on it.
std::optional<backup::rdb::TargetServer> parse_target_server(std::string text) {
  std::ranges::transform(text, text.begin(), to_lower);
  const std::string name = text.substr(0, text.find_first_of("-: 0123456789"));
  std::istringstream numbers(text.substr(std::min(text.find_first_not_of("-: ", name.size()), text.size())));
  backup::rdb::TargetServer target{.is_valkey = name == "valkey"};
  char dot = 0;
  numbers >> target.release.first >> dot >> target.release.second;
  if ((!target.is_valkey && name != "redis") || !numbers || dot != '.' || !target.is_from(7, 0)) return std::nullopt;
  return target;
}

// A regular file is replaced only by a complete, durable one.
class ExportedFile {
 public:
  explicit ExportedFile(std::string path) : path_(std::move(path)) {}
  ~ExportedFile() {
    if (descriptor_ >= 0) ::close(descriptor_);
    if (!unfinished_.empty()) ::unlink(unfinished_.c_str());
  }
  ExportedFile(const ExportedFile&) = delete;
  ExportedFile& operator=(const ExportedFile&) = delete;

  Result<void> open() {
    std::error_code ignored;
    const auto status = std::filesystem::status(path_, ignored);
    if (path_ == "-") {
      descriptor_ = ::dup(STDOUT_FILENO);
    } else if (exists(status) && !is_regular_file(status)) {
      descriptor_ = ::open(path_.c_str(), O_WRONLY);
    } else {
      if (exists(status)) path_ = std::filesystem::canonical(path_, ignored);  // Replace a link's target.
      unfinished_ = path_ + ".unfinished-XXXXXX";
      descriptor_ = ::mkstemp(unfinished_.data());
    }
    return checked(descriptor_ >= 0);
  }

  Result<void> write(std::string_view bytes) const {
    while (!bytes.empty()) {
      const ssize_t written = ::write(descriptor_, bytes.data(), bytes.size());
      TRY(checked(written >= 0));
      bytes.remove_prefix(static_cast<size_t>(written));
    }
    return {};
  }

  Result<void> finish() {
    if (unfinished_.empty()) return {};
    TRY(checked(::fsync(descriptor_) == 0 && ::rename(unfinished_.c_str(), path_.c_str()) == 0));
    unfinished_.clear();
    ::close(descriptor_);
    descriptor_ = ::open((std::filesystem::path(path_).parent_path() / ".").c_str(), O_RDONLY);
    return checked(descriptor_ < 0 || ::fsync(descriptor_) == 0);
  }

 private:
  Result<void> checked(bool has_succeeded) const {
    if (has_succeeded) return {};
    return fail(ErrorCode::kIo, fmt::format("cannot write {}: {}", path_, std::generic_category().message(errno)));
  }

  std::string path_;
  std::string unfinished_;
  int descriptor_ = -1;
};

Result<void> refuse_marker(uint8_t database, std::string_view key) {
  if (!importing::is_marker(database, key)) return {};
  return fail(ErrorCode::kRefused,
              "an import into the cluster was not finished, so no exported key would expire; let its --follow end, or "
              "run `mneme import --finish`");
}

const char* readers_of(const backup::rdb::Written& written) {
  return written.timed_hashes > 0 ? "Valkey 9 or later" : "Valkey, and Redis 7.0 or later";
}

// Without a module for documents, a server refuses the whole file and exits.
std::string_view needed_module(const std::optional<backup::rdb::TargetServer>& target) {
  if (!target) return "Valkey needs the module valkey-json, and Redis the module RedisJSON, which comes with Redis 8";
  if (target->is_valkey) return "Valkey needs the module valkey-json (--loadmodule)";
  return target->is_from(8, 0) ? "Redis needs the module RedisJSON, which most builds of Redis 8 load"
                               : "Redis needs the module RedisJSON (--loadmodule)";
}

Result<std::string> export_keys(const ExportFlags& flags, const BackupTool& tool) {
  Env& env = tool.env;
  const Instant began = env.clock.now();
  ExportedFile file(flags.file);
  TRY(file.open());
  if (flags.place.empty()) TRY(backup::take(env, tool.access, {.tells_cluster = false}, tool.progress));
  const backup::Catalogue generation = TRY(TRY(tool.catalogue()).only_generation(flags.generation));
  TRY(generation.check_complete());
  TRY(tool.fetch(generation));
  TRY(backup::verify_generation(env.disk, env.scheduler, generation, tool.progress));
  const auto written = TRY(backup::rdb::write(env, generation, parse_target_server(flags.target), refuse_marker,
                                              std::bind_front(&ExportedFile::write, &file), tool.progress));
  TRY(file.finish());
  const Duration took = env.clock.now() - began;
  if (written.timed_hashes > 0 && flags.target.empty())
    tool.progress.warn(
        fmt::format("Redis cannot load this file, only Valkey 9: hash fields have a time to live in {}, such as '{}'; "
                    "HPERSIST removes it",
                    number_of(written.timed_hashes, "key"), printable(written.first_timed_hash, 200)));
  if (written.documents > 0)
    tool.progress.warn(fmt::format("the file has {}; to start with it, {}",
                                   number_of(written.documents, "JSON document"),
                                   needed_module(parse_target_server(flags.target))));
  for (const std::string& index : written.indexes)
    tool.progress.warn(
        fmt::format("the index '{}' is not exported; create it again with FT.CREATE", printable(index, 200)));
  if (flags.file == "-") return "";
  if (flags.json)
    return nlohmann::ordered_json{
        {"keys", written.keys},           {"libraries", written.libraries},  {"bytes", written.bytes},
        {"rdb_version", written.version}, {"began_ms", generation.began.ms}, {"took_ms", took / 1ms},
        {"documents", written.documents}}
        .dump();
  return fmt::format("exported {} as of {} to {} in {}: {}, for {}", number_of(written.keys, "key"),
                     utc_text(generation.began.ms), safe_line(flags.file), format_seconds(took.count()),
                     format_size(written.bytes), flags.target.empty() ? readers_of(written) : safe_line(flags.target));
}

int run_export(const ExportFlags& flags) {
  if (flags.file == "-" && flags.json) return complain(kUsage, "--json needs standard output; give the name of a file");
  if (flags.file == "-" && ::isatty(STDOUT_FILENO) != 0)
    return complain(kUsage, "an RDB file is no text; redirect the output, or give the name of a file");
  if (!flags.target.empty() && !parse_target_server(flags.target))
    return complain(
        kUsage,
        fmt::format("--for needs a server and its release from 7.0 on, such as valkey-9.1 or redis-7.4, not '{}'",
                    safe_line(flags.target)));
  if (flags.generation != 0 && flags.place.empty()) return complain(kUsage, "--generation needs --from");
  return (flags.place.empty() ? run_backup_tool : read_backup)(flags, std::bind_front(export_keys, flags));
}

}  // namespace

void add_export(CLI::App& app, Run& run) {
  auto flags = std::make_shared<ExportFlags>();
  CLI::App* command = app.add_subcommand("export", "Write a running cluster or a backup as an RDB file");
  command->add_option("FILE", flags->file, "the file for Redis or Valkey; - for standard output")
      ->required()
      ->check(local_path());
  command->add_option("--from", flags->place, "a backup to export: its folder, or s3://BUCKET/PREFIX")
      ->check(backup_place());
  command->add_option("--for", flags->target, "the server that will load the file, such as valkey-9.1 or redis-7.4");
  add_generation(*command, flags->generation);
  add_backup_flags(*command, *flags);
  command->footer(
      "The file has one moment of all shards. A running cluster is first saved in $TMPDIR or /var/tmp.\n"
      "An existing FILE stays until the new one is whole.\n"
      "Exit codes: 0 done, 2 wrong arguments or the data needs --for, 69 the cluster is unavailable or\n"
      "refuses, 74 a file cannot be written or is damaged.\n\n"
      "Examples:\n  mneme export dump.rdb\n  mneme export dump.rdb --from nightly");
  add_config(*command, "MNEME_EXPORT_", Configurable::kFlagsOnly);
  command->callback([flags, &run] { run = [flags] { return run_export(*flags); }; });
}

}  // namespace mneme::cmd
