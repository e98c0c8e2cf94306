#include "sim/guest/files/mirror.h"

#include <algorithm>

#include "sim/guest/sandbox/root.h"
#include "sim/world/file_system/file_system.h"
#include "sim/world/file_system/machine_file.h"

namespace mneme::sim::guest {

namespace {

template <class T>
int64_t errno_of(const Result<T>& result) {
  if (result) return 0;
  return result.error().code == ErrorCode::kNoSpace    ? -ENOSPC
         : result.error().code == ErrorCode::kTooLarge ? -EFBIG
                                                       : -EIO;
}

// Replaces `from` by `to` if the path is `from` or lies below it.
bool move_path(std::string& path, const std::string& from, const std::string& to) {
  if (!path.starts_with(from) || (path.size() > from.size() && path[from.size()] != '/')) return false;
  path.replace(0, from.size(), to);
  return true;
}

}  // namespace

Mirror::Mirror(Env& env, Machine& machine, const Command& command, const Sandbox& sandbox)
    : private_files(sandbox),
      machine_(machine),
      command_(command),
      own_(machine.disk(), "",
           HostFd(::openat(sandbox.root().get(), writable_folders(command).front().c_str(), O_PATH)), &env.clock) {
  restore(own_, /*has_var=*/!command.container);
  for (const Volume& wanted : command.container.value_or(Container()).volumes) {
    if (wanted.kind != Volume::Kind::kShared) continue;
    SharedVolume& volume = command.shared_volumes->at(wanted.name);
    volume.users.insert(machine.actor());
    parts_.push_back({volume.folder, disks_of_homes_.emplace_back(machine, volume.folder.disk), &volume});
  }
  parts_.push_back({own_, *machine.process()->disk, nullptr});
  for (const std::string& folder : writable_folders(command)) writable_devices_.insert(sandbox.device_of(folder));
  machine.process()->before_crash = [this] {
    own_.unseen.crash();
    for (MachineDisk& disk : disks_of_homes_) disk.crashed();
  };
}

Mirror::~Mirror() {
  machine_.process()->before_crash = nullptr;
  for (const Part& part : parts_) {
    part.folder.unseen.find_all();  // the processes are gone, so their files are closed
    if (part.volume) part.volume->users.erase(machine_.actor());
  }
}

const Mirror::Part* Mirror::part_with(const struct stat& status) const {
  const auto found = std::ranges::find(parts_, status.st_dev, [](const Part& part) { return part.folder.device; });
  return found == parts_.end() ? nullptr : &*found;
}

const Mirror::Part& Mirror::part_with(const std::string& path) const {
  return *std::ranges::find_if(parts_, [&](const Part& part) { return part.folder.contains(path); });
}

MachineFile Mirror::open_simulated(const File& file) {
  return {machine_, part_with(file.path).disk, file.inode, file.path, true};
}

void Mirror::find_closes() {
  for (const Part& part : parts_) part.folder.unseen.find_closes();
}

// A close must reach the journal before the next change does.
FileSystem& Mirror::file_system(const std::string& path) {
  find_closes();
  return part_with(path).folder.disk.file_system();
}

std::optional<Mirror::File> Mirror::find(const struct stat& status) const {
  const Part* part = part_with(status);
  if (!part) return {};
  const auto found = part->folder.files.find(status.st_ino);
  if (found == part->folder.files.end()) return {};
  return found->second;
}

void Mirror::adopt(const HostFd& file) {
  if (command_.workplace) return private_files.will_change(file);
  const struct stat status = file.status();
  if (status.st_dev != own_.device || status.st_nlink == 0 || find(status)) return;
  std::string path = read_link(file.link());
  path = command_.container ? path.substr(1) : path.starts_with("/data/") ? path.substr(6) : ".." + path;
  for (size_t end = 0; end != std::string::npos;) {
    end = path.find('/', end + 1);
    adopt_name(path.substr(0, end));
  }
}

// All parents are directories of the disk, so the path has no link that could lead out of it.
void Mirror::adopt_name(const std::string& path) {
  const DiskTree::Place place = place_of(path);
  if (!place.directory || place.inode) return;
  if (path == "..") return (void)file_system(path).adopt(place, true, {});
  HostFd real(::openat(own_.real.get(), path.c_str(), O_PATH | O_NOFOLLOW));
  if (!real) return;
  const timespec times[] = {real.status().st_atim, real.status().st_mtim};
  ::utimensat(own_.real.get(), path.c_str(), times, AT_SYMLINK_NOFOLLOW);  // the overlay now copies the file
  const auto inode = adopt_real(file_system(path), place, real);
  own_.files[real.status().st_ino] = {inode, path};
  if (!inode->directory) adopted_.push_back(std::move(real));
}

std::optional<std::string> Mirror::path_in(const HostFd& directory, const std::string& name) {
  adopt(directory);
  const auto found = find(directory.status());
  if (!found) return {};
  return found->path.empty() ? name : found->path + '/' + name;
}

FileAttributes* Mirror::attributes_of(const struct stat& status) {
  if (const auto file = find(status)) return &file->inode->attributes;
  if (private_files.has(status)) return private_files.find(status);
  const std::pair key(status.st_dev, status.st_ino);
  if (has(status) && status.st_nlink > 0 && !others_.contains(key)) return nullptr;
  return writable_devices_.contains(status.st_dev) ? &others_[key] : nullptr;
}

void Mirror::set_attributes(const struct stat& status, const FileAttributes& attributes) {
  if (const auto file = find(status)) {
    will_change("change", file->path);
    file_system(file->path).set_attributes(file->inode, file->path, attributes);
  } else if (private_files.has(status)) {
    private_files.keep(status) = attributes;
  } else {
    others_[{status.st_dev, status.st_ino}] = attributes;
  }
}

void Mirror::will_change(std::string_view what, const std::string& path) {
  if (SharedVolume* volume = part_with(path).volume)
    volume->will_change(machine_.actor(), path, what == "creation" || what == "rename" || what == "removal");
  (void)machine_.process()->disk->will_change(what, path);  // fails only in a destructor
}

void Mirror::before_real_change(std::string_view what, const std::optional<std::string>& path) {
  if (path && part_with(*path).volume) will_change(what, *path);
}

// A crash discards the machine's own real files, so only calls that have succeeded need a crash point.
void Mirror::after_real_change(std::string_view what, const std::string& path) {
  if (!part_with(path).volume) will_change(what, path);
}

void Mirror::take_time(std::string_view what, const std::string& path, MachineDisk::Kind kind, uint64_t bytes) {
  if (RunTrace& trace = machine_.world().trace();
      trace.recording() && what == "read" && read_paths_.insert(path).second)
    trace.detail(machine_.actor(), "disk", "{}: first read", path);
  if (command_.hooks.on_file) command_.hooks.on_file(what, path);
  (void)part_with(path).disk.take_time(kind, bytes, {what, path});  // fails only in a destructor
}

// --- Names

int64_t Mirror::added(const std::string& path, const struct stat& status) {
  const DiskTree::Place place = place_of(path);
  if (!place.directory || place.inode) return 0;
  const Part& part = part_with(path);
  if (part.volume) part.volume->has_channels |= S_ISSOCK(status.st_mode) || S_ISFIFO(status.st_mode);
  // All parents are directories of the disk, so the path has no link that could lead out of it.
  if (!part.folder.disk.has_room_for_entry()) {
    ::unlinkat(part.folder.real.get(), part.folder.relative(path), S_ISDIR(status.st_mode) ? AT_REMOVEDIR : 0);
    // The disk itself must refuse, because its count of errors excuses a node that ends.
    return errno_of(open_simulated({std::make_shared<Inode>(), path}).admit_size(1)) ?: -ENOSPC;
  }
  after_real_change("creation", path);
  File& file = part.folder.files[status.st_ino];
  if (file.inode) {
    file_system(path).link(place, file.inode);
    file.path = path;
  } else {
    file = {file_system(path).make(place, S_ISDIR(status.st_mode)), path};
    file.inode->attributes.mode = status.st_mode;
    if (S_ISLNK(status.st_mode)) {
      std::string& target = file.inode->target;
      target.resize(static_cast<size_t>(status.st_size));
      CHECK(::readlinkat(part.folder.real.get(), part.folder.relative(path), target.data(), target.size()) ==
            status.st_size);
    }
  }
  machine_.world().trace().detail(machine_.actor(), "disk", "{}: created", path);
  return 0;
}

void Mirror::linked(const struct stat& original, const struct stat& link) {
  if (private_files.has(original)) private_files.linked(original, link);
  if (const auto file = find(original)) part_with(file->path).folder.files[link.st_ino] = *file;
}

void Mirror::added_unnamed(const struct stat& status) {
  MirroredFolder& folder = part_with(status)->folder;
  const std::string path = folder.path + (folder.path.empty() ? "" : "/") + "a file without a name";
  const File& file = folder.files[status.st_ino] = {file_system(path).make_unnamed(), path};
  file.inode->attributes.mode = status.st_mode;
}

// A file that loses its last name can get no other, so it needs no more simulation.
void Mirror::forget(const struct stat& status) {
  const auto file = find(status);
  if (!file || (status.st_nlink > 1 && !S_ISDIR(status.st_mode))) return;
  others_[{status.st_dev, status.st_ino}] = file->inode->attributes;
  unseen(*file).forget(*file->inode);
  part_with(file->path).folder.files.erase(status.st_ino);
}

void Mirror::removed(const std::string& path, const struct stat& status) {
  const DiskTree::Place place = place_of(path);
  if (!place.inode) return;
  after_real_change("removal", path);
  file_system(path).remove(place);
  forget(status);
  machine_.world().trace().detail(machine_.actor(), "disk", "{}: removed", path);
}

void Mirror::renamed(const std::string& from, const std::string& to, const struct stat& replaced, bool exchanges) {
  const DiskTree::Place old = place_of(from), now = place_of(to);
  if (!old.inode || !now.directory) return;
  after_real_change("rename", from);
  if (exchanges && now.inode) {
    file_system(from).exchange(old, now);
  } else {
    part_with(from).folder.unseen.find_writes(*old.inode, {});
    file_system(from).rename(old, now);
    forget(replaced);
  }
  for (auto& [real, file] : part_with(from).folder.files)
    if (!move_path(file.path, from, to) && exchanges) move_path(file.path, to, from);
  machine_.world().trace().detail(machine_.actor(), "disk", "{}: {} {}", from,
                                  exchanges ? "exchanged with" : "renamed to", to);
}

// --- Content

int64_t Mirror::read(const File& file, const HostFd& real, uint64_t offset, std::span<uint8_t> into) {
  if (unseen(file).is_mapped(*file.inode))
    return or_errno(::pread(real.get(), into.data(), into.size(), static_cast<off_t>(offset)));
  const Result<size_t> got = open_simulated(file).read_now(offset, into);
  return got ? static_cast<int64_t>(*got) : errno_of(got);
}

int64_t Mirror::write(const File& file, const HostFd& real, uint64_t offset, std::string_view bytes) {
  find_closes();
  MachineFile simulated = open_simulated(file);
  const Result<size_t> fitting = simulated.admit(offset, bytes.size());
  if (!fitting) return errno_of(fitting);
  will_change("write", file.path);
  const int64_t written = or_errno(::pwrite(real.get(), bytes.data(), *fitting, static_cast<off_t>(offset)));
  if (written <= 0) return written;
  CHECK(simulated.write_now(offset, as_bytes(bytes.substr(0, static_cast<size_t>(written)))).has_value());
  machine_.world().trace().detail(machine_.actor(), "disk", "{}: {} bytes written at {}", file.path, written, offset);
  return written;
}

int64_t Mirror::resize(const File& file, const HostFd& real, uint64_t size,
                       const std::function<int64_t()>& resize_real) {
  if (const int64_t error = errno_of(open_simulated(file).admit_size(size))) return error;
  const bool is_resized = std::cmp_equal(real.status().st_size, size);  // O_TRUNC has resized the real file already.
  if (is_resized)
    after_real_change("truncation", file.path);
  else
    will_change("truncation", file.path);
  if (const int64_t error = resize_real()) return error;
  FileAttributes& attributes = file.inode->attributes;
  if (size <= file.inode->content.size()) attributes.reserved = std::min(attributes.reserved, size);
  file_system(file.path).truncate(file.inode, size);
  if (size == 0) unseen(file).emptied(file.inode, real);
  return 0;
}

void Mirror::zeroed(const File& file, FileRange range) {
  constexpr SparseBytes::Sector kZeroSector{};
  will_change("write", file.path);
  const SparseBytes& content = file.inode->content.cached();
  FileSystem& system = file_system(file.path);
  for (const uint64_t sector : content.written_sectors()) {
    const uint64_t begin = std::max(sector * kSector, range.begin);
    const uint64_t end = std::min({(sector + 1) * kSector, range.end, content.size()});
    if (begin < end) system.write(file.inode, begin, ByteView(kZeroSector).first(end - begin));
  }
  system.start_writeback(file.inode, range);  // ext4 frees the blocks in its journal
}

// --- Private files

int64_t Mirror::admit_growth(const HostFd& file) {
  if (own_.disk.has_room_for_entry() || !private_files.has(file.status())) return 0;
  return errno_of(open_simulated({std::make_shared<Inode>(), read_link(file.link())}).admit_size(1));
}

int64_t Mirror::sync_private(const HostFd& file) {
  if (!stand_in_) stand_in_ = own_.disk.file_system().make_unnamed();
  own_.disk.file_system().write(stand_in_, 0, as_bytes(std::string_view("x")));  // only a sync that writes can fail
  return errno_of(parts_.back().disk.sync({stand_in_}, read_link(file.link())));
}

// --- Syncs

void Mirror::start_writeback(const File& file, FileRange range) {
  unseen(file).find_writes(*file.inode, range);
  file_system(file.path).start_writeback(file.inode, range);
}

int64_t Mirror::sync(const File& file, FileRange range, bool with_attributes) {
  unseen(file).find_before_sync(*file.inode, range);
  return errno_of(part_with(file.path).disk.sync({file.inode, range, with_attributes}, file.path));
}

int64_t Mirror::sync_all() {
  int64_t result = 0;
  for (const Part& part : parts_) {
    part.folder.unseen.find_all();
    std::set<uint64_t> changed;  // Holds values of Inode::number.
    for (const DiskTree::Change& change : part.folder.disk.tree().unsynced())
      changed.insert(change.entries.empty() ? change.subject->number : change.entries[0].directory->number);
    std::map<uint64_t, File> by_number;
    for (const auto& [real, file] : part.folder.files) by_number[file.inode->number] = file;
    for (const auto& [number, file] : by_number)
      if (!file.inode->content.unsynced().empty() || changed.contains(number))
        result = std::min(result, sync(file, {}, true));
  }
  return result;
}

}  // namespace mneme::sim::guest
