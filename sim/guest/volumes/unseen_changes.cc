#include "sim/guest/volumes/unseen_changes.h"

#include <cstring>

#include "sim/world/file_system/file_system.h"

namespace mneme::sim::guest {

namespace {

constexpr uint64_t kSmallFileBytes = 256 * limits::kKiB;
constexpr uint64_t kComparedBytes = 64 * limits::kKiB;  // at a time

// Opens the file anew, because a copy of the guest's descriptor would keep its locks and its write access. The file's
// mode may forbid reading, so it is changed temporarily.
HostFd open_for_reading(const HostFd& file) {
  const std::string link = file.link();
  const mode_t mode = file.status().st_mode;
  if (!(mode & S_IRUSR)) ::chmod(link.c_str(), mode | S_IRUSR);
  HostFd opened(::open(link.c_str(), O_RDONLY));
  if (!(mode & S_IRUSR)) ::chmod(link.c_str(), mode);
  return opened;
}

// `offset` is the beginning of a sector.
bool has_bytes(const SparseBytes& content, uint64_t offset, ByteView bytes) {
  for (size_t at = 0; at < bytes.size(); at += kSector) {
    const ByteView part = bytes.subspan(at, std::min(kSector, bytes.size() - at));
    const SparseBytes::Content sector = content.sector((offset + at) / kSector);
    if (sector ? std::memcmp(sector->data(), part.data(), part.size()) != 0 : !is_zero(part)) return false;
  }
  return true;
}

}  // namespace

UnseenChanges::UnseenChanges(env::Clock* clock, FileSystem& file_system)
    : Timer([](Timer& fired) {
        auto& self = static_cast<UnseenChanges&>(fired);
        self.find_all();
        self.keep_timer();
      }),
      clock_(clock),
      file_system_(file_system) {}

void UnseenChanges::keep_timer() {
  if (clock_ && !armed() && !(mapped_.empty() && emptied_.empty()))
    clock_->timers().arm(*this, clock_->now() + kLookEvery);
}

UnseenChanges::Watched& UnseenChanges::watch(WatchedFiles& files, const std::shared_ptr<Inode>& inode,
                                             const HostFd& real) {
  Watched& file = files[inode->number];
  if (!file.inode) file = {inode, open_for_reading(real)};
  keep_timer();
  return file;
}

void UnseenChanges::mapped(const std::shared_ptr<Inode>& inode, const HostFd& real, bool writable) {
  watch(mapped_, inode, real).writable |= writable;
}

void UnseenChanges::emptied(const std::shared_ptr<Inode>& inode, const HostFd& real) { watch(emptied_, inode, real); }

void UnseenChanges::forget(const Inode& inode) {
  mapped_.erase(inode.number);
  emptied_.erase(inode.number);
}

void UnseenChanges::find_closes() {
  std::erase_if(emptied_, [&](const auto& entry) {
    const Watched& file = entry.second;
    if (::fcntl(file.real.get(), F_SETLEASE, F_RDLCK) != 0) return false;
    find_writes(*file.inode, {});
    file_system_.closed_after_truncation(file.inode);
    return true;  // closing our descriptor ends the lease
  });
}

void UnseenChanges::find_writes(const Inode& inode, FileRange range) {
  constexpr uint64_t kPage = FileContent::kPage;
  const auto found = mapped_.find(inode.number);
  if (found == mapped_.end()) return;
  const Watched& file = found->second;
  const PageRange pages(FileRange{range.begin, std::min(range.end, inode.content.size())});
  const uint64_t end = std::min(pages.end * kPage, inode.content.size());
  Bytes real;
  for (auto at = static_cast<off_t>(pages.first * kPage);; at += std::ssize(real)) {
    at = ::lseek(file.real.get(), at, SEEK_DATA);
    const auto offset = static_cast<uint64_t>(at);
    if (at < 0 || offset >= end) return;
    real.resize(std::min(kComparedBytes, end - offset));
    if (::pread(file.real.get(), real.data(), real.size(), at) != std::ssize(real)) return;
    for (size_t i = 0; i < real.size(); i += kPage) {
      const ByteView page = ByteView(real).subspan(i, std::min(kPage, real.size() - i));
      if (!has_bytes(inode.content.cached(), offset + i, page)) file_system_.write(file.inode, offset + i, page);
    }
  }
}

void UnseenChanges::find_before_sync(const Inode& inode, FileRange range) {
  find_closes();
  for (const auto& [number, file] : mapped_) {
    if (file.writable && file.inode->content.size() <= kSmallFileBytes)
      find_writes(*file.inode, {});
    else if (number == inode.number)
      find_writes(inode, range);
  }
}

void UnseenChanges::find_all() {
  find_closes();
  for (const auto& [number, file] : mapped_) find_writes(*file.inode, {});
}

void UnseenChanges::crash() {
  find_all();
  mapped_.clear();
  emptied_.clear();
}

}  // namespace mneme::sim::guest
