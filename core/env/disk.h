// Files and directories, with the guarantees that a POSIX file system gives and no others.
//
// Durability:
//   - write() puts data into the page cache. The data and the file's size are durable once a later sync succeeds.
//   - Creating, renaming and removing are durable after sync_dir() of the directory that contains the entry.
//   - A failed sync may have dropped any unsynced write and marked its pages clean, so a later successful sync proves
//     nothing (Rebello et al., ATC '20). The owner of the file must stop the node.
//   - A power loss keeps any subset of the unsynced writes, and tears each of them at sector boundaries
//     (limits::kSectorBytes). Killing the process loses no write.
//
// All calls suspend until the operation has finished. They are not cancellable, so buffers may live on the caller's
// stack. (In the simulator, a crash of the machine makes pending calls throw Cancelled; the operation has either taken
// effect or not.) Operations of one fiber run in order; those of different fibers run in any order.
//
// Paths are relative to the disk's root and use '/'. A path with an empty part, "." or "..", a part longer than 255
// bytes or a zero byte gives kInvalid.
#pragma once

#include <cstdint>
#include <memory>
#include <span>
#include <string>
#include <vector>

#include "core/base/bytes.h"
#include "core/base/error.h"

namespace mneme::env {

class File {
 public:
  virtual ~File() = default;  // closes without syncing

  // Returns the number of bytes read: 0 at or behind the end of the file. A read may return fewer bytes than asked for
  // anywhere in the file, so callers use read_exactly() or read_up_to(). kIo: a sector is unreadable.
  virtual Result<size_t> read(uint64_t offset, std::span<uint8_t> into) = 0;
  // Writes all of `data` and extends the file if needed. kNoSpace, kIo, kTooLarge: a part of `data` may be written.
  virtual Result<void> write(uint64_t offset, ByteView data) = 0;
  // write() and sync() as one operation, which can save a system call and a suspension.
  virtual Result<void> write_and_sync(uint64_t offset, ByteView data) = 0;
  // Makes all earlier writes to this file durable. kIo: the content of the unsynced parts is unknown; see above.
  virtual Result<void> sync() = 0;
  virtual Result<void> truncate(uint64_t size_bytes) = 0;
  // Appends zeros until the file has this size, and takes their room on the disk. A real file system does not write
  // them, so the first sync of each part then takes longer. Errors as for write().
  virtual Result<void> extend(uint64_t size_bytes);
  virtual Result<uint64_t> size() = 0;
};

enum class OpenMode : uint8_t {
  kRead,       // the file must exist; writing gives kInvalid
  kReadWrite,  // the file must exist
  kCreate,     // read and write; the file must not exist, otherwise kExists
};

// An exclusive lock on a directory. Destroying the object or ending the process releases the lock.
class DirectoryLock {
 public:
  virtual ~DirectoryLock() = default;
};

class Disk {
 public:
  virtual ~Disk() = default;
  virtual Result<std::unique_ptr<File>> open(const std::string& path, OpenMode mode) = 0;
  // The names in the directory, sorted bytewise. kNotFound: there is no such directory.
  virtual Result<std::vector<std::string>> list(const std::string& directory) = 0;
  // Succeeds if the directory exists already. kNotFound: the parent directory does not exist.
  virtual Result<void> make_dir(const std::string& path) = 0;
  // Atomically replaces the file `to` if it exists. kExists: `to` exists, and `from` or `to` is a directory. kInvalid:
  // `to` lies inside the directory `from`.
  virtual Result<void> rename(const std::string& from, const std::string& to) = 0;
  // Removes a file or an empty directory. kExists: the directory is not empty. kBusy: the directory is locked.
  virtual Result<void> remove(const std::string& path) = 0;
  virtual Result<void> sync_dir(const std::string& directory) = 0;
  // Locks the directory against other processes and against a second lock() in this process. kBusy: it is locked.
  virtual Result<std::unique_ptr<DirectoryLock>> lock(const std::string& directory) = 0;
  // The bytes by which files can still grow; UINT64_MAX: unknown. Does not suspend.
  virtual uint64_t free_bytes() { return UINT64_MAX; }
};

// kInvalid if `path` breaks the rules above; every implementation calls this first. The empty path is the root.
Result<void> check_path(std::string_view path, bool may_be_root);

// Reads until `into` is full or the file ends; returns the number of bytes read. Suspends.
Result<size_t> read_up_to(File& file, uint64_t offset, std::span<uint8_t> into);
// Fills `into`. kCorrupt: the file ends too early. Suspends.
Result<void> read_exactly(File& file, uint64_t offset, std::span<uint8_t> into);
// Reads a whole file. kTooLarge: the file has more than `max_bytes`. Suspends.
Result<Bytes> read_file(Disk& disk, const std::string& path, size_t max_bytes);
// Atomically replaces the file NAME in `directory`: writes NAME.tmp, syncs it, renames it to NAME and syncs the
// directory. After a crash at any point the file has either its old or its new content. Suspends.
Result<void> replace_file(Disk& disk, const std::string& directory, const std::string& name, ByteView content);

}  // namespace mneme::env
