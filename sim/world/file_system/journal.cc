#include "sim/world/file_system/journal.h"

#include <algorithm>

namespace mneme::sim {

namespace {

void cut_pages(std::set<uint64_t>& pages, uint64_t size) {
  pages.erase(pages.lower_bound(PageRange(FileRange{0, size}).end), pages.end());
}

// Persists a prefix of the appends among the first `operations` operations, with their data.
void append_some(const FileContent& content, uint64_t operations, Persisted& persisted, const Journal::Draw& draw) {
  const auto reached = content.unsynced().first(operations - content.synced_operations());
  const uint64_t lowest = persisted.size_version(content);
  uint64_t highest = 0;
  for (const FileContent::Operation& operation : reached) highest += operation.size_steps();
  if (highest <= lowest) return;
  uint64_t steps = lowest + draw(highest - lowest + 1);
  if (steps == lowest) return;
  for (size_t i = 0; steps > 0; ++i) {
    const uint64_t number = content.synced_operations() + i, taken = std::min(steps, reached[i].size_steps());
    if (taken == 0) continue;
    persisted.add_pages(PageRange(FileRange{reached[i].growth_begin(), reached[i].end}), number + 1);
    persisted.add_size(number, taken);
    steps -= taken;
  }
}

// Persists some of the pages without a block, each whole and as one of the first `operations` operations left it.
void fill_some_holes(const FileContent& content, uint64_t operations, const std::set<uint64_t>& with_block,
                     Persisted& persisted, const Journal::Draw& draw) {
  std::map<uint64_t, std::vector<uint64_t>> written;  // For each page, the numbers of its writes.
  for (uint64_t number = content.synced_operations(); number < operations; ++number) {
    const PageRange pages(content.unsynced()[number - content.synced_operations()]);
    for (uint64_t page = pages.first; page < pages.end; ++page)
      if (!with_block.contains(page)) written[page].push_back(number);
  }
  for (const auto& [page, writes] : written) {
    const uint64_t version = draw(writes.size() + 1), begin = page * FileContent::kPage;
    if (version > 0) persisted.add_pages(PageRange(FileRange{begin, begin + 1}), writes[version - 1] + 1);
  }
}

}  // namespace

Journal::File& Journal::file_of(const std::shared_ptr<Inode>& inode) {
  File& file = files_[inode->number];
  file.inode = inode;
  return file;
}

void Journal::append(const std::shared_ptr<Inode>& inode, Record record, bool needed_to_read) {
  record.at = now_;
  record.file = inode->number;
  record.operations = inode->content.operations();
  running_.push_back(std::move(record));
  File& file = file_of(inode);
  file.records_for_fsync = records();
  if (needed_to_read) file.records_for_fdatasync = records();
}

// --- Changes

void Journal::tree_changed(const DiskTree::Change& change) {
  append(change.subject, {.kind = Record::Kind::kTreeChange, .change = change.number},
         change.kind == DiskTree::Change::Kind::kCreation);
}

void Journal::content_changed(const std::shared_ptr<Inode>& inode) {
  const FileContent::Operation& operation = inode->content.unsynced().back();
  File& file = file_of(inode);
  if (!operation.is_write()) {
    cut_pages(file.dirty, operation.new_size);
    cut_pages(file.allocated, operation.new_size);
    return append(inode, {.kind = Record::Kind::kTruncation, .range = {.begin = operation.new_size}}, true);
  }
  if (file.dirty.empty()) file.dirty_since = now_;
  const PageRange pages(operation);
  for (uint64_t page = pages.first; page < pages.end; ++page) file.dirty.insert(page);
  const bool grows =
      operation.new_size > operation.old_size && file.allocated.contains(operation.growth_begin() / FileContent::kPage);
  append(inode, {.kind = grows ? Record::Kind::kGrowth : Record::Kind::kWrite}, grows);
}

void Journal::write_back(const std::shared_ptr<Inode>& inode, FileRange range) {
  File& file = file_of(inode);
  const PageRange pages(range);
  const auto first = file.dirty.lower_bound(pages.first), end = file.dirty.lower_bound(pages.end);
  if (first == end) return;
  Record record{.kind = Record::Kind::kWriteback, .range = range};
  for (auto page = first; page != end; ++page)
    if (file.allocated.insert(*page).second) record.new_pages.push_back(*page);
  file.dirty.erase(first, end);
  const bool allocates = !record.new_pages.empty();
  append(inode, std::move(record), allocates);
}

void Journal::allocate(const std::shared_ptr<Inode>& inode) {
  const File& file = file_of(inode);
  if (!std::ranges::includes(file.allocated, file.dirty)) write_back(inode, {});
}

// --- Commits

uint64_t Journal::begin_sync(const DiskSync& sync) {
  if (sync.inode->directory) return records();
  write_back(sync.inode, sync.range);
  const File& file = file_of(sync.inode);
  const uint64_t needed = sync.with_attributes ? file.records_for_fsync : file.records_for_fdatasync;
  return needed > committed_records_ ? records() : 0;
}

void Journal::end_sync(const DiskSync& sync) {
  commit(sync.records);
  file_of(sync.inode).persisted.add_range(sync.inode->content, sync.range, sync.operations);
  advanced_.insert(sync.inode->number);
}

void Journal::commit(uint64_t count) {
  for (; committed_records_ < count; ++committed_records_) {
    apply(running_.front());
    running_.pop_front();
  }
}

void Journal::apply(const Record& record) {
  File& file = files_[record.file];
  switch (record.kind) {
    case Record::Kind::kTreeChange: committed_changes_ = record.change + 1; return;
    case Record::Kind::kWrite: return;
    case Record::Kind::kGrowth: file.persisted.add_size(record.operations - 1, 1); break;
    case Record::Kind::kTruncation:
      file.persisted.add_size(record.operations);
      cut_pages(file.committed, record.range.begin);
      break;
    case Record::Kind::kWriteback:
      if (const auto inode = file.inode.lock())
        file.persisted.add_range(inode->content, record.range, record.operations);
      file.committed.insert(record.new_pages.begin(), record.new_pages.end());
      break;
  }
  advanced_.insert(record.file);
}

std::vector<std::shared_ptr<Inode>> Journal::take_advanced() {
  std::vector<std::shared_ptr<Inode>> inodes;
  for (const uint64_t number : std::exchange(advanced_, {}))
    if (auto inode = files_[number].inode.lock()) inodes.push_back(std::move(inode));
  return inodes;
}

// --- Timers

void Journal::catch_up(WorldTime now) {
  for (;;) {
    const WorldTime next_commit = running_.empty() ? INT64_MAX : running_.front().at + kCommitAfter;
    now_ = std::min({now, next_commit, next_flush_});
    if (now_ == next_commit)
      commit(records());
    else if (now_ == next_flush_)
      flush_expired();
    else
      return;
  }
}

void Journal::flush_expired() {
  next_flush_ += kFlushEvery;
  std::erase_if(files_, [](const auto& file) { return file.second.inode.expired(); });
  for (const auto& [number, file] : files_)
    if (!file.dirty.empty() && file.dirty_since + kDirtyExpiry <= now_) write_back(file.inode.lock(), {});
}

// --- Power loss

void Journal::cut(const Draw& draw) {
  std::vector<uint64_t> ends;  // the prefixes that differ, as numbers of records
  for (uint64_t number = committed_records_; Record& record : running_) {
    // This commit is only assumed. If it left zeros, even a program that syncs each append at once would find some.
    if (record.is_write())
      record.kind = Record::Kind::kWrite;
    else
      ends.push_back(number);
    ++number;
  }
  ends.push_back(records());
  commit(ends[draw(ends.size())]);
}

std::set<uint64_t> Journal::write_back_early(const std::shared_ptr<Inode>& inode, const Draw& draw) {
  const FileContent& content = inode->content;
  if (content.unsynced().empty()) return {};
  // Only operations before the cut count, because an allocation for a later one would be lost.
  uint64_t operations = content.operations();
  bool has_begun = false;
  for (const Record& lost : running_) {
    if (lost.file != inode->number) continue;
    has_begun = has_begun || lost.kind == Record::Kind::kWriteback;
    if (lost.is_write() || lost.kind == Record::Kind::kTruncation)
      operations = std::min(operations, lost.operations - 1);
  }
  operations = std::max(operations, content.synced_operations());
  if (!has_begun && draw(2) == 0) return {};  // No early writeback, as is usual on a machine with free memory.
  File& file = file_of(inode);
  append_some(content, operations, file.persisted, draw);
  fill_some_holes(content, operations, file.committed, file.persisted, draw);
  return file.committed;
}

void Journal::restart(const DiskTree& tree) {
  committed_records_ = records();
  running_.clear();
  advanced_.clear();
  std::map<uint64_t, File> before = std::exchange(files_, {});
  for (const auto& [path, inode] : tree.durable()) {
    File& file = file_of(inode);
    file.committed.merge(before[inode->number].committed);
    cut_pages(file.committed, inode->content.size());
    add_durable(inode);
  }
}

void Journal::add_durable(const std::shared_ptr<Inode>& inode) {
  File& file = file_of(inode);
  for (const uint64_t sector : inode->content.durable().written_sectors())
    file.committed.insert(page_of_sector(sector));
  file.allocated = file.committed;
}

void Journal::follow_copies(const std::map<uint64_t, std::shared_ptr<Inode>>& copies) {
  for (auto& [number, file] : files_) file.inode = copies.contains(number) ? copies.at(number) : nullptr;
}

}  // namespace mneme::sim
