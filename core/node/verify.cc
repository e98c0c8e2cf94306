#include "core/node/verify.h"

#include <fmt/format.h>

#include <algorithm>
#include <map>
#include <set>

#include "core/base/hash.h"
#include "core/base/text.h"
#include "core/cluster/map_cache.h"
#include "core/kv/machine/checkpoint.h"
#include "core/kv/old/old_checkpoint.h"
#include "core/kv/stored/verify.h"
#include "core/kv/table/table.h"
#include "core/node/data_directory.h"
#include "core/node/data_format.h"
#include "core/node/inspect.h"
#include "core/node/recover/journal.h"
#include "core/node/replica_manager.h"
#include "core/node/verify_log.h"
#include "core/replica/checkpoint_store.h"
#include "core/replica/disk/disk_reserve.h"
#include "core/replica/set_aside.h"
#include "core/search/build_guard.h"
#include "core/wal/anchor.h"
#include "core/wal/segment_file.h"

namespace mneme::node {

namespace {

constexpr std::array<std::string_view, 4> kSmallFiles = {"identity", "identity-copy", "map", "peers"};
constexpr size_t kMaxSmallFileBytes = 64 * limits::kMiB;
constexpr size_t kVerifyDescriptors = 64;
constexpr size_t kOldCheckpointChunkBytes = limits::kMiB;

// Returns the number in a name that consists of `prefix` and digits, or 0 for any other name.
uint64_t number_after(std::string_view prefix, std::string_view name, int base) {
  if (!name.starts_with(prefix)) return 0;
  return whole_number<uint64_t>(name.substr(prefix.size()), base).value_or(0);
}

GroupId group_of_directory(std::string_view name) { return GroupId(number_after("group-", name, 10)); }
uint64_t id_of_checkpoint(std::string_view name) { return number_after("checkpoint-", name, 16); }

bool is_written_by_node(std::string_view name) {
  if (name.ends_with(".tmp")) name.remove_suffix(4);
  return std::ranges::find(kSmallFiles, name) != kSmallFiles.end() || name == kLogDirectory ||
         name == replica::kReserveFile || name == replica::kReplayFile || name == storage::kSortedDirectory ||
         name == replica::kSetAsideDirectory || name == search::kBuildsFile || group_of_directory(name);
}

class DirectoryVerifier {
 public:
  DirectoryVerifier(Env& env, const VerifyListener& listener)
      : env_(env),
        listener_(listener),
        files_(env.disk, env.scheduler, env.tuning,
               {.open_files = kVerifyDescriptors, .max_page_bytes = 16 * limits::kMiB}) {}

  Result<VerifiedCounts> run();

 private:
  void report(const std::string& path, const Error& error) const;
  void warn_of_stranger(const std::string& path) const;
  std::vector<std::string> names_in(const std::string& directory);
  Result<Identity> read_identity(const std::string& path);
  Result<Identity> check_identity_files();
  void check_map(const Identity& identity);
  void check_peers();
  void check_group(GroupId group, const std::optional<wal::Table>& log);
  Result<void> check_checkpoint(const std::string& path, const wal::Group* logged);
  Result<void> check_old_checkpoint(env::File& file, kv::StateMachine& machine);
  bool are_intact(const kv::Manifest& manifest);
  void check_other_names();

