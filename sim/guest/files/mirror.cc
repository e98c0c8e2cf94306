#include "sim/guest/files/mirror.h"

#include "sim/guest/files/restore.h"
#include "sim/guest/machine/root.h"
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

MachineFile open_simulated(Machine& machine, const Mirror::File& file) {
  return {machine, *machine.process()->disk, file.inode, file.path, true};
}

// Replaces `from` by `to` if the path is `from` or lies below it.
bool move_path(std::string& path, const std::string& from, const std::string& to) {
  if (!path.starts_with(from) || (path.size() > from.size() && path[from.size()] != '/')) return false;
  path.replace(0, from.size(), to);
  return true;
}

SparseBytes content_of(const HostFd& file) {
  SparseBytes content;
  const HostFd readable(::open(file.link().c_str(), O_RDONLY));
  Bytes piece(limits::kMiB);
  for (ssize_t got = 0; (got = ::read(readable.get(), piece.data(), piece.size())) > 0;) {
    const uint64_t offset = content.size();
    content.resize(offset + static_cast<uint64_t>(got));
    content.write(offset, ByteView(piece).first(static_cast<size_t>(got)));
  }
  return content;
}

}  // namespace

Mirror::Mirror(Env& env, Machine& machine, const Command& command, const Sandbox& sandbox)
    : machine_(machine),
      command_(command),
      data_(::openat(sandbox.root().get(), writable_folders(command).front().c_str(), O_PATH)),
      device_(data_.status().st_dev),
      files_(restore(machine.disk().tree(), data_)),
      unseen_(env.clock, machine.disk().file_system()) {
  for (const std::string& folder : writable_folders(command)) writable_devices_.insert(sandbox.device_of(folder));
  machine.process()->before_crash = [this] { unseen_.crash(); };
}

Mirror::~Mirror() {
  machine_.process()->before_crash = nullptr;
  unseen_.find_all();  // the processes are gone, so their files are closed
}

// A close must reach the journal before the next change does.
FileSystem& Mirror::file_system() {
  unseen_.find_closes();
  return machine_.disk().file_system();
}

std::optional<Mirror::File> Mirror::find(const struct stat& status) const {
  const auto found = has(status) ? files_.find(status.st_ino) : files_.end();
  if (found == files_.end()) return {};
  return found->second;
}

void Mirror::adopt(const HostFd& file) {
  const struct stat status = file.status();
  if (!has(status) || status.st_nlink == 0 || find(status)) return;
  std::string path = read_link(file.link());
  path = command_.container ? path.substr(1) : path.starts_with("/data/") ? path.substr(6) : ".." + path;
  for (size_t end = 0; end != std::string::npos;) {
    end = path.find('/', end + 1);
    adopt_name(path.substr(0, end));
  }
}

// All parents are directories of the disk, so the path has no link that could lead out of it.
void Mirror::adopt_name(const std::string& path) {
  const DiskTree::Place place = machine_.disk().tree().place(path);
  if (!place.directory || place.inode) return;
  if (path == "..") return (void)file_system().adopt(place, true, {});
  HostFd real(::openat(data_.get(), path.c_str(), O_PATH | O_NOFOLLOW));
  if (!real) return;
  const timespec times[] = {real.status().st_atim, real.status().st_mtim};
  ::utimensat(data_.get(), path.c_str(), times, AT_SYMLINK_NOFOLLOW);  // the overlay now copies the file
  const struct stat status = real.status();
  const bool is_regular = S_ISREG(status.st_mode);
  const auto inode = file_system().adopt(place, S_ISDIR(status.st_mode), is_regular ? content_of(real) : SparseBytes());
  inode->attributes.mode = status.st_mode;
  if (is_regular) inode->attributes.modified = status.st_mtim.tv_sec % INT32_MAX * 1'000'000'000;
  if (S_ISLNK(status.st_mode)) inode->target = read_link(data_.link() + "/" + path);
  files_[status.st_ino] = {inode, path};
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
  const std::pair key(status.st_dev, status.st_ino);
  if (has(status) && status.st_nlink > 0 && !others_.contains(key)) return nullptr;
  return writable_devices_.contains(status.st_dev) ? &others_[key] : nullptr;
}

void Mirror::set_attributes(const struct stat& status, const FileAttributes& attributes) {
  if (const auto file = find(status)) {
    will_change("change", file->path);
    file_system().set_attributes(file->inode, file->path, attributes);
  } else {
    others_[{status.st_dev, status.st_ino}] = attributes;
  }
}

// The real half may have changed already, because a crash discards it.
void Mirror::will_change(std::string_view what, const std::string& path) {
  (void)machine_.process()->disk->will_change(what, path);  // fails only in a destructor
}

void Mirror::take_time(std::string_view what, const std::string& path, MachineDisk::Kind kind, uint64_t bytes) {
  if (command_.hooks.on_file) command_.hooks.on_file(what, path);
  (void)machine_.process()->disk->take_time(kind, bytes, {what, path});  // fails only in a destructor
}

// --- Names

