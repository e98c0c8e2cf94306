#include "sim/world/file_system/machine_file.h"

#include <fmt/format.h>

#include <algorithm>

#include "sim/world/file_system/file_system.h"
#include "sim/world/machine.h"

namespace mneme::sim {

namespace {

constexpr uint64_t kMaxFileBytes = uint64_t{1} << 40;
constexpr uint32_t kLatePpm = 500'000;  // The share of writes that take effect only when they end.

}  // namespace

MachineFile::MachineFile(Machine& machine, MachineDisk& disk, std::shared_ptr<Inode> inode, std::string path,
                         bool writable)
    : machine_(machine),
      disk_(disk),
      state_(disk.state_),
      inode_(std::move(inode)),
      path_(std::move(path)),
      writable_(writable) {
  ++disk_.open_files_;
}

MachineFile::~MachineFile() {
  --disk_.open_files_;
  if (was_emptied_) state_.file_system().closed_after_truncation(inode_);
}

Result<size_t> MachineFile::read(uint64_t offset, std::span<uint8_t> into) {
  const uint64_t nth = TRY(disk_.take_time(MachineDisk::Kind::kRead, into.size(), {"read", path_}));
  return read_as(nth, offset, into);
}

Result<size_t> MachineFile::read_now(uint64_t offset, std::span<uint8_t> into) {
  return read_as(state_.operations_.next(machine_.world().now()), offset, into);
}

Result<size_t> MachineFile::read_as(uint64_t nth, uint64_t offset, std::span<uint8_t> into) {
  if (offset >= content().size() || into.empty()) return size_t{0};
  size_t count = std::min<size_t>(into.size(), content().size() - offset);
  if (auto sector = content().unreadable_in(offset, offset + count)) {
    if (*sector * kSector <= offset)
      return state_.report(ErrorCode::kIo, fmt::format("reading {} at byte {}: input/output error", path_, offset));
    count = *sector * kSector - offset;
  }
  World& world = machine_.world();
  if (world.chance(state_.failures.short_reads_ppm, Choice::kShortRead, machine_.actor(), nth))
    count = 1 + Fate::scale(world.choose(Choice::kShortRead, machine_.actor(), nth, 1), count);
  const size_t held = content().cached().read(offset, into.first(count));
  world.trace().fold_bytes(EventKind::kDisk, machine_.actor(), into.first(held), count - held);
  return count;
}

Result<void> MachineFile::write(uint64_t offset, ByteView data) {
  TRY(machine_.process()->alive());
  // A write takes effect when it begins or when it ends. In the second case, it is not covered by a sync that another
  // fiber calls meanwhile, and it is lost if the process is killed.
  World& world = machine_.world();
  const bool late = world.chance(kLatePpm, Choice::kLateWrite, machine_.actor(), state_.operations_.next(world.now()));
  if (!late) TRY(change(offset, data));
  TRY(disk_.take_time(MachineDisk::Kind::kWrite, data.size(), {"write", path_}));
  if (late) TRY(change(offset, data));
  world.trace().detail(machine_.actor(), "disk", "{}: {} bytes written at {}", path_, data.size(), offset);
  return {};
}

Result<void> MachineFile::write_and_sync(uint64_t offset, ByteView data) {
  TRY(change(offset, data));
  machine_.world().trace().detail(machine_.actor(), "disk", "{}: {} bytes written at {}, sync begins", path_,
                                  data.size(), offset);
  return disk_.sync({inode_}, path_, data.size());
}

Result<void> MachineFile::change(uint64_t offset, ByteView data) {
  TRY(disk_.will_change("write", path_));
  return write_now(offset, data);
}

Result<void> MachineFile::write_now(uint64_t offset, ByteView data) {
  TRY(machine_.process()->alive());
  if (data.empty()) return may_write(offset, 0);
  const size_t fitting = TRY(admit(offset, data.size()));
  state_.file_system().write(inode_, offset, data.first(fitting));
  machine_.world().trace().fold_bytes(EventKind::kDisk, machine_.actor(), data.first(fitting));
  if (fitting < data.size()) return full();
  return {};
}

Result<size_t> MachineFile::admit(uint64_t offset, size_t bytes) {
  TRY(may_write(offset, bytes));
  uint64_t end = offset + bytes;
  if (end > content().size()) end = std::min(end, state_.room(*inode_));
  if (end <= offset) return full();
  // Writing a part of a sector reads the rest of it first, which fails if the sector is unreadable.
  for (const uint64_t edge : {offset, end})
    if (edge % kSector != 0 && content().unreadable_in(edge, edge + 1))
      return state_.report(ErrorCode::kIo, fmt::format("writing {} at byte {}: input/output error", path_, edge));
  return end - offset;
}

Result<void> MachineFile::admit_size(uint64_t size_bytes) {
  TRY(may_write(size_bytes, 0));
  if (size_bytes > content().size() && size_bytes > state_.room(*inode_)) return full();
  return {};
}

Result<void> MachineFile::truncate(uint64_t size_bytes) {
  TRY(machine_.process()->alive());
  TRY(admit_size(size_bytes));
  TRY(disk_.will_change("truncation", path_));
  state_.file_system().truncate(inode_, size_bytes);
  was_emptied_ = was_emptied_ || size_bytes == 0;
  TRY(disk_.take_time(MachineDisk::Kind::kMeta, 0, {"truncate", path_}));
  return {};
}

Result<uint64_t> MachineFile::size() {
  TRY(machine_.process()->alive());
  return content().size();
}

std::unexpected<Error> MachineFile::full() const {
  return state_.report(ErrorCode::kNoSpace, fmt::format("writing {}: no space left on device", path_));
}

Result<void> MachineFile::may_write(uint64_t offset, uint64_t bytes) const {
  if (!writable_) return fail(ErrorCode::kInvalid, fmt::format("writing {}: it is open for reading only", path_));
  if (offset > kMaxFileBytes - bytes)
    return fail(ErrorCode::kTooLarge, fmt::format("writing {}: file too large", path_));
  return {};
}

}  // namespace mneme::sim
