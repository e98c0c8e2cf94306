#include "sim/world/file_system/file_system.h"

#include <algorithm>
#include <set>

#include "sim/world/file_system/losses.h"
#include "sim/world/world.h"

namespace mneme::sim {

namespace {

bool every_page(uint64_t /*page*/) { return true; }

bool are_equal(const SparseBytes::Content& one, const SparseBytes::Content& other) {
  return one && other ? *one == *other : one == other;
}

// Returns the sectors whose only unsynced write has changed no byte. Databases write whole pages, so this applies to
// most sectors.
std::set<uint64_t> rewritten_sectors(const FileContent& content) {
  if (!std::ranges::all_of(content.unsynced(), &FileContent::Operation::is_write)) return {};
  std::map<uint64_t, size_t> writes;  // The number of writes to each sector.
  for (const FileContent::Operation& write : content.unsynced())
    for (uint64_t sector = write.first_sector(); sector < write.end_sector(); ++sector) ++writes[sector];
  std::set<uint64_t> same;
  for (const auto& [sector, count] : writes)
    if (count == 1 && are_equal(content.durable().sector(sector), content.cached().sector(sector))) same.insert(sector);
  return same;
}

// Hashes the durable state of the tree. Reads the content of only those files whose numbers are in `changed`.
uint64_t hash_of(const DiskTree& tree, const std::set<uint64_t>& changed) {
  uint64_t hash = 0;
  for (const auto& [path, inode] : tree.durable()) {
    const SparseBytes& content = inode->content.durable();
    hash = fold(fold(hash, xxh3(path)), fold(content.size(), inode->attributes.mode));
    for (const auto& [name, value] : inode->attributes.extended) hash = fold(fold(hash, xxh3(name)), xxh3(value));
    if (!changed.contains(inode->number)) {
      hash = fold(hash, inode->number + 1);
      continue;
    }
    for (const uint64_t sector : content.written_sectors())
      hash = fold(fold(hash, sector), xxh3(ByteView(*content.sector(sector))));
  }
  return hash;
}

}  // namespace

FileSystem::FileSystem(World& world, uint32_t actor, FileSystemKind kind, DiskTree& tree)
    : world_(world), actor_(actor), is_ext4_(kind == FileSystemKind::kExt4), tree_(tree) {
  if (is_ext4_ || world.trace().recording()) journal_.emplace();
}

void FileSystem::catch_up() {
  if (!journal_) return;
  journal_->catch_up(world_.now());
  follow_journal();
}

void FileSystem::follow_journal() {
  if (!is_ext4_) return;
  tree_.commit(journal_->committed_changes());
  for (const std::shared_ptr<Inode>& inode : journal_->take_advanced())
    inode->content.sync(persisted(inode).whole_operations(inode->content));
}

const Persisted& FileSystem::persisted(const std::shared_ptr<Inode>& inode) {
  return is_ext4_ ? journal_->persisted(inode) : ranges_[inode->number];
}

// --- Changes

void FileSystem::change_tree(const std::function<void()>& change) {
  catch_up();
  change();
  if (journal_) journal_->tree_changed(tree_.unsynced().back());
}

std::shared_ptr<Inode> FileSystem::make(const Place& at, bool directory) {
  std::shared_ptr<Inode> inode;
  change_tree([&] { inode = tree_.make(at, directory); });
  return inode;
}

void FileSystem::link(const Place& at, const std::shared_ptr<Inode>& file) {
  change_tree([&] { tree_.link(at, file); });
}

void FileSystem::remove(const Place& what) {
  change_tree([&] { tree_.remove(what); });
}

void FileSystem::rename(const Place& from, const Place& to) {
  change_tree([&] {
    if (journal_ && to.inode) journal_->allocate(from.inode);
    tree_.rename(from, to);
  });
}

void FileSystem::exchange(const Place& one, const Place& other) {
  change_tree([&] { tree_.exchange(one, other); });
}

void FileSystem::set_attributes(const std::shared_ptr<Inode>& inode, const std::string& path,
                                const FileAttributes& attributes) {
  change_tree([&] { tree_.set_attributes(inode, path, attributes); });
}

std::shared_ptr<Inode> FileSystem::adopt(const Place& at, bool directory, const SparseBytes& content) {
  std::shared_ptr<Inode> inode = tree_.adopt(at, directory);
  inode->content = FileContent(content);
  if (journal_) journal_->add_durable(inode);
  return inode;
}

void FileSystem::write(const std::shared_ptr<Inode>& inode, uint64_t offset, ByteView data) {
  catch_up();
  inode->content.write(offset, data);
  if (journal_) journal_->content_changed(inode);
}

void FileSystem::truncate(const std::shared_ptr<Inode>& inode, uint64_t size) {
  if (size == inode->content.size()) return;
  catch_up();
  inode->content.truncate(size);
  if (journal_) journal_->content_changed(inode);
}

// --- Syncs

void FileSystem::start_writeback(const std::shared_ptr<Inode>& inode, FileRange range) {
  catch_up();
  if (journal_) journal_->write_back(inode, range);
}

void FileSystem::closed_after_truncation(const std::shared_ptr<Inode>& inode) {
  catch_up();
  if (journal_) journal_->allocate(inode);
}

void FileSystem::begin_sync(DiskSync& sync) {
  catch_up();
  sync.operations = sync.inode->content.operations();
  if (journal_) sync.records = journal_->begin_sync(sync);
}

void FileSystem::end_sync(const DiskSync& sync) {
  catch_up();
  if (journal_) journal_->end_sync(sync);
  if (is_ext4_) return follow_journal();
  Inode& inode = *sync.inode;
  if (inode.directory || sync.with_attributes) tree_.sync(inode);
  if (sync.range.is_all()) return inode.content.sync(sync.operations);
  Persisted& ranges = ranges_[inode.number];
  ranges.add_range(inode.content, sync.range, sync.operations);
  inode.content.sync(ranges.whole_operations(inode.content));
}

void FileSystem::fail_sync(const DiskSync& sync, uint64_t cause) {
  catch_up();
  settle(sync.inode, sync.inode->content.size_versions() - 1, Choice::kFailedSyncSector, cause, every_page);
  if (is_ext4_) end_sync(sync);  // the new size is durable, so all earlier records are
}

// --- Power loss

// Returns a number below `versions`. A small draw gives the newest version, so a small draw means no damage.
uint64_t FileSystem::versions_lost(uint64_t versions, Choice choice, uint64_t a, uint64_t b, uint64_t c) {
  return script_ ? script_->choose(versions) : Fate::scale(world_.choose(choice, a, b, c), versions);
}

void FileSystem::settle(const std::shared_ptr<Inode>& inode, uint64_t size_version, Choice choice, uint64_t cause,
                        const std::function<bool(uint64_t page)>& may_be_newer) {
  const Persisted& certain = persisted(inode);
  const std::set<uint64_t> rewritten = script_ ? rewritten_sectors(inode->content) : std::set<uint64_t>();
  // Draws use this count instead of the sector's number, which shifts if earlier data is missing from the file.
  uint64_t nth = 0;
  inode->content.settle_writes(size_version, [&](uint64_t sector, std::span<const uint64_t> writes) {
    const uint64_t oldest = certain.sector_version(sector, writes);
    if (!may_be_newer(page_of_sector(sector)) || rewritten.contains(sector)) return oldest;
    return writes.size() - versions_lost(writes.size() - oldest + 1, choice, key(cause), inode->number, ++nth);
  });
}

std::vector<DiskTree::Change> FileSystem::lose_changes(uint64_t cause, bool loses_all) {
  if (is_ext4_ && !loses_all) {
    journal_->cut(
        [&](uint64_t choices) { return choices - 1 - versions_lost(choices, Choice::kTornEntry, actor_, cause); });
    follow_journal();
  }
  return tree_.take_lost(
      [&](size_t i) { return !is_ext4_ && !loses_all && versions_lost(2, Choice::kTornEntry, actor_, cause, i) == 0; });
}

void FileSystem::lose_content(const std::shared_ptr<Inode>& inode, uint64_t cause, bool loses_all) {
  FileContent& content = inode->content;
  uint64_t nth = 0;
  const auto draw = [&](uint64_t choices) {
    return choices - 1 - versions_lost(choices, Choice::kTornSize, key(cause), inode->number, nth++);
  };
  if (is_ext4_ || loses_all) {
    const std::set<uint64_t> torn = loses_all ? std::set<uint64_t>() : journal_->write_back_early(inode, draw);
    settle(inode, persisted(inode).size_version(content), Choice::kTornSector, cause,
           [&](uint64_t page) { return torn.contains(page); });
  } else {
    const uint64_t oldest = persisted(inode).size_version(content), sizes = content.size_versions() - oldest;
    settle(inode, sizes > 1 ? oldest + draw(sizes) : oldest, Choice::kTornSector, cause, every_page);
  }
  content.evict();
}

std::vector<DiskTree::Change> FileSystem::lose(uint64_t cause, bool loses_all) {
  std::vector<DiskTree::Change> lost = lose_changes(cause, loses_all);
  for (const auto& [path, inode] : tree_.durable())
    if (!inode->directory) lose_content(inode, cause, loses_all);
  return lost;
}

DiskStates FileSystem::states_after_power_loss(size_t max_states) {
  catch_up();
  std::set<uint64_t> changed;
  return find_disk_states(max_states, [&](LossScript& script) {
    std::map<uint64_t, std::shared_ptr<Inode>> copies;
    DiskTree tree = tree_.copy(copies);
    for (const auto& [number, inode] : copies)
      if (!inode->content.unsynced().empty()) changed.insert(number);
    FileSystem copy(world_, actor_, is_ext4_ ? FileSystemKind::kExt4 : FileSystemKind::kPosix, tree);
    copy.ranges_ = ranges_;
    copy.journal_ = journal_;
    if (copy.journal_) copy.journal_->follow_copies(copies);
    copy.script_ = &script;
    copy.lose(0, false);
    return hash_of(tree, changed);
  });
}

void FileSystem::power_loss(uint64_t cause, std::span<const DiskSync> lies, bool loses_all) {
  catch_up();
  for (const std::string& path : world_.synced_before_power_loss) {
    DiskSync sync{.inode = tree_.find(path), .with_attributes = true};
    if (!sync.inode) continue;
    begin_sync(sync);
    end_sync(sync);
  }
  std::optional<LossReport> report;
  if (world_.trace().recording()) report.emplace(tree_, *journal_, lies);
  LossScript script(next_loss_);
  if (next_loss_ != 0) script_ = &script;
  next_loss_ = 0;
  const std::vector<DiskTree::Change> lost = lose(cause, loses_all);
  script_ = nullptr;
  if (report)
    for (const DiskLoss& loss : report->losses(lost)) world_.trace().record_loss(actor_, loss);
  restart();
}

void FileSystem::become(const DiskTree& other) {
  tree_.become(other);
  restart();
}

void FileSystem::restart() {
  ranges_.clear();
  if (journal_) journal_->restart(tree_);
}

}  // namespace mneme::sim
