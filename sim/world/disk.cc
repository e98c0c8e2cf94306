#include "sim/world/disk.h"

#include <fmt/format.h>

#include <algorithm>
#include <limits>

#include "sim/world/file_system/file_system.h"
#include "sim/world/file_system/machine_file.h"
#include "sim/world/machine.h"
#include "sim/world/world.h"

namespace mneme::sim {

namespace {

constexpr WorldTime kHungPollNs = 2'000'000;  // how often a waiting operation checks whether the disk still hangs

// Counts in Inode::running_syncs while it exists.
class RunningSync {
 public:
  // `inode` may be null.
  explicit RunningSync(std::shared_ptr<Inode> inode) : inode_(std::move(inode)) {
    if (inode_) ++inode_->running_syncs;
  }
  ~RunningSync() {
    if (inode_) --inode_->running_syncs;
  }
  RunningSync(const RunningSync&) = delete;

 private:
  std::shared_ptr<Inode> inode_;
};

}  // namespace

struct MachineDisk::Operation : Event {
  Operation(MachineDisk& d, Kind k)
      : Event(EventKind::kDisk, d.machine_.actor()),
        disk(d),
        machine(d.machine_),
        fiber(machine.world().scheduler().current()),
        operation_kind(k),
        begun(machine.world().now()) {}
  void happen() override {
    if (disk.hangs(*this))
      wait_until(machine.world().now() + kHungPollNs);
    else
      machine.world().scheduler().wake(fiber);
  }
  void wait_until(WorldTime at) {
    machine.world().events().schedule(*this, at);
    if (machine.options().disk_blocks) machine.cpu().keep_busy_until(at);
  }
  const MachineDisk& disk;
  Machine& machine;
  fiber::Fiber& fiber;
  const Kind operation_kind;
  const WorldTime begun;
};

bool MachineDisk::hangs(const Operation& operation) const {
  if (state_.failures.hung) return true;
  switch (state_.failures.hang) {
    case DiskFailures::Hang::kNone: break;
    case DiskFailures::Hang::kReads: return operation.operation_kind == Kind::kRead;
    case DiskFailures::Hang::kSyncs: return operation.operation_kind == Kind::kSync;
    case DiskFailures::Hang::kSyncsAndLater:
      return std::ranges::any_of(pending_, [&](const Operation* other) {
        return other->operation_kind == Kind::kSync && other->begun <= operation.begun;
      });
  }
  return false;
}

WorldTime MachineDisk::longest_pending() const {
  return pending_.empty() ? 0 : machine_.world().now() - pending_.front()->begun;
}

MachineDisk::MachineDisk(Machine& machine, DiskState& state) : machine_(machine), state_(state) {}
MachineDisk::~MachineDisk() { CHECK(pending_.empty()); }

Result<uint64_t> MachineDisk::take_time(Kind kind, uint64_t bytes, const RunTrace::Step& step) {
  World& world = machine_.world();
  TRY(machine_.process()->alive());
  const DiskOptions& options = state_.options_;
  int64_t base = kind == Kind::kRead ? options.read_ns : kind == Kind::kSync ? options.sync_ns : options.write_ns;
  const uint64_t nth = state_.operations_.next(world.now());
  int64_t time =
      base + static_cast<int64_t>(Fate::scale(world.choose(Choice::kDiskLatency, machine_.actor(),
                                                           TimedCount::window(world.now(), TimedCount::kRarely)),
                                              static_cast<uint64_t>(base)));
  time += static_cast<int64_t>(bytes / 2);  // 2 GB/s
  time += world.hiccup(options.tail_ppm, options.tail_ns, Choice::kDiskTail, machine_.actor());
  time *= state_.failures.slowness;
  Operation operation(*this, kind);
  operation.wait_until(next_instant(world.now() + time));
  pending_.push_back(&operation);
  world.trace().step(step);
  {
    fiber::Shield shield(world.scheduler());
    world.scheduler().park(false);
  }
  std::erase(pending_, &operation);
  TRY(machine_.process()->alive());
  return nth;
}

Result<void> MachineDisk::will_change(std::string_view what, std::string_view path) {
  World& world = machine_.world();
  const auto& observer = world.trace().before_change;
  if (!observer || machine_.process()->dead || !observer(machine_.actor(), {what, path})) return {};
  machine_.cpu().keep_busy_until(world.now() + 1);  // no other fiber of the process may run before the crash
  {
    const fiber::Shield shield(world.scheduler());
    world.scheduler().yield();
  }
  return machine_.process()->alive();
}

void MachineDisk::stall_last(WorldTime until) {
  if (!pending_.empty() && pending_.back()->scheduled())
    pending_.back()->wait_until(std::max(until, pending_.back()->at()));
}

void MachineDisk::crashed() {
  for (Operation* operation : pending_) {
    machine_.world().events().cancel(*operation);
    machine_.world().scheduler().wake(operation->fiber);
  }
}

Result<void> MachineDisk::sync(DiskSync what, std::string_view path, uint64_t bytes) {
  TRY(machine_.process()->alive());
  const RunningSync running(what.inode);
  state_.file_system().begin_sync(what);
  const bool directory = what.inode->directory;
  TRY(take_time(Kind::kSync, bytes, {directory ? "sync directory" : "sync", path}));
  TRY(will_change("sync", path));
  RunTrace& trace = machine_.world().trace();
  if (!state_.complete(what)) {
    trace.record(machine_.actor(), "fault", fmt::format("sync of {} fails", path));
    return state_.report(ErrorCode::kIo, fmt::format("syncing {}: input/output error", path));
  }
  trace.detail(machine_.actor(), "disk", "{}{}: synced", directory ? "directory " : "", path.empty() ? "/" : path);
  if (state_.after_effect) state_.after_effect(DiskState::Effect::kSynced, path);
  return {};
}

Result<std::unique_ptr<env::File>> MachineDisk::open(const std::string& path, env::OpenMode mode) {
  TRY(env::check_path(path, false));
  TRY(take_time(Kind::kMeta, 0, {"open", path}));
  TRY(machine_.process()->take_descriptor_for(path));
  const DiskTree::Place at = state_.tree_.place(path);
  auto inode = at.inode;
  if (mode == env::OpenMode::kCreate) {
    if (inode) return fail(ErrorCode::kExists, fmt::format("{} exists already", path));
    if (!at.directory) return fail(ErrorCode::kNotFound, fmt::format("creating {}: no such directory", path));
    if (!state_.has_room_for_entry())
      return state_.report(ErrorCode::kNoSpace, fmt::format("creating {}: no space left on device", path));
    TRY(will_change("creation", path));
    inode = state_.file_system().make(at, false);
    machine_.world().trace().detail(machine_.actor(), "disk", "{}: created", path);
  } else if (!inode) {
    return fail(ErrorCode::kNotFound, fmt::format("opening {}: no such file or directory", path));
  }
  if (inode->directory) return fail(ErrorCode::kInvalid, fmt::format("opening {}: it is a directory", path));
  return std::make_unique<MachineFile>(machine_, *this, std::move(inode), path, mode != env::OpenMode::kRead);
}

Result<std::shared_ptr<Inode>> MachineDisk::directory(const std::string& path, const char* operation) {
  auto inode = state_.tree_.find(path);
  if (inode && inode->directory) return inode;
  return fail(ErrorCode::kNotFound, fmt::format("{} {}: no such directory", operation, path));
}

Result<std::vector<std::string>> MachineDisk::list(const std::string& path) {
  TRY(env::check_path(path, true));
  TRY(take_time(Kind::kMeta, 0, {"list", path}));
  TRY(machine_.process()->take_descriptor_for(path));
  const auto listed = TRY(directory(path, "listing"));
  std::vector<std::string> names;
  for (auto& [name, inode] : listed->entries) names.push_back(name);
  return names;
}

Result<void> MachineDisk::make_dir(const std::string& path) {
  TRY(env::check_path(path, false));
  TRY(take_time(Kind::kMeta, 0, {"make directory", path}));
  const DiskTree::Place at = state_.tree_.place(path);
  if (at.inode) {
    if (at.inode->directory) return {};
    return fail(ErrorCode::kExists, fmt::format("making directory {}: a file of that name exists", path));
  }
  if (!at.directory)
    return fail(ErrorCode::kNotFound, fmt::format("making directory {}: no such parent directory", path));
  if (!state_.has_room_for_entry())
    return state_.report(ErrorCode::kNoSpace, fmt::format("making directory {}: no space left on device", path));
  TRY(will_change("creation", path));
  state_.file_system().make(at, true);
  return {};
}

Result<void> MachineDisk::rename(const std::string& from, const std::string& to) {
  TRY(env::check_path(from, false));
  TRY(env::check_path(to, false));
  TRY(take_time(Kind::kMeta, 0, {"rename", from}));
  const DiskTree::Place old = state_.tree_.place(from);
  const DiskTree::Place now = state_.tree_.place(to);
  if (!old.inode) return fail(ErrorCode::kNotFound, fmt::format("renaming {}: no such file or directory", from));
  if (!now.directory) return fail(ErrorCode::kNotFound, fmt::format("renaming {} to {}: no such directory", from, to));
  if (from == to) return {};
  if (now.inode && (old.inode->directory || now.inode->directory))
    return fail(ErrorCode::kExists, fmt::format("renaming {} to {}: only a file replaces a file", from, to));
  if (old.inode->directory && to.starts_with(from + '/'))
    return fail(ErrorCode::kInvalid, fmt::format("renaming {} to {}: into itself", from, to));
  TRY(will_change("rename", from));
  state_.file_system().rename(old, now);
  machine_.world().trace().detail(machine_.actor(), "disk", "{}: renamed to {}", from, to);
  if (state_.after_effect) state_.after_effect(DiskState::Effect::kRenamed, to);
  return {};
}

Result<void> MachineDisk::remove(const std::string& path) {
  TRY(env::check_path(path, false));
  TRY(take_time(Kind::kMeta, 0, {"remove", path}));
  const DiskTree::Place what = state_.tree_.place(path);
  if (!what.inode) return fail(ErrorCode::kNotFound, fmt::format("removing {}: no such file or directory", path));
  if (!what.inode->entries.empty())
    return fail(ErrorCode::kExists, fmt::format("removing {}: the directory is not empty", path));
  if (what.inode->locked_by_boot == machine_.boots())
    return fail(ErrorCode::kBusy, fmt::format("removing {}: the directory is in use", path));
  TRY(will_change("removal", path));
  state_.file_system().remove(what);
  machine_.world().trace().detail(machine_.actor(), "disk", "{}: removed", path);
  if (state_.after_effect) state_.after_effect(DiskState::Effect::kRemoved, path);
  return {};
}

Result<void> MachineDisk::sync_dir(const std::string& path) {
  TRY(env::check_path(path, true));
  const RunningSync running(state_.tree_.find(path));
  TRY(take_time(Kind::kSync, 0, {"sync directory", path}));
  TRY(machine_.process()->take_descriptor_for(path));
  DiskSync what;
  what.inode = TRY(directory(path, "syncing"));
  TRY(will_change("sync", path));
  state_.file_system().begin_sync(what);
  state_.complete(what);
  machine_.world().trace().detail(machine_.actor(), "disk", "directory {}: synced", path.empty() ? "/" : path);
  return {};
}

// DiskFailures::full does not show, as a quota does not.
uint64_t MachineDisk::free_bytes() {
  const uint64_t space = state_.failures.space;
  return space == UINT64_MAX ? space : space - std::min(space, state_.bytes_used());
}

Result<std::unique_ptr<env::DirectoryLock>> MachineDisk::lock(const std::string& path) {
  TRY(env::check_path(path, true));
  TRY(take_time(Kind::kMeta, 0, {"lock", path}));
  TRY(machine_.process()->take_descriptor_for(path));
  auto inode = TRY(directory(path, "locking"));
  if (inode->locked_by_boot == machine_.boots())
    return fail(ErrorCode::kBusy, fmt::format("{} is in use by another process", path));
  inode->locked_by_boot = machine_.boots();
  struct Lock final : env::DirectoryLock {
    explicit Lock(std::shared_ptr<Inode> i) : inode(std::move(i)), boot(inode->locked_by_boot) {}
    ~Lock() override {
      if (inode->locked_by_boot == boot) inode->locked_by_boot = 0;
    }
    std::shared_ptr<Inode> inode;
    uint64_t boot;
  };
  return std::make_unique<Lock>(std::move(inode));
}

}  // namespace mneme::sim
