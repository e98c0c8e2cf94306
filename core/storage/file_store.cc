#include "core/storage/file_store.h"

#include <fmt/format.h>

#include <algorithm>

#include "core/base/text.h"
#include "core/storage/sorted_file.h"
#include "core/store/probes.h"

namespace mneme::storage {

namespace {
constexpr std::string_view kNamePrefix = "group-";
}  // namespace

std::string FileInfo::path() const {
  return fmt::format("{}/{}{}-{}", kSortedDirectory, kNamePrefix, group.value, number);
}

FileInfo parse_file_name(std::string_view name) {
  if (!name.starts_with(kNamePrefix)) return {};
  FileInfo info;
  std::string_view rest = name.substr(kNamePrefix.size());
  info.group = GroupId(take_whole_number<uint64_t>(rest).value_or(0));
  if (!rest.empty()) info.number = whole_number<uint64_t>(rest.substr(1)).value_or(0);
  return info.path() == fmt::format("{}/{}", kSortedDirectory, name) ? info : FileInfo();
}

FileStore::FileStore(env::Disk& disk, fiber::Scheduler& scheduler, const Tuning& tuning, Options options)
    : disk_(disk), tuning_(tuning), options_(std::move(options)), has_unused_(scheduler), descriptor_free_(scheduler) {}

Result<void> FileStore::open() {
  auto names = disk_.list(std::string(kSortedDirectory));
  if (!names && names.error().code == ErrorCode::kNotFound) return {};
  for (const std::string& name : TRY(std::move(names))) {
    const FileInfo info = parse_file_name(name);
    if (info.number == 0) continue;
    last_number_ = std::max(last_number_, info.number);
    unclaimed_.push_back(info);
  }
  return {};
}

std::shared_ptr<SortedFile> FileStore::make(const FileInfo& info, bool remove_when_unused) {
  auto file = std::make_shared<SortedFile>(*this, info, remove_when_unused);
  files_[info.number] = file.get();
  return file;
}

void FileStore::forget(const FileInfo& info, bool remove) {
  files_.erase(info.number);
  std::erase_if(pages_, [&](const CachedPage& page) { return page.number == info.number; });
  if (const auto opened = opened_.find(info.number); opened != opened_.end()) close(opened->second);
  if (!remove) return;
  unused_.push_back(info);
  has_unused_.notify_one();
}

Result<std::shared_ptr<SortedFile>> FileStore::open_file(const FileInfo& info) {
  last_number_ = std::max(last_number_, info.number);  // the file may be missing, and a manifest still names it
  if (const auto found = files_.find(info.number); found != files_.end()) {
    if (found->second->info() != info)
      return fail(ErrorCode::kCorrupt, fmt::format("{} is not the file that its manifest means", info.path()));
    if (const Error* damage = found->second->damage()) return std::unexpected(*damage);
    return found->second->shared_from_this();
  }
  // Another manifest may name the file too, so the file stays until remove_unclaimed(), whatever becomes of this one.
  std::shared_ptr<SortedFile> file = make(info, false);
  TRY(file->complete(info));
  return file;
}

void FileStore::remove_unclaimed(const std::function<bool(GroupId)>& is_known) {
  for (const auto& [number, file] : files_) file->remove_when_unused_ = true;
  for (const FileInfo& info : std::exchange(unclaimed_, {}))
    if (!files_.contains(info.number) && is_known(info.group)) unused_.push_back(info);
  has_unused_.notify_one();
}

Result<void> FileStore::remove_next() {
  auto removed = disk_.remove(unused_.front().path());
  if (!removed && removed.error().code != ErrorCode::kNotFound) return removed;
  unused_.pop_front();
  reached(Probe::sorted_file_removed);
  return {};
}

Result<void> FileStore::run() {
  for (;;) {
    has_unused_.wait_until([this] { return !unused_.empty(); });
    // This second wait throws if the node is ending, which the first does not if it was also notified. An ending node's
    // fibers drop files that durable manifests still name, and these must not be removed.
    has_unused_.wait_until([] { return true; });
    TRY(remove_next());
  }
}

Result<std::shared_ptr<SortedFile>> FileStore::new_file(GroupId group) {
  if (!has_directory_) {
    TRY(disk_.make_dir(std::string(kSortedDirectory)));
    // Also if the directory existed: an earlier process may have been killed before it synced the parent.
    TRY(disk_.sync_dir(""));
    has_directory_ = true;
  }
  const uint64_t number = ++last_number_;
  return make({.group = group, .number = number, .identity = mix(options_.identity_seed + mix(number))}, true);
}

// --- Descriptors

void FileStore::close(Descriptors::iterator descriptor) {
  opened_.erase(descriptor->number);
  descriptors_.erase(descriptor);
  descriptor_free_.notify_all();
}

// Returns the file's open descriptor, or an empty one that the caller must open. Suspends while all are being read.
FileStore::Descriptors::iterator FileStore::take_descriptor(uint64_t number) {
  for (;; descriptor_free_.wait()) {
    if (const auto opened = opened_.find(number); opened != opened_.end()) {
      if (!opened->second->file) continue;
      descriptors_.splice(descriptors_.end(), descriptors_, opened->second);
      return opened->second;
    }
    if (descriptors_.size() >= options_.open_files) {
      const auto idle = std::ranges::find(descriptors_, size_t{0}, &Descriptor::readers);
      if (idle == descriptors_.end()) continue;
      close(idle);
    }
    return opened_[number] = descriptors_.insert(descriptors_.end(), {.number = number});
  }
}

Result<void> FileStore::read(const FileInfo& info, uint64_t offset, std::span<uint8_t> into) {
  struct Reading {
    FileStore& store;
    Descriptors::iterator descriptor;
    ~Reading() {
      if (!descriptor->file)
        store.close(descriptor);
      else if (--descriptor->readers == 0)
        store.descriptor_free_.notify_all();
    }
  } reading{*this, take_descriptor(info.number)};
  Descriptor& descriptor = *reading.descriptor;
  ++descriptor.readers;
  if (!descriptor.file) {
    auto file = TRY(disk_.open(info.path(), env::OpenMode::kRead));
    if (const uint64_t size = TRY(file->size()); size != info.bytes)
      return fail(ErrorCode::kCorrupt, fmt::format("it has {} bytes instead of {}", size, info.bytes));
    descriptor.file = std::move(file);
    descriptor_free_.notify_all();
  }
  ++counts_.reads;
  return env::read_exactly(*descriptor.file, offset, into);
}

// --- Pages

void FileStore::evict_pages(size_t bytes) {
  while (page_bytes_ > bytes && !pages_.empty()) {
    const CachedPage cached = pages_.front();
    pages_.pop_front();
    if (!files_.at(cached.number)->evict_page(cached.page)) pages_.push_back(cached);
  }
}

}  // namespace mneme::storage
