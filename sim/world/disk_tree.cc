#include "sim/world/disk_tree.h"

#include <algorithm>
#include <string_view>

#include "core/base/check.h"

namespace mneme::sim {

namespace {

using Listing = std::vector<std::pair<std::string, std::shared_ptr<Inode>>>;

void list_below(const Inode& directory, const std::string& path, Inode::Entries Inode::*entries, Listing& listing) {
  for (auto& [name, inode] : directory.*entries) {
    std::string below = path.empty() ? name : path + '/' + name;
    listing.emplace_back(below, inode);
    if (inode->directory) list_below(*inode, below, entries, listing);
  }
}

Listing list_all(const Inode& root, Inode::Entries Inode::*entries) {
  Listing listing;
  list_below(root, "", entries, listing);
  std::sort(listing.begin(), listing.end(), [](const auto& a, const auto& b) { return a.first < b.first; });
  return listing;
}

// `copies`: by number, so that hard links stay one file.
std::shared_ptr<Inode> copy_durable(const Inode& from, std::map<uint64_t, std::shared_ptr<Inode>>& copies) {
  std::shared_ptr<Inode>& copy = copies[from.number];
  if (copy) return copy;
  copy = std::make_shared<Inode>();
  copy->attributes = from.attributes;
  copy->target = from.target;
  copy->number = from.number;
  copy->is_adopted = from.is_adopted;
  copy->adopted_names = from.adopted_names;
  copy->directory = from.directory;
  copy->content = FileContent(from.content.durable());
  for (auto& [name, inode] : from.durable_entries) {
    auto below = copy_durable(*inode, copies);
    below->durable_parent = copy;
    copy->durable_entries[name] = std::move(below);
  }
  copy->entries = copy->durable_entries;
  return copy;
}

// Lets the pointer, which may be null, point to a copy.
void replace_by_copy(std::shared_ptr<Inode>& inode, std::map<uint64_t, std::shared_ptr<Inode>>& copies) {
  if (!inode) return;
  const auto [known, is_new] = copies.try_emplace(inode->number);
  if (is_new) known->second = std::make_shared<Inode>(*inode);
  inode = known->second;
  if (!is_new) return;
  for (Inode::Entries* entries : {&inode->entries, &inode->durable_entries})
    for (auto& [name, below] : *entries) replace_by_copy(below, copies);
  std::shared_ptr<Inode> parent = inode->durable_parent.lock();
  replace_by_copy(parent, copies);
  inode->durable_parent = parent;
}

}  // namespace

DiskTree::DiskTree() : root_(std::make_shared<Inode>()) { root_->directory = true; }

std::shared_ptr<Inode> DiskTree::find(const std::string& path) const {
  return path.empty() ? root_ : place(path).inode;
}

DiskTree::Place DiskTree::place(const std::string& path) const {
  Place at{root_, "", nullptr, path};
  for (size_t begin = 0;;) {
    const size_t end = std::min(path.find('/', begin), path.size());
    at.name = path.substr(begin, end - begin);
    if (auto found = at.directory->entries.find(at.name); found != at.directory->entries.end())
      at.inode = found->second;
    if (end == path.size()) return at;
    if (!at.inode || !at.inode->directory) return {};
    at.directory = std::move(at.inode);
    at.inode = nullptr;
    begin = end + 1;
  }
}

void DiskTree::apply(Change change) {
  for (auto& [directory, name, inode] : change.entries) {
    if (inode)
      directory->entries[name] = inode;
    else
      directory->entries.erase(name);
  }
  change.number = changes_made_++;
  changes_.push_back(std::move(change));
}

std::shared_ptr<Inode> DiskTree::make_unnamed() {
  auto inode = std::make_shared<Inode>();
  inode->number = ++inodes_;
  return inode;
}

std::shared_ptr<Inode> DiskTree::make(const Place& at, bool directory) {
  CHECK(at.directory && !at.inode);
  auto inode = make_unnamed();
  inode->directory = directory;
  apply({.kind = Change::Kind::kCreation,
         .subject = inode,
         .path = at.path,
         .entries = {{at.directory, at.name, inode}},
         .made = directory ? inode : nullptr});
  return inode;
}

std::shared_ptr<Inode> DiskTree::adopt(const Place& at, bool directory) {
  CHECK(at.directory && !at.inode);
  auto inode = make_unnamed();
  inode->directory = directory;
  inode->is_adopted = true;
  inode->durable_parent = at.directory;
  at.directory->adopted_names.insert(at.name);
  at.directory->entries[at.name] = at.directory->durable_entries[at.name] = inode;
  return inode;
}

void DiskTree::link(const Place& at, const std::shared_ptr<Inode>& file) {
  CHECK(at.directory && !at.inode && !file->directory);
  apply({.kind = Change::Kind::kLink, .subject = file, .path = at.path, .entries = {{at.directory, at.name, file}}});
}

void DiskTree::remove(const Place& what) {
  CHECK(what.inode && what.inode->entries.empty());
  apply({.kind = Change::Kind::kRemoval,
         .subject = what.inode,
         .path = what.path,
         .entries = {{what.directory, what.name, nullptr}},
         .removed = what.inode->directory ? what.inode : nullptr});
}

void DiskTree::rename(const Place& from, const Place& to) {
  CHECK(from.inode && to.directory);
  CHECK(!to.inode || (from.inode->directory == to.inode->directory && to.inode->entries.empty()));
  const bool moves = from.directory != to.directory;
  apply({.kind = Change::Kind::kRename,
         .subject = from.inode,
         .path = from.path,
         .new_path = to.path,
         .entries = {{from.directory, from.name, nullptr}, {to.directory, to.name, from.inode}},
         .removed = from.inode->directory ? to.inode : nullptr,
         .moved_to = moves ? to.directory : nullptr,
         .moves_directory = moves && from.inode->directory});
}

void DiskTree::exchange(const Place& one, const Place& other) {
  CHECK(one.inode && other.inode);
  apply({.kind = Change::Kind::kExchange,
         .subject = one.inode,
         .path = one.path,
         .new_path = other.path,
         .entries = {{one.directory, one.name, other.inode}, {other.directory, other.name, one.inode}},
         .moves_directory = one.inode->directory || other.inode->directory});
}

void DiskTree::set_attributes(const std::shared_ptr<Inode>& inode, const std::string& path,
                              const FileAttributes& attributes) {
  apply({.kind = Change::Kind::kAttributes,
         .subject = inode,
         .path = path,
         .before = std::exchange(inode->attributes, attributes)});
}

void DiskTree::hold(const Change& change) {
  for (auto& [directory, name, inode] : change.entries) {
    if (!inode) {
      directory->durable_entries.erase(name);
      continue;
    }
    directory->durable_entries[name] = inode;
    inode->durable_parent = directory;
  }
}

bool DiskTree::needs(const Change& change, const Change& earlier) const {
  if (change.kind == Change::Kind::kExchange) return true;
  if (change.kind == Change::Kind::kAttributes) return earlier.kind == change.kind && earlier.subject == change.subject;
  for (const Change::Entry& its : earlier.entries) {
    if (its.directory == change.removed) return true;
    for (const Change::Entry& entry : change.entries)
      if (entry.directory == its.directory && entry.name == its.name) return true;
  }
  return change.moves_directory && earlier.moves_directory;
}

void DiskTree::add_needed(size_t change, std::vector<bool>& held) const {
  for (size_t j = 0; j < change; ++j)
    if (needs(changes_[change], changes_[j])) held[j] = true;
  for (std::shared_ptr<Inode> above = changes_[change].moved_to; above;) {
    const auto maker = std::find_if(changes_.begin(), changes_.end(), [&](const Change& c) { return c.made == above; });
    if (maker == changes_.end()) {
      above = above->durable_parent.lock();
    } else {
      held[static_cast<size_t>(maker - changes_.begin())] = true;
      above = maker->entries[0].directory;
    }
  }
}

void DiskTree::sync(const Inode& directory) {
  std::vector<bool> held(changes_.size());
  for (size_t i = changes_.size(); i-- > 0;) {
    for (const Change::Entry& entry : changes_[i].entries) held[i] = held[i] || entry.directory.get() == &directory;
    if (changes_[i].kind == Change::Kind::kAttributes && changes_[i].subject.get() == &directory) held[i] = true;
    if (held[i]) add_needed(i, held);
  }
  size_t kept = 0;
  for (size_t i = 0; i < changes_.size(); ++i) {
    if (held[i])
      hold(changes_[i]);
    else if (kept++ != i)
      changes_[kept - 1] = std::move(changes_[i]);
  }
  changes_.resize(kept);
}

void DiskTree::commit(uint64_t changes) {
  auto end = changes_.begin();
  for (; end != changes_.end() && end->number < changes; ++end) hold(*end);
  changes_.erase(changes_.begin(), end);
}

void DiskTree::lose_unsynced(const std::function<bool(size_t change)>& holds) { take_lost(holds); }

std::vector<DiskTree::Change> DiskTree::take_lost(const std::function<bool(size_t change)>& holds) {
  std::vector<bool> held(changes_.size());
  for (size_t i = changes_.size(); i-- > 0;) {
    held[i] = held[i] || holds(i);
    if (held[i]) add_needed(i, held);
    if (!held[i] && changes_[i].kind == Change::Kind::kAttributes) changes_[i].subject->attributes = changes_[i].before;
  }
  std::vector<Change> lost;
  for (size_t i = 0; i < changes_.size(); ++i) {
    if (held[i])
      hold(changes_[i]);
    else
      lost.push_back(std::move(changes_[i]));
  }
  changes_.clear();
  root_->entries = root_->durable_entries;
  for (auto& [path, inode] : durable()) inode->entries = inode->durable_entries;
  return lost;
}

std::vector<std::pair<std::string, std::shared_ptr<Inode>>> DiskTree::durable() const {
  return list_all(*root_, &Inode::durable_entries);
}

std::vector<std::pair<std::string, std::shared_ptr<Inode>>> DiskTree::cached() const {
  return list_all(*root_, &Inode::entries);
}

DiskTree DiskTree::copy_of_durable() const {
  DiskTree copy;
  copy.become(*this);
  return copy;
}

DiskTree DiskTree::copy(std::map<uint64_t, std::shared_ptr<Inode>>& copies) const {
  DiskTree copy = *this;
  replace_by_copy(copy.root_, copies);
  for (Change& change : copy.changes_) {
    for (auto* inode : {&change.subject, &change.made, &change.removed, &change.moved_to})
      replace_by_copy(*inode, copies);
    for (Change::Entry& entry : change.entries) {
      replace_by_copy(entry.directory, copies);
      replace_by_copy(entry.inode, copies);
    }
  }
  return copy;
}

void DiskTree::become(const DiskTree& other) {
  std::map<uint64_t, std::shared_ptr<Inode>> copies;
  root_ = copy_durable(*other.root_, copies);
  inodes_ = std::max(inodes_, copies.rbegin()->first);
  changes_.clear();
}

}  // namespace mneme::sim
