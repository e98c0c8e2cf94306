#include "sim/world/file_system/losses.h"

#include <fmt/format.h>

#include <algorithm>
#include <set>

namespace mneme::sim {

namespace {

using ChangeKind = DiskTree::Change::Kind;

std::string counted(uint64_t count, std::string_view noun) {
  return fmt::format("{} {}{}", count, noun, count == 1 ? "" : "s");
}

std::string parent_of(const std::string& path) { return path.contains('/') ? path.substr(0, path.rfind('/')) : ""; }

SparseBytes least_content(FileContent content, const Persisted& persisted) {
  content.settle_writes(persisted.size_version(content), [&](uint64_t sector, std::span<const uint64_t> writes) {
    return persisted.sector_version(sector, writes);
  });
  return content.durable();
}

std::vector<uint64_t> unsynced_sectors(const FileContent& content) {
  std::set<uint64_t> sectors;
  for (const FileContent::Operation& operation : content.unsynced())
    for (uint64_t sector = operation.first_sector(); sector < operation.end_sector(); ++sector) sectors.insert(sector);
  return {sectors.begin(), sectors.end()};
}

SparseBytes::Sector bytes_of(const SparseBytes& content, uint64_t sector) {
  const SparseBytes::Content bytes = content.sector(sector);
  return bytes ? *bytes : SparseBytes::Sector{};
}

}  // namespace

LossReport::LossReport(const DiskTree& tree, Journal& journal, std::span<const DiskSync> lies)
    : tree_(tree), lies_(lies), ext4_changes_(journal.committed_changes()) {
  for (const auto& [path, inode] : tree.cached()) {
    if (!inode->directory) file_paths_.push_back(path);
    const FileContent& content = inode->content;
    before_.emplace(inode->number, content.unsynced().empty()
                                       ? Before{path}
                                       : Before{path, unsynced_sectors(content), content.cached(),
                                                least_content(content, journal.persisted(inode))});
  }
}

std::vector<DiskLoss> LossReport::losses(std::span<const DiskTree::Change> lost) const {
  const auto after = tree_.durable();
  std::set<uint64_t> survivors{0};  // Inode 0 is the root.
  for (const auto& [path, inode] : after) survivors.insert(inode->number);

  std::vector<DiskLoss> all, minor;
  for (const DiskTree::Change& change : lost) {
    const Inode& to_sync = change.entries.empty() ? *change.subject : *change.entries.back().directory;
    const bool is_missed = before_.contains(change.subject->number) || survivors.contains(change.subject->number);
    if (!is_missed || !survivors.contains(to_sync.number)) continue;
    const std::string& path = change.new_path.empty() ? change.path : change.new_path;
    const bool takes_no_data = change.kind == ChangeKind::kRemoval || change.kind == ChangeKind::kAttributes;
    std::vector<DiskLoss>& list = takes_no_data ? minor : all;
    const std::string synced = change.entries.empty() ? path : parent_of(path);
    list.push_back({path, describe(change), sync_of(to_sync, synced), change.number < ext4_changes_, synced});
  }
  for (const auto& [path, inode] : after) {
    const auto before = before_.find(inode->number);
    if (before == before_.end() || survivors.erase(inode->number) == 0) continue;  // once for all hard links
    if (auto loss = lost_content(*inode, before->second)) all.push_back(std::move(*loss));
  }
  all.insert(all.end(), minor.begin(), minor.end());
  return all;
}

std::string LossReport::describe(const DiskTree::Change& change) const {
  switch (change.kind) {
    case ChangeKind::kLink: return "the hard link " + change.path;
    case ChangeKind::kRemoval: return "the removal of " + change.path;
    case ChangeKind::kRename: return fmt::format("the rename of {} to {}", change.path, change.new_path);
    case ChangeKind::kExchange: return fmt::format("the exchange of {} and {}", change.path, change.new_path);
    case ChangeKind::kAttributes: return "the new mode or times of " + (change.path.empty() ? "." : change.path);
    case ChangeKind::kCreation: break;
  }
  const Inode& made = *change.subject;
  if (!made.target.empty()) return "the symbolic link " + change.path;
  if (!made.directory) return fmt::format("the file {}, with {}", change.path, counted(made.content.size(), "byte"));
  const auto before = before_.find(made.number);
  const std::string folder = (before == before_.end() ? change.path : before->second.path) + '/';
  const auto files =
      std::ranges::count_if(file_paths_, [&](const std::string& path) { return path.starts_with(folder); });
  return fmt::format("the folder {}, with {}", change.path, counted(static_cast<uint64_t>(files), "file"));
}

std::optional<DiskLoss> LossReport::lost_content(const Inode& inode, const Before& before) const {
  if (!before.cached) return {};
  const SparseBytes &was = *before.cached, &is = inode.content.durable();
  DiskLoss loss{.path = before.path,
                .saved_by = sync_of(inode, before.path),
                .ext4_keeps = is.size() == was.size() || before.on_ext4.size() == was.size(),
                .to_sync = before.path};
  FileRange differs{UINT64_MAX, 0};  // within both sizes
  bool only_zeros = true;
  for (const uint64_t sector : before.written) {
    const auto wanted = bytes_of(was, sector), found = bytes_of(is, sector), on_ext4 = bytes_of(before.on_ext4, sector);
    for (uint64_t i = 0, at = sector * kSector; i < kSector && at < was.size(); ++i, ++at) {
      if (found[i] == wanted[i]) continue;
      loss.ext4_keeps = loss.ext4_keeps && on_ext4[i] == wanted[i];
      only_zeros = only_zeros && found[i] == 0;
      if (at < is.size()) differs = {std::min(differs.begin, at), at + 1};
    }
  }
  if (is.size() < was.size())
    loss.what = fmt::format("{} {} of {}", is.empty() ? "all" : fmt::format("the last {} of", was.size() - is.size()),
                            counted(was.size(), "byte"), before.path);
  if (is.size() > was.size())
    loss.what = fmt::format("the truncation of {} from {} to {}", before.path, is.size(), counted(was.size(), "byte"));
  if (differs.end > 0)
    loss.what +=
        fmt::format("{} within bytes {} to {}{}", loss.what.empty() ? "writes to " + before.path : ", and writes",
                    differs.begin, differs.end - 1, only_zeros ? " (now zeros)" : "");
  if (loss.what.empty()) return {};
  return loss;
}

std::string LossReport::sync_of(const Inode& inode, const std::string& path) const {
  const bool has_lied = std::ranges::any_of(lies_, [&](const DiskSync& sync) { return sync.inode.get() == &inode; });
  const std::string_view sync = has_lied                  ? "an honest disk at the sync"
                                : inode.running_syncs > 0 ? "the end of the running sync"
                                                          : "fsync";
  return fmt::format("{} of {}", sync,
                     !inode.directory ? "the file"
                     : path.empty()   ? "the data folder"
                                      : "the folder " + path);
}

}  // namespace mneme::sim
