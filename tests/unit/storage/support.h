// A FileStore on a disk in memory that never suspends, so that tests of sorted files need no fiber.
//
//   Files files(tuning);
//   auto file = files.write({{"k1", "v"}}).value();
//   files.disk.on_io = [&] { ... };   // stands for the other fibers, which run while a real disk works
#pragma once

#include <algorithm>
#include <functional>
#include <map>
#include <memory>
#include <string>
#include <utility>
#include <vector>

#include "core/base/hash.h"
#include "core/storage/file_writer.h"
#include "core/storage/merge.h"

namespace mneme::storage::testing {

// Seeded random numbers.
class SplitMix {
 public:
  explicit SplitMix(uint64_t seed) : state_(seed) {}
  uint64_t next() { return mix(state_ += 0x9e3779b97f4a7c15u); }
  uint64_t below(uint64_t bound) { return next() % bound; }
  bool one_in(uint64_t n) { return below(n) == 0; }
  // Bytes that cannot be compressed.
  std::string bytes(size_t size) {
    std::string text(size, '\0');
    for (char& byte : text) byte = static_cast<char>(next());
    return text;
  }

 private:
  uint64_t state_;
};

// Has only the directory of the sorted files, and loses nothing.
class InstantDisk final : public env::Disk {
 public:
  using Contents = std::map<std::string, std::shared_ptr<std::string>>;  // Keyed by path.

  Contents contents;
  size_t descriptors = 0;           // open files
  bool is_full = false;             // writes fail
  bool is_short_of_memory = false;  // reads fail
  std::function<void()> on_io;      // called before each read and write, except those that it causes itself

  Result<std::unique_ptr<env::File>> open(const std::string& path, env::OpenMode mode) override {
    if (mode == env::OpenMode::kCreate && !contents.emplace(path, std::make_shared<std::string>()).second)
      return fail(ErrorCode::kExists, path);
    if (!contents.contains(path)) return fail(ErrorCode::kNotFound, path);
    return std::make_unique<OpenFile>(*this, contents.at(path));
  }
  Result<std::vector<std::string>> list(const std::string& directory) override {
    std::vector<std::string> names;
    names.reserve(contents.size());
    for (const auto& [path, content] : contents) names.push_back(path.substr(directory.size() + 1));
    return names;
  }
  Result<void> remove(const std::string& path) override {
    if (contents.erase(path) == 0) return fail(ErrorCode::kNotFound, path);
    return {};
  }
  Result<void> make_dir(const std::string&) override { return {}; }
  Result<void> sync_dir(const std::string&) override { return {}; }
  Result<void> rename(const std::string&, const std::string&) override {
    return fail(ErrorCode::kUnsupported, "sorted files are not renamed");
  }
  Result<std::unique_ptr<env::DirectoryLock>> lock(const std::string&) override {
    return fail(ErrorCode::kUnsupported, "sorted files are not locked");
  }

 private:
  class OpenFile final : public env::File {
   public:
    OpenFile(InstantDisk& disk, std::shared_ptr<std::string> bytes) : disk_(disk), bytes_(std::move(bytes)) {
      ++disk_.descriptors;
    }
    ~OpenFile() override { --disk_.descriptors; }

    Result<size_t> read(uint64_t offset, std::span<uint8_t> into) override {
      disk_.begin_io();
      if (disk_.is_short_of_memory) return fail(ErrorCode::kUnavailable, "cannot allocate memory");
      if (offset >= bytes_->size()) return 0;
      return bytes_->copy(reinterpret_cast<char*>(into.data()), into.size(), offset);
    }
    Result<void> write(uint64_t offset, ByteView data) override {
      disk_.begin_io();
      if (disk_.is_full) return fail(ErrorCode::kNoSpace, "the disk is full");
      bytes_->resize(std::max<size_t>(bytes_->size(), offset));
      bytes_->replace(offset, data.size(), as_text(data));
      return {};
    }
    Result<void> write_and_sync(uint64_t offset, ByteView data) override { return write(offset, data); }
    Result<void> sync() override { return {}; }
    Result<void> truncate(uint64_t size) override {
      bytes_->resize(size);
      return {};
    }
    Result<uint64_t> size() override { return bytes_->size(); }

   private:
    InstantDisk& disk_;
    std::shared_ptr<std::string> bytes_;
  };

  void begin_io() {
    if (!on_io || in_io_) return;
    in_io_ = true;
    on_io();
    in_io_ = false;
  }

  bool in_io_ = false;
};

// A FileStore needs a scheduler for its conditions. No fiber waits for them here.
inline fiber::Scheduler& idle_scheduler() {
  static fiber::Scheduler scheduler;
  return scheduler;
}

inline constexpr GroupId kWritingGroup{2};

struct Files {
  // `contents` has the files that an earlier process has left.
  explicit Files(const Tuning& tuning = {}, InstantDisk::Contents contents = {})
      : bounds(tuning), store(disk, idle_scheduler(), bounds, {.open_files = tuning.open_files}) {
    disk.contents = std::move(contents);
    store.open().value();
  }

  // `entries` must have at least one entry, in the order of their keys.
  Result<std::shared_ptr<SortedFile>> write(const std::vector<Entry>& entries) {
    const auto writer = TRY(FileWriter::create(store, kWritingGroup));
    for (const Entry& entry : entries) {
      writer->add(entry);
      TRY(writer->write_chunk());
    }
    writer->end();
    return writer->finish();
  }
  // Does the work of FileStore::run().
  void remove_unused() {
    while (store.has_unused_files()) store.remove_next().value();
  }

  Tuning bounds;
  InstantDisk disk;
  FileStore store;
  Pace pace;
};

}  // namespace mneme::storage::testing
