#include "core/replica/set_aside.h"

#include <fmt/format.h>

#include "core/base/text.h"
#include "core/storage/sorted_file.h"
#include "core/store/limits.h"
#include "core/store/probes.h"

namespace mneme::replica {

namespace {

constexpr char kManifestName[] = "manifest";

std::string path_of_folder(uint64_t number, GroupId group, LogIndex index) {
  return fmt::format("{}/{}-group-{}-index-{}", kSetAsideDirectory, number, group.value, index.value);
}

// Removes the first number from `text`, with all that precedes it. Returns the number, or 0 if there is none.
uint64_t take_number(std::string_view& text) {
  text.remove_prefix(std::min(text.find_first_of("0123456789"), text.size()));
  return take_whole_number<uint64_t>(text).value_or(0);
}

}  // namespace

void SetAside::add(GroupId group, LogIndex index, Remains remains) {
  if (waiting_.size() == kMaxFolders) waiting_.pop_front();
  waiting_.push_back({group, index, std::move(remains)});
  added_.notify_one();
}

uint64_t SetAside::bytes() const {
  uint64_t sum = 0;
  for (const auto& [number, folder] : folders_) sum += folder.bytes;
  return sum;
}

Result<void> SetAside::run() {
  for (;;) {
    find_folders();
    remove_excess();
    if (waiting_.empty()) {
      const Instant until = folders_.empty() ? kNever : env_.clock.now() + review_pause_;
      added_.wait_until(env_.clock.timers(), until, [this] { return !waiting_.empty(); });
      continue;
    }
    Waiting replica = std::move(waiting_.front());
    waiting_.pop_front();
    const GroupId group = replica.group;
    const Result<void> kept = keep(std::move(replica));
    if (kept) continue;
    // A failed sync of the directory of sorted files may have dropped what other replicas rely on.
    if (kept.error().code == ErrorCode::kIo) return kept;
    env::log(env_.trace, env::Level::kWarn, "digest", "the files of group {} could not be kept: {}", group.value,
             kept.error().message);
  }
}

// --- Keeping

Result<void> SetAside::keep(Waiting replica) {
  kv::Checkpoint checkpoint = TRY(newest_checkpoint(replica.group, std::move(replica.remains)));
  const std::string manifest = checkpoint.manifest();
  std::vector<std::shared_ptr<storage::SortedFile>> files = std::exchange(checkpoint, {}).files->files();
  const uint64_t number = folders_.empty() ? 1 : folders_.rbegin()->first + 1;
  const std::string folder = path_of_folder(number, replica.group, replica.index);
  TRY(env_.disk.make_dir(kSetAsideDirectory));
  TRY(env_.disk.sync_dir(""));
  TRY(env_.disk.make_dir(folder));
  TRY(env_.disk.sync_dir(kSetAsideDirectory));
  for (std::shared_ptr<storage::SortedFile>& file : files) TRY(take_file(std::move(file), folder));
  TRY(env_.disk.sync_dir(folder));
  TRY(env::replace_file(env_.disk, folder, kManifestName, as_bytes(manifest)));
  env_.trace.reached(Probe::differing_files_kept);
  env::log(env_.trace, env::Level::kWarn, "digest", "the files of the replica of group {} that differed are in {}",
           replica.group.value, folder);
  return {};
}

// The difference may be only in memory, so the machine is flushed if it can be.
Result<kv::Checkpoint> SetAside::newest_checkpoint(GroupId group, Remains remains) {
  const std::shared_ptr<kv::StateMachine> machine = std::move(remains.machine);
  kv::Checkpoint last = std::move(remains.checkpoint);
  if (!machine->is_busy() && machine->staged_bytes() == 0) {
    storage::Pace pace = storage_.pace();
    Result<kv::Checkpoint> flushed = kv::flush(*machine, remains.term, storage_.files, group, pace);
    if (flushed || flushed.error().code == ErrorCode::kIo || !last.summary) return flushed;
  }
  if (!last.summary) return fail(ErrorCode::kNotFound, "it stopped in the middle of an entry, and had no checkpoint");
  return last;
}

Result<void> SetAside::take_file(std::shared_ptr<storage::SortedFile> file, const std::string& folder) {
  const std::shared_ptr<storage::SortedFile> taken = std::move(file);  // is closed at the end of this call
  const std::string from = taken->info().path();
  const std::string to = folder + from.substr(from.find('/'));
  // Each durable manifest of a replica holds the files that it names.
  return taken.use_count() == 1 ? env_.disk.rename(from, to) : copy(*taken, to);
}

Result<void> SetAside::copy(storage::SortedFile& file, const std::string& path) {
  const uint64_t size = file.info().bytes;
  if (size > env_.disk.free_bytes() / 2) return fail(ErrorCode::kNoSpace, "the disk has too little room for a copy");
  const std::unique_ptr<env::File> target = TRY(env_.disk.open(path, env::OpenMode::kCreate));
  std::string chunk;
  for (uint64_t offset = 0; offset < size; offset += chunk.size()) {
    TRY(file.read({offset, std::min<uint64_t>(size - offset, limits::kSnapshotChunkBytes)}, chunk));
    TRY(target->write(offset, as_bytes(chunk)));
  }
  return target->sync();
}

// --- The folders. Errors are ignored: nothing depends on these files, and the next review tries again.

void SetAside::find_folders() {
  const auto names = env_.disk.list(kSetAsideDirectory);
  if (!names && names.error().code != ErrorCode::kNotFound) return;
  std::map<uint64_t, Folder> found;
  for (const std::string& name : names.value_or(std::vector<std::string>())) {
    std::string_view rest = name;
    const uint64_t number = take_number(rest);
    const GroupId group(take_number(rest));
    const LogIndex index(take_number(rest));
    const std::string path = path_of_folder(number, group, index);
    if (path != fmt::format("{}/{}", kSetAsideDirectory, name)) continue;  // Not a folder of the node.
    const auto known = folders_.find(number);
    const bool is_known = known != folders_.end() && known->second.path == path;
    found[number] = {group, index, is_known ? known->second.bytes : measure(path), path};
  }
  folders_ = std::move(found);
}

uint64_t SetAside::measure(const std::string& folder) {
  uint64_t sum = 0;
  for (const std::string& name : env_.disk.list(folder).value_or(std::vector<std::string>()))
    if (const auto file = env_.disk.open(fmt::format("{}/{}", folder, name), env::OpenMode::kRead))
      sum += (*file)->size().value_or(0);
  return sum;
}

void SetAside::remove_excess() {
  while (folders_.size() > kMaxFolders || bytes() > env_.disk.free_bytes()) {
    const std::string folder = folders_.begin()->second.path;
    const char* why = folders_.size() > kMaxFolders ? "newer folders take its place" : "the disk needs the room";
    for (const std::string& name : env_.disk.list(folder).value_or(std::vector<std::string>()))
      (void)env_.disk.remove(fmt::format("{}/{}", folder, name));
    if (env_.disk.remove(folder)) env::log(env_.trace, env::Level::kWarn, "digest", "removed {}: {}", folder, why);
    folders_.erase(folders_.begin());
  }
}

}  // namespace mneme::replica
