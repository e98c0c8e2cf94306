#include "sim/guest/mirror.h"

#include <filesystem>

namespace mneme::sim::guest {

namespace {

template <class T>
int64_t errno_of(const Result<T>& result) {
  if (result) return 0;
  return result.error().code == ErrorCode::kNoSpace    ? -ENOSPC
         : result.error().code == ErrorCode::kTooLarge ? -EFBIG
                                                       : -EIO;
}

void copy_to(const HostFd& real, const SparseBytes& content) {
  const std::vector<uint64_t> sectors = content.written_sectors();
  for (size_t first = 0, end = 0; first < sectors.size(); first = end) {
    while (end < sectors.size() && sectors[end] - sectors[first] == end - first) ++end;
    const uint64_t offset = sectors[first] * kSector;
    Bytes bytes(std::min((end - first) * kSector, content.size() - offset));
    content.read(offset, bytes);
    CHECK(::pwrite(real.get(), bytes.data(), bytes.size(), static_cast<off_t>(offset)) == std::ssize(bytes));
  }
  CHECK(::ftruncate(real.get(), static_cast<off_t>(content.size())) == 0);
}

}  // namespace

Mirror::Mirror(Env& env, Machine& machine, const HostFd& root)
    : env_(env),
      machine_(machine),
      data_(::openat(root.get(), "data", O_PATH)),
      device_(data_.status().st_dev),
      free_(env.scheduler, 1) {
  for (const auto& [path, inode] : machine.disk().tree().cached())
    if (inode->directory)
      CHECK(::mkdirat(data_.get(), path.c_str(), 0700) == 0);
    else
      copy_to(HostFd(::openat(data_.get(), path.c_str(), O_CREAT | O_WRONLY, 0700)), inode->content.cached());
  machine.process()->before_crash = [this] {
    for (auto& [number, file] : files_) collect_mapped(*file);
  };
}

Mirror::~Mirror() {
  const auto collect = std::exchange(machine_.process()->before_crash, nullptr);
  if (!machine_.unwinding()) collect();
}

bool Mirror::has(const struct stat& status) const {
  return status.st_dev == device_ && (S_ISREG(status.st_mode) || S_ISDIR(status.st_mode));
}

std::optional<std::string> Mirror::path_of(const HostFd& file) const {
  if (!has(file.status()) || file.status().st_nlink == 0) return {};
  std::error_code ignored;
  const std::string path = std::filesystem::read_symlink(file.link(), ignored);
  return path.substr(std::min(path.size(), std::string_view("/data/").size()));
}

// Null: the file has no name, so it is gone after a crash and needs no simulation. May suspend.
std::shared_ptr<Mirror::File> Mirror::find(const HostFd& file) {
  const struct stat status = file.status();
  if (const auto found = files_.find(status.st_ino); found != files_.end()) return found->second;
  const std::optional<std::string> path = S_ISREG(status.st_mode) ? path_of(file) : std::nullopt;
  if (!path) return nullptr;
  auto simulated = env_.disk.open(*path, env::OpenMode::kReadWrite);
  if (!simulated) return nullptr;
  return files_[status.st_ino] =
             std::make_shared<File>(File{std::move(*simulated), machine_.disk().tree().find(*path)});
}

void Mirror::forget(const std::string& path) {
  const std::shared_ptr<Inode> inode = machine_.disk().tree().find(path);
  std::erase_if(files_, [&](const auto& file) { return file.second->inode == inode; });
}

int64_t Mirror::created(const std::string& path, bool directory) {
  if (machine_.disk().contains(path)) return 0;
  const int64_t error =
      directory ? errno_of(env_.disk.make_dir(path)) : errno_of(env_.disk.open(path, env::OpenMode::kCreate));
  // ENOSPC proves that all parents are directories of the disk, so the path has no link that could lead out of /data.
  if (error == -ENOSPC) ::unlinkat(data_.get(), path.c_str(), directory ? AT_REMOVEDIR : 0);
  return error;
}

// The simulated disk lacks sockets, so errors are expected.
void Mirror::renamed(const std::string& from, const std::string& to) {
  if (from == to) return;
  if (const auto old = machine_.disk().tree().find(to); old && old->directory) removed(to);
  forget(to);
  (void)env_.disk.rename(from, to);
}

void Mirror::removed(const std::string& path) {
  forget(path);
  (void)env_.disk.remove(path);
}

void Mirror::mapped(const HostFd& file) {
  const Lock lock(*this);
  if (const auto known = find(file); known && !known->mapped)
    known->mapped = HostFd(::open(file.link().c_str(), O_RDONLY));
}

void Mirror::collect_mapped(File& file) {
  FileContent& content = file.inode->content;
  Bytes real, simulated;
  for (off_t at = 0; (at = ::lseek(file.mapped.get(), at, SEEK_DATA)) >= 0; at += std::ssize(real)) {
    const auto offset = static_cast<uint64_t>(at);
    if (offset >= content.size()) return;
    real.resize(std::min(FileContent::kPage, content.size() - offset));
    simulated.resize(real.size());
    if (::pread(file.mapped.get(), real.data(), real.size(), at) != std::ssize(real)) return;
    content.cached().read(offset, simulated);
    if (real != simulated) content.write(offset, real);
  }
}

int64_t Mirror::read(const HostFd& file, uint64_t offset, std::span<uint8_t> into) {
  const auto known = find(file);
  if (!known || known->mapped)
    return or_errno(::pread(file.get(), into.data(), into.size(), static_cast<off_t>(offset)));
  const Result<size_t> got = known->simulated->read(offset, into);
  return got ? static_cast<int64_t>(*got) : errno_of(got);
}

int64_t Mirror::write(const HostFd& file, uint64_t offset, std::string_view bytes) {
  if (bytes.empty()) return 0;
  // The real write must not fail after the simulated one.
  if (::fallocate(file.get(), FALLOC_FL_KEEP_SIZE, static_cast<off_t>(offset), std::ssize(bytes)) != 0 &&
      errno != EINTR)
    return -errno;
  if (const auto known = find(file))
    if (const int64_t error = errno_of(known->simulated->write(offset, as_bytes(bytes)))) {
      // A full disk takes the bytes that need no new page.
      const uint64_t size = known->inode->content.size();
      if (error != -ENOSPC || size <= offset) return error;
      bytes = bytes.substr(0, size - offset);
    }
  return or_errno(::pwrite(file.get(), bytes.data(), bytes.size(), static_cast<off_t>(offset)));
}

int64_t Mirror::truncate(const HostFd& file, uint64_t size) {
  if (const auto known = find(file); known && known->inode->content.size() != size)
    if (const int64_t error = errno_of(known->simulated->truncate(size))) return error;
  return or_errno(::ftruncate(file.get(), static_cast<off_t>(size)));
}

int64_t Mirror::sync(File& file) {
  if (file.mapped) {
    const Lock lock(*this);
    collect_mapped(file);
  }
  return errno_of(file.simulated->sync());
}

int64_t Mirror::sync(const HostFd& file) {
  if (S_ISDIR(file.status().st_mode)) {
    if (const auto path = path_of(file)) (void)env_.disk.sync_dir(*path);  // fails only if it is removed meanwhile
    return 0;
  }
  std::shared_ptr<File> known;
  {
    const Lock lock(*this);
    known = find(file);
  }
  return known ? sync(*known) : 0;
}

int64_t Mirror::sync_all(bool only_mapped) {
  int64_t result = 0;
  for (const auto& [number, file] : std::map(files_))
    if (file->mapped) result = std::min(result, sync(*file));
  if (only_mapped) return result;
  (void)env_.disk.sync_dir("");
  for (const auto& [path, inode] : machine_.disk().tree().cached()) {
    if (inode->directory) (void)env_.disk.sync_dir(path);
    const FileContent& content = inode->content;
    if (content.size_versions() == 1 && content.unsynced_writes(content.operations()).empty()) continue;  // is durable
    if (const auto file = env_.disk.open(path, env::OpenMode::kReadWrite))
      result = std::min(result, errno_of((*file)->sync()));
  }
  return result;
}

}  // namespace mneme::sim::guest
