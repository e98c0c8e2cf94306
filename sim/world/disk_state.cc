#include "sim/world/disk_state.h"

#include <fmt/format.h>

#include <algorithm>
#include <set>
#include <utility>

#include "sim/world/file_system/file_system.h"
#include "sim/world/world.h"

namespace mneme::sim {

namespace {

constexpr uint64_t kPage = FileContent::kPage;
constexpr uint64_t kHeaderBytes = 64;  // the part of a sector in which many formats have their header

uint64_t whole_pages(uint64_t bytes) { return (bytes + kPage - 1) / kPage * kPage; }

}  // namespace

DiskState::DiskState(World& world, uint32_t actor, DiskOptions options)
    : world_(world),
      actor_(actor),
      options_(options),
      file_system_(std::make_unique<FileSystem>(world, actor, options.file_system, tree_)) {}

DiskState::~DiskState() = default;

void DiskState::power_loss() {
  const uint64_t cause = power_losses_.next(world_.now());
  const bool loses_all = !promises_.empty() && world_.chance(500'000, Choice::kBrokenPromise, actor_, cause);
  file_system_->power_loss(cause, std::exchange(promises_, {}), loses_all);
}

void DiskState::wipe() {
  promises_.clear();
  file_system_->become(DiskTree());
}

static std::string describe(const DiskTree& tree) {
  uint64_t files = 0;
  uint64_t bytes = 0;
  for (auto& [path, inode] : tree.durable()) {
    files += !inode->directory;
    bytes += inode->content.durable().size();
  }
  return files == 0 ? "" : fmt::format("{} files, {} bytes", files, bytes);
}

std::string DiskState::take_copy() {
  file_system_->catch_up();
  copy_ = tree_.copy_of_durable();
  return describe(*copy_);
}

std::string DiskState::restore_copy() {
  if (!copy_) return "";
  promises_.clear();
  file_system_->become(*copy_);
  return describe(tree_);
}

// --- Damage

std::pair<std::string, std::shared_ptr<Inode>> DiskState::pick_file(uint64_t cause, std::string_view under) const {
  file_system_->catch_up();
  std::vector<std::pair<std::string, std::shared_ptr<Inode>>> files;
  for (auto& [path, inode] : tree_.durable())
    if (path.starts_with(under) && !inode->directory && !inode->content.durable().empty() && tree_.find(path) == inode)
      files.emplace_back(path, inode);
  if (files.empty()) return {};
  // Each file draws a rank, so the choice rarely changes if there is one file more or less. The same holds for sectors.
  // A file of more than a sector is three times as likely.
  const uint64_t drawn = world_.choose(Choice::kDamagePlace, actor_, cause, 0);
  return std::ranges::max(files, {}, [&](const auto& file) {
    const uint64_t rank = xxh3(file.first, drawn);
    return file.second->content.durable().size() <= kSector ? rank : std::max({rank, mix(rank), mix(rank + 1)});
  });
}

// Prefers sectors with content: damage to preallocated zeros rarely matters.
uint64_t DiskState::pick_sector(const Inode& inode, uint64_t cause) const {
  const std::vector<uint64_t> written = inode.content.durable().written_sectors();
  const uint64_t drawn = world_.choose(Choice::kDamagePlace, actor_, cause, 1);
  return written.empty() ? Fate::scale(drawn, sectors_of(inode.content.durable().size()))
                         : std::ranges::max(written, {}, [&](uint64_t sector) { return mix(drawn + sector); });
}

std::string DiskState::rot(uint64_t cause, std::string_view under) {
  const auto [path, inode] = pick_file(cause, under);
  damaged_path_ = path;
  if (!inode) return "";
  const uint64_t sector = pick_sector(*inode, cause);
  const uint64_t size = std::min<uint64_t>(kSector, inode->content.durable().size() - sector * kSector);
  const uint64_t flips = 1 + Fate::scale(world_.choose(Choice::kDamageBits, actor_, cause, 0), 8);
  for (uint64_t i = 1; i <= flips; ++i) {
    const uint64_t bit = Fate::scale(world_.choose(Choice::kDamageBits, actor_, cause, i), size * 8);
    inode->content.flip(sector * kSector + bit / 8, static_cast<uint8_t>(1u << (bit % 8)));
  }
  return fmt::format("bit rot in file {} sector {}: {} bits flipped", inode->number, sector, flips);
}

std::string DiskState::rot_last_written(uint64_t cause) {
  damaged_path_.clear();
  const std::shared_ptr<Inode> inode = last_written_.lock();
  if (!inode) return "";
  for (const auto& files : {tree_.durable(), tree_.cached()})
    for (const auto& [path, known] : files)
      if (known == inode) damaged_path_ = path;
  auto pick = [&](uint64_t nth, uint64_t n) {
    return Fate::scale(world_.choose(Choice::kDamageBits, actor_, cause, nth), n);
  };
  const uint64_t sector = last_run_.first + (pick(0, 2) == 0 ? 0 : pick(1, last_run_.count));
  if (sector * kSector >= inode->content.durable().size()) return "";  // truncated since then
  const uint64_t size = std::min<uint64_t>(kSector, inode->content.durable().size() - sector * kSector);
  const uint64_t bit = pick(2, (pick(3, 4) != 0 ? std::min<uint64_t>(size, kHeaderBytes) : size) * 8);
  const bool one_bit = pick(4, 2) == 0;
  const auto mask = static_cast<uint8_t>(one_bit ? 1u << (bit % 8) : 1 + pick(5, 255));
  inode->content.flip(sector * kSector + bit / 8, mask);
  return fmt::format("bit rot in file {} sector {}: byte {} xor {:#04x}", inode->number, sector, bit / 8, mask);
}

std::string DiskState::make_unreadable(uint64_t cause, std::string_view under) {
  const auto [path, inode] = pick_file(cause, under);
  damaged_path_ = path;
  if (!inode) return "";
  const uint64_t sector = pick_sector(*inode, cause);
  inode->content.make_unreadable(sector);
  return fmt::format("unreadable: file {} sector {}", inode->number, sector);
}

std::string DiskState::damage_block(uint64_t cause, uint64_t block_bytes, BlockDamage how) {
  const auto [path, inode] = pick_file(cause);
  damaged_path_ = path;
  if (!inode) return "";
  FileContent& content = inode->content;
  const std::vector<uint64_t> written = content.durable().written_sectors();
  const uint64_t place = Fate::scale(world_.choose(Choice::kDamagePlace, actor_, cause, 2), 3);
  const uint64_t inside = how == BlockDamage::kZeros || place == 0 ? 0
                          : place == 1 && !written.empty()         ? written.back()
                                                                   : pick_sector(*inode, cause);
  const uint64_t begin = inside * kSector / block_bytes * block_bytes;
  const uint64_t end = std::min(begin + block_bytes, content.durable().size());
  const uint64_t drawn = world_.choose(Choice::kDamageBits, actor_, cause, 0);
  for (uint64_t at = begin; at < end; at += kSector) {
    if (how == BlockDamage::kUnreadable) content.make_unreadable(at / kSector);
    if (how == BlockDamage::kZeros) content.overwrite(at / kSector, {});
    for (uint64_t byte = at; how == BlockDamage::kGarbage && byte < std::min(at + kSector, end); ++byte)
      content.flip(byte, static_cast<uint8_t>(mix(drawn + byte) | 1));
  }
  static constexpr std::string_view kResults[] = {"are garbage", "are zeros", "cannot be read"};
  return fmt::format("bytes {} to {} of {} {}", begin, end - 1, path, kResults[static_cast<size_t>(how)]);
}

std::string DiskState::lose_file(uint64_t cause) {
  damaged_path_ = pick_file(cause).first;
  if (damaged_path_.empty()) return "";
  const DiskTree::Place place = tree_.place(damaged_path_);
  tree_.remove(place);
  tree_.sync(*place.directory);
  return damaged_path_ + " is missing";
}

std::string DiskState::evict() {
  size_t files = 0;
  for (auto& [path, inode] : tree_.cached()) {
    if (inode->directory || inode->content.size() == 0) continue;
    inode->content.evict();
    ++files;
  }
  return files == 0 ? "" : fmt::format("evicted {} files from the page cache", files);
}

// --- Syncs

bool DiskState::complete(const DiskSync& sync) {
  const std::shared_ptr<Inode>& inode = sync.inode;
  if (!inode->directory && std::exchange(failures.next_sync, false)) {
    file_system_->fail_sync(sync, operations_.next(world_.now()));
    return false;
  }
  if (failures.lying) {
    promises_.push_back(sync);
    return true;
  }
  keep_promises();
  std::vector<FileContent::Run> runs = inode->content.unsynced_writes(sync.operations);
  std::erase_if(runs, [&](const FileContent::Run& run) {
    return run.first * kSector >= sync.range.end || (run.first + run.count) * kSector <= sync.range.begin;
  });
  if (!runs.empty()) {
    last_written_ = inode;
    last_run_ = runs.back();
  }
  if (!strays_.empty() && !runs.empty()) {
    const Stray stray = strays_.front();
    strays_.erase(strays_.begin());
    sync_with_stray(sync, pick_run(runs, stray.cause), stray);
  } else {
    file_system_->end_sync(sync);
  }
  return true;
}

void DiskState::keep_promises() {
  for (const DiskSync& sync : promises_) file_system_->end_sync(sync);
  promises_.clear();
}

// Chooses one write: in half of the cases all of its sectors, otherwise a part of them.
FileContent::Run DiskState::pick_run(const std::vector<FileContent::Run>& runs, uint64_t cause) const {
  auto pick = [&](uint64_t nth, uint64_t n) {
    return Fate::scale(world_.choose(Choice::kStrayWrite, actor_, cause, nth), n);
  };
  FileContent::Run run = runs[pick(0, runs.size())];
  if (pick(1, 2) == 0) return run;
  const uint64_t skipped = pick(2, run.count);
  return {run.first + skipped, 1 + pick(3, run.count - skipped)};
}

void DiskState::sync_with_stray(const DiskSync& sync, const FileContent::Run& run, const Stray& stray) {
  Inode& inode = *sync.inode;
  auto sectors = [&] {
    std::vector<FileContent::DurableSector> contents;
    for (uint64_t i = 0; i < run.count; ++i) contents.push_back(inode.content.durable_sector(run.first + i));
    return contents;
  };
  const std::vector<FileContent::DurableSector> before = sectors();
  file_system_->end_sync(sync);
  const std::vector<FileContent::DurableSector> after = sectors();
  for (uint64_t i = 0; i < run.count; ++i) inode.content.overwrite(run.first + i, before[i]);
  std::string sentence =
      fmt::format("file {} sectors {} to {}: the write is ", inode.number, run.first, run.first + run.count - 1);
  sentence += stray.misdirected ? misdirect(after, inode, run.first, stray.cause) : "lost";
  world_.trace().record(actor_, "fault", sentence);
}

// Writes the sectors to a randomly chosen place. Returns a description of it.
std::string DiskState::misdirect(const std::vector<FileContent::DurableSector>& sectors, const Inode& from,
                                 uint64_t first, uint64_t cause) {
  const std::shared_ptr<Inode> inode = pick_file(cause).second;
  if (!inode) return "lost";
  uint64_t to = pick_sector(*inode, cause);
  if (inode.get() == &from && to == first) to = first + sectors.size();
  for (size_t i = 0; i < sectors.size(); ++i) inode->content.overwrite(to + i, sectors[i]);
  return fmt::format("misdirected to file {} sector {}", inode->number, to);
}

void DiskState::cancel_failures() {
  failures = {};
  strays_.clear();
}

// --- Space

uint64_t DiskState::size(const std::string& path) const {
  const std::shared_ptr<Inode> found = tree_.find(path);
  return found ? found->content.size() : 0;
}

DiskState::Contents DiskState::contents(const std::string& directory) const {
  Contents contents;
  const std::shared_ptr<Inode> found = tree_.find(directory);
  if (!found) return contents;
  for (auto& [name, inode] : found->entries) {
    contents.files += !inode->directory;
    contents.bytes += inode->content.size();
  }
  return contents;
}

std::vector<DiskState::File> DiskState::files() const {
  const auto durable = tree_.durable();
  std::vector<File> files;
  for (const auto& entry : tree_.cached()) {
    const auto& [path, inode] = entry;
    if (inode->directory) continue;
    std::set<uint64_t> sectors;
    for (const FileContent::Run& run : inode->content.unsynced_writes(inode->content.operations()))
      for (uint64_t i = 0; i < run.count; ++i) sectors.insert(run.first + i);
    files.push_back(
        {path, inode->content.size(), sectors.size() * kSector, std::ranges::find(durable, entry) == durable.end()});
  }
  return files;
}

uint64_t DiskState::bytes_used() const {
  uint64_t total = 0;
  std::set<uint64_t> counted;  // a file can have several names
  for (auto& [path, inode] : tree_.cached())
    if (counted.insert(inode->number).second) total += whole_pages(inode->content.size());
  return total;
}

uint64_t DiskState::room(const Inode& inode) const {
  const uint64_t allocated = whole_pages(inode.content.size());
  if (failures.full) return allocated;
  if (failures.space == UINT64_MAX) return UINT64_MAX;
  const uint64_t used = bytes_used();
  return allocated + (used < failures.space ? (failures.space - used) / kPage * kPage : 0);
}

}  // namespace mneme::sim
