// An open file of a simulated disk: env::File over an inode, with the errors of disk_state.h.
#pragma once

#include <memory>
#include <string>

#include "sim/world/disk.h"

namespace mneme::sim {

class MachineFile final : public env::File {
 public:
  // `path` only names the file in errors and in the trace.
  MachineFile(Machine& machine, MachineDisk& disk, std::shared_ptr<Inode> inode, std::string path, bool writable);
  ~MachineFile() override;
  MachineFile(const MachineFile&) = delete;

  Result<size_t> read(uint64_t offset, std::span<uint8_t> into) override;
  Result<void> write(uint64_t offset, ByteView data) override;
  Result<void> write_and_sync(uint64_t offset, ByteView data) override;
  Result<void> sync() override { return disk_.sync({inode_}, path_); }
  Result<void> truncate(uint64_t size_bytes) override;
  Result<uint64_t> size() override;

  // The parts of the calls above that take no time, for stock programs. None of them suspends.
  Result<size_t> read_now(uint64_t offset, std::span<uint8_t> into);
  // Returns how many bytes of a write succeed: at least one, and on a full disk only those that need no new page.
  Result<size_t> admit(uint64_t offset, size_t bytes);
  Result<void> write_now(uint64_t offset, ByteView data);
  Result<void> admit_size(uint64_t size_bytes);

 private:
  FileContent& content() { return inode_->content; }
  Result<void> change(uint64_t offset, ByteView data);
  std::unexpected<Error> full() const;
  // `nth` is the operation's number; see MachineDisk::take_time().
  Result<size_t> read_as(uint64_t nth, uint64_t offset, std::span<uint8_t> into);
  Result<void> may_write(uint64_t offset, uint64_t bytes) const;

  Machine& machine_;
  MachineDisk& disk_;
  DiskState& state_;
  std::shared_ptr<Inode> inode_;
  std::string path_;
  bool writable_;
  bool was_emptied_ = false;  // True after truncate(0).
};

}  // namespace mneme::sim