int64_t Mirror::added(const std::string& path, const struct stat& status) {
  const DiskTree::Place place = machine_.disk().tree().place(path);
  if (!place.directory || place.inode) return 0;
  // All parents are directories of the disk, so the path has no link that could lead out of it.
  if (!machine_.disk().has_room_for_entry()) {
    ::unlinkat(data_.get(), path.c_str(), S_ISDIR(status.st_mode) ? AT_REMOVEDIR : 0);
    return -ENOSPC;
  }
  will_change("creation", path);
  File& file = files_[status.st_ino];
  if (file.inode) {
    file_system().link(place, file.inode);
    file.path = path;
  } else {
    file = {file_system().make(place, S_ISDIR(status.st_mode)), path};
    file.inode->attributes.mode = status.st_mode;
    if (S_ISLNK(status.st_mode)) {
      std::string& target = file.inode->target;
      target.resize(static_cast<size_t>(status.st_size));
      CHECK(::readlinkat(data_.get(), path.c_str(), target.data(), target.size()) == status.st_size);
    }
  }
  machine_.world().trace().detail(machine_.actor(), "disk", "{}: created", path);
  return 0;
}

void Mirror::linked(const struct stat& original, const struct stat& link) {
  if (const auto file = find(original)) files_[link.st_ino] = *file;
}

void Mirror::added_unnamed(const struct stat& status) {
  const File& file = files_[status.st_ino] = {file_system().make_unnamed(), "a file without a name"};
  file.inode->attributes.mode = status.st_mode;
}

// A file that loses its last name can get no other, so it needs no more simulation.
void Mirror::forget(const struct stat& status) {
  const auto file = find(status);
  if (!file || (status.st_nlink > 1 && !S_ISDIR(status.st_mode))) return;
  others_[{status.st_dev, status.st_ino}] = file->inode->attributes;
  unseen_.forget(*file->inode);
  files_.erase(status.st_ino);
}

void Mirror::removed(const std::string& path, const struct stat& status) {
  const DiskTree::Place place = machine_.disk().tree().place(path);
  if (!place.inode) return;
  will_change("removal", path);
  file_system().remove(place);
  forget(status);
  machine_.world().trace().detail(machine_.actor(), "disk", "{}: removed", path);
}

void Mirror::renamed(const std::string& from, const std::string& to, const struct stat& replaced, bool exchanges) {
  const DiskTree::Place old = machine_.disk().tree().place(from), now = machine_.disk().tree().place(to);
  if (!old.inode || !now.directory) return;
  will_change("rename", from);
  if (exchanges && now.inode) {
    file_system().exchange(old, now);
  } else {
    unseen_.find_writes(*old.inode, {});
    file_system().rename(old, now);
    forget(replaced);
  }
  for (auto& [real, file] : files_)
    if (!move_path(file.path, from, to) && exchanges) move_path(file.path, to, from);
  machine_.world().trace().detail(machine_.actor(), "disk", "{}: {} {}", from,
                                  exchanges ? "exchanged with" : "renamed to", to);
}

// --- Content

int64_t Mirror::read(const File& file, const HostFd& real, uint64_t offset, std::span<uint8_t> into) {
  if (unseen_.is_mapped(*file.inode))
    return or_errno(::pread(real.get(), into.data(), into.size(), static_cast<off_t>(offset)));
  const Result<size_t> got = open_simulated(machine_, file).read_now(offset, into);
  return got ? static_cast<int64_t>(*got) : errno_of(got);
}

int64_t Mirror::write(const File& file, const HostFd& real, uint64_t offset, std::string_view bytes) {
  unseen_.find_closes();
  MachineFile simulated = open_simulated(machine_, file);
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
  if (const int64_t error = errno_of(open_simulated(machine_, file).admit_size(size))) return error;
  will_change("truncation", file.path);
  if (const int64_t error = resize_real()) return error;
  FileAttributes& attributes = file.inode->attributes;
  if (size <= file.inode->content.size()) attributes.reserved = std::min(attributes.reserved, size);
  file_system().truncate(file.inode, size);
  if (size == 0) unseen_.emptied(file.inode, real);
  return 0;
}

void Mirror::zeroed(const File& file, FileRange range) {
  constexpr SparseBytes::Sector kZeroSector{};
  will_change("write", file.path);
  const SparseBytes& content = file.inode->content.cached();
  FileSystem& system = file_system();
  for (const uint64_t sector : content.written_sectors()) {
    const uint64_t begin = std::max(sector * kSector, range.begin);
    const uint64_t end = std::min({(sector + 1) * kSector, range.end, content.size()});
    if (begin < end) system.write(file.inode, begin, ByteView(kZeroSector).first(end - begin));
  }
  system.start_writeback(file.inode, range);  // ext4 frees the blocks in its journal
}

// --- Syncs

void Mirror::start_writeback(const File& file, FileRange range) {
  unseen_.find_writes(*file.inode, range);
  file_system().start_writeback(file.inode, range);
}

int64_t Mirror::sync(const File& file, FileRange range, bool with_attributes) {
  unseen_.find_before_sync(*file.inode, range);
  return errno_of(machine_.process()->disk->sync({file.inode, range, with_attributes}, file.path));
}

int64_t Mirror::sync_all() {
  unseen_.find_all();
  std::set<uint64_t> changed;  // by Inode::number
  for (const DiskTree::Change& change : machine_.disk().tree().unsynced())
    changed.insert(change.entries.empty() ? change.subject->number : change.entries[0].directory->number);
  int64_t result = 0;
  std::map<uint64_t, File> by_number;
  for (const auto& [real, file] : files_) by_number[file.inode->number] = file;
  for (const auto& [number, file] : by_number)
    if (!file.inode->content.unsynced().empty() || changed.contains(number))
      result = std::min(result, sync(file, {}, true));
  return result;
}

}  // namespace mneme::sim::guest