  Env& env_;
  const VerifyListener& listener_;
  storage::FileStore files_;
  // The result for each sorted file that was read, by path. The halves of a split share files.
  std::map<std::string, bool> intact_;
  VerifiedCounts counts_;
};

void DirectoryVerifier::report(const std::string& path, const Error& error) const {
  listener_.problem({error.code, error.code == ErrorCode::kNotFound ? path + " is missing"
                                                                    : fmt::format("{}: {}", path, error.message)});
}

void DirectoryVerifier::warn_of_stranger(const std::string& path) const {
  listener_.warning(path + " is not a file of Mneme; a node ignores it");
}

std::vector<std::string> DirectoryVerifier::names_in(const std::string& directory) {
  auto names = env_.disk.list(directory);
  if (!names && names.error().code != ErrorCode::kNotFound) report(directory, names.error());
  return std::move(names).value_or(std::vector<std::string>());
}

Result<Identity> DirectoryVerifier::read_identity(const std::string& path) {
  const auto bytes = env::read_file(env_.disk, path, kMaxSmallFileBytes);
  if (!bytes && bytes.error().code == ErrorCode::kNotFound) return fail(ErrorCode::kNotFound, path + " is missing");
  if (!bytes) return std::unexpected(bytes.error());
  auto identity = decode_identity(*bytes);
  if (identity || identity.error().code != ErrorCode::kCorrupt) return identity;
  return fail(ErrorCode::kCorrupt, path + " is damaged: it does not match its checksum");
}

// Reports all problems. Fails with kUnsupported if the directory has a later format, and with another error if neither
// file can be used.
Result<Identity> DirectoryVerifier::check_identity_files() {
  auto first = read_identity("identity");
  if (!first) listener_.problem(first.error());
  if (!first && first.error().code == ErrorCode::kUnsupported) return first;
  auto copy = read_identity("identity-copy");
  const bool needs_copy = first && first->data_format >= kFirstFormatWithAnchor;
  if (!copy && (needs_copy || copy.error().code != ErrorCode::kNotFound)) listener_.problem(copy.error());
  // A crash between the two writes leaves a copy that is older, but has the same incarnation.
  if (first && copy && first->incarnation != copy->incarnation)
    listener_.problem({ErrorCode::kInvalid, "identity and identity-copy belong to different data directories"});
  return first ? first : copy;
}

void DirectoryVerifier::check_map(const Identity& identity) {
  MapCache map(env_);
  const auto loaded = map.load();
  if (!loaded && loaded.error().code != ErrorCode::kNotFound) listener_.problem(loaded.error());
  if (!identity.founded()) return;
  if (!loaded && loaded.error().code == ErrorCode::kNotFound) report("map", loaded.error());
  if (loaded && map.map().cluster() != identity.cluster)
    listener_.problem({ErrorCode::kInvalid, "map belongs to another cluster"});
}

// Checks the optional file `peers` (core/transport/rollback_watch.h), which ends with its checksum.
void DirectoryVerifier::check_peers() {
  const auto bytes = env::read_file(env_.disk, "peers", kMaxSmallFileBytes);
  if (!bytes) {
    if (bytes.error().code != ErrorCode::kNotFound) report("peers", bytes.error());
    return;
  }
  Reader in{ByteView(*bytes)};
  const ByteView body = in.raw(bytes->size() - std::min(bytes->size(), sizeof(uint64_t)));
  if (in.u64() != xxh3(body) || !in.ok())
    listener_.problem({ErrorCode::kCorrupt, "peers is damaged: it does not match its checksum"});
}

// Without a log, it is unknown which checkpoint the group needs, so all are checked.
void DirectoryVerifier::check_group(GroupId group, const std::optional<wal::Table>& log) {
  const std::string directory = directory_of(group);
  const wal::Group* logged = log && log->groups().contains(group) ? &log->groups().at(group) : nullptr;
  if (log && logged == nullptr && !log->removed(group))
    listener_.problem({ErrorCode::kInvalid, directory + " belongs to a group of which the log has no record"});
  std::vector<uint64_t> ids;
  if (logged != nullptr && logged->checkpoint_id != 0) ids.push_back(logged->checkpoint_id);
  for (const std::string& name : names_in(directory)) {
    const uint64_t id = id_of_checkpoint(name);
    if (id == 0 && !name.ends_with(".part")) warn_of_stranger(fmt::format("{}/{}", directory, name));
    if (id != 0 && !log) ids.push_back(id);
  }
  for (const uint64_t id : ids) {
    const std::string path = replica::CheckpointStore(env_, directory).path(id);
    if (auto checked = check_checkpoint(path, logged); !checked) report(path, checked.error());
  }
}

Result<void> DirectoryVerifier::check_checkpoint(const std::string& path, const wal::Group* logged) {
  const std::unique_ptr<env::File> file = TRY(env_.disk.open(path, env::OpenMode::kRead));
  const kv::Manifest manifest = TRY(read_checkpoint_head(*file));
  const kv::Summary& summary = manifest.summary;
  if (logged != nullptr && logged->checkpoint != raft::LogPosition{summary.index, summary.term})
    return fail(ErrorCode::kInvalid,
                fmt::format("it is at index {} term {}, but the log expects index {} term {}", summary.index.value,
                            summary.term.value, logged->checkpoint.index.value, logged->checkpoint.term.value));
  if (!are_intact(manifest)) return {};

  listener_.progress(fmt::format("checking the {} keys of {}", summary.keys, path));
  kv::StateMachine machine(kv::Resources(std::make_shared<kv::Cache>(env_.tuning, &files_)));
  if (manifest.version < kv::kManifestVersion) {
    TRY(check_old_checkpoint(*file, machine));
  } else {
    TRY(kv::load(machine, manifest, files_));
    storage::Pace pace;
    TRY(kv::verify_entries({.files = machine.table().files()}, summary.ownership(), summary.slot_totals, pace));
  }
  ++counts_.checkpoints;
  return {};
}

Result<void> DirectoryVerifier::check_old_checkpoint(env::File& file, kv::StateMachine& machine) {
  kv::OldCheckpointReader reader(machine);
  Bytes buffer(kOldCheckpointChunkBytes);
  for (uint64_t offset = 0;;) {
    const size_t got = TRY(env::read_up_to(file, offset, buffer));
    if (got == 0) return reader.finish();
    offset += got;
    TRY(reader.feed(as_text(ByteView(buffer).first(got))));
    // Drops the records, because the digest needs only their totals.
    const auto summary = std::make_shared<kv::Summary>();
    const kv::Frozen frozen = machine.table().freeze(*summary);
    machine.table().committed().flushed(frozen, std::nullopt, summary);
  }
}

// Compares each sorted file of the manifest with its hash, and reports those that differ.
bool DirectoryVerifier::are_intact(const kv::Manifest& manifest) {
  bool all = true;
  for (const storage::RunInfo& run : manifest.runs) {
    for (const storage::FileInfo& info : run.files) {
      const auto [known, is_new] = intact_.try_emplace(info.path(), false);
      if (is_new) {
        listener_.progress(
            fmt::format("reading {}; {} MiB are done", info.path(), counts_.sorted_bytes / limits::kMiB));
        const auto file = files_.open_file(info);
        const Result<void> checked = file ? (*file)->verify_bytes() : std::unexpected(file.error());
        if (!checked) listener_.problem(checked.error());
        known->second = checked.has_value();
        counts_.sorted_files += checked ? 1 : 0;
        counts_.sorted_bytes += checked ? info.bytes : 0;
      }
      all = all && known->second;
    }
  }
  return all;
}

void DirectoryVerifier::check_other_names() {
  for (const std::string& name : names_in(kLogDirectory))
    if (!wal::segment_of_name(name) && !wal::is_anchor_name(name) && name != "lost+found")
      warn_of_stranger(fmt::format("{}/{}", kLogDirectory, name));
  for (const std::string& name : names_in(std::string(storage::kSortedDirectory))) {
    const std::string path = fmt::format("{}/{}", storage::kSortedDirectory, name);
    if (storage::parse_file_name(name).number == 0)
      warn_of_stranger(path);
    else if (!intact_.contains(path))
      ++counts_.unused_files;
  }
}

Result<VerifiedCounts> DirectoryVerifier::run() {
  const std::vector<std::string> names = TRY(env_.disk.list(""));
  if (std::ranges::none_of(names, is_written_by_node)) return fail(ErrorCode::kNotFound, "it has no file of a node");
  TRY(recover::refuse_if_interrupted(env_.disk));
  const auto identity = check_identity_files();
  if (!identity && identity.error().code == ErrorCode::kUnsupported) return counts_;
  check_map(identity.value_or(Identity()));
  check_peers();
  if (identity) files_.set_owner(identity->incarnation);
  std::optional<wal::Table> log;
  if (identity && identity->founded()) log = verify_log(env_.disk, *identity, listener_, counts_);

  std::set<GroupId> groups;
  for (const std::string& name : names) {
    if (const GroupId group = group_of_directory(name)) groups.insert(group);
    if (!is_written_by_node(name) && name != "lost+found") warn_of_stranger(name);
  }
  if (log)
    for (const auto& [group, state] : log->groups()) groups.insert(group);
  for (const GroupId group : groups) check_group(group, log);
  check_other_names();
  return counts_;
}

}  // namespace

bool is_name_in_data_directory(std::string_view name) {
  return is_written_by_node(name) || name == "recovery" || name == "recovery.tmp";
}

Result<VerifiedCounts> verify_directory(Env& env, const VerifyListener& listener) {
  return DirectoryVerifier(env, listener).run();
}

}  // namespace mneme::node
