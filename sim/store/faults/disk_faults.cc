// Faults of disks that choose rare calls, files and places as often as frequent ones.
//
//   failed_calls    One disk call fails with EIO, ENOSPC or ENOMEM. A failed sync follows disk_state.h; any other call
//                   has no effect.
//   damaged_reads   A node is about to read from a file, and runs on. The bytes have a flipped bit or cannot be read,
//                   the call fails once with EIO, or a sorted file is gone.
//   cut_files       A file has lost its end after a power loss, as after a repair of the file system.
//   recoveries      Copies of some disks become a new cluster (sim/store/clients/recovery/recovery.cc).
//   *_drills        After the audit, a log or a node alone gets many faults (sim/store/drills/drills.h).
//
// Bit rot at a random time and place seldom meets a running node: the page cache hides it, or the file is replaced
// before its next read. So the first two wait for a call, like an ambush, and take the damage as having happened
// before.
#include <fmt/format.h>

#include "core/base/text.h"
#include "core/service/server/server.h"
#include "core/storage/file_store.h"
#include "sim/store/cluster/disks/image.h"
#include "sim/store/faults/faults.h"
#include "sim/world/file_system/file_system.h"

namespace mneme::sim {

namespace {

// Whether a split child of the node has no checkpoint yet.
bool is_splitting(const node::Server* node) {
  return node && std::ranges::any_of(node->local.replicas.all(),
                                     [](const auto& each) { return each.second->checkpointer().is_pinned(); });
}

// Waits for a random part of all kinds of call, so a frequent kind hides a rare one only if the part has both.
class CallFault : public KvFault<> {
 public:
  void strike(KvFaults& run) const final {
    run.cluster().disk_traps().lay(
        [&run, self = std::static_pointer_cast<const CallFault>(shared_from_this()), left = nth_](
            uint32_t machine, const DiskCall& call) mutable -> std::optional<Result<void>> {
          if (!self->is_of_class(call) || !run.striking() || run.machine(machine).unwinding() ||
              !self->fits(run, machine, call) || --left > 0)
            return std::nullopt;
          run.until(*self);  // the cluster has trouble now, not when the trap was laid
          return self->spring(run, machine, call);
        });
  }
  void parameters(FaultParameters& p) override {
    p.add("choice", FaultParameters::Type::kChoice, choice_);
    p.number("nth", nth_, 1, 1000);
  }

 protected:
  // The fault waits for about one in `kinds` kinds of call.
  explicit CallFault(uint64_t kinds) : highest_(UINT64_MAX / kinds) {}
  void draw_calls(const FaultDraws& d, uint64_t max_calls) {
    choice_ = d.between(0, UINT64_MAX, 6);
    nth_ = d.chance(500'000, 7) ? 1 : d.magnitude(1, max_calls, 8);
  }
  std::string call_text() const { return fmt::format("disk call {} of class {:04x}", nth_, choice_ >> 48); }
  virtual bool is_of_class(const DiskCall& call) const { return call.kind * (choice_ | 1) <= highest_; }
  virtual bool fits(KvFaults& run, uint32_t machine, const DiskCall& call) const = 0;
  virtual Result<void> spring(KvFaults& run, uint32_t machine, const DiskCall& call) const = 0;

  uint64_t choice_ = 0;

 private:
  uint64_t highest_;  // The highest hash of a selected kind.
  uint64_t nth_ = 1;
};

class FailedCall final : public CallFault {
 public:
  FailedCall() : CallFault(48) {}
  bool draw(const FaultDraws& d) override {
    if (d.chance(200'000, 4)) at = 0;  // while the nodes create their files
    how_ = static_cast<How>(d.between(0, 3, 5) % 3);
    draw_calls(d, 8);
    return true;
  }
  std::string text() const override {
    return fmt::format("{} fails with {}", call_text(), kNames[static_cast<size_t>(how_)]);
  }
  void parameters(FaultParameters& p) override {
    CallFault::parameters(p);
    p.named("how", how_, kNames);
  }

 private:
  enum class How : uint8_t { kIo, kNoSpace, kNoMemory };
  static constexpr std::string_view kNames[] = {"EIO", "ENOSPC", "ENOMEM"};
  static constexpr ErrorCode kCodes[] = {ErrorCode::kIo, ErrorCode::kNoSpace, ErrorCode::kUnavailable};

  // Nodes take EIO from a read for damage, which not every disk may have. They must not take ENOMEM for damage.
  bool fits(KvFaults& /*run*/, uint32_t /*machine*/, const DiskCall& call) const override {
    return how_ == How::kNoSpace ? call.needs_space() : call.reads_file() == (how_ == How::kNoMemory);
  }
  Result<void> spring(KvFaults& run, uint32_t machine, const DiskCall& call) const override {
    if (call.verb == DiskCall::Verb::kSync) {
      run.machine(machine).disk().failures.next_sync = true;
      return {};
    }
    const auto failure = call.failure(kCodes[static_cast<size_t>(how_)]);
    run.world().trace().record(machine, "fault", failure.error().message);
    return failure;
  }

  How how_ = How::kIo;
};

class DamagedRead final : public CallFault {
 public:
  static constexpr bool kDamagesDisk = true;
  DamagedRead() : CallFault(6) {}
  bool draw(const FaultDraws& d) override {
    how_ = static_cast<How>(d.between(0, 5, 5) % 4);
    at_start_ = how_ != How::kMissing && d.chance(250'000, 4);
    if (!at_start_ && d.options["splits"] > 0 && d.chance(250'000, 12)) during_ = During::kSplit;
    if (!at_start_ && d.options["backups"] > 0 && d.chance(400'000, 13)) during_ = During::kBackup;
    if (during_ != During::kAnything) at /= 4;
    draw_calls(d, 16);
    return d.aim_at_damageable(*this);
  }
  std::string text() const override {
    static constexpr std::string_view kTexts[] = {"bit rot", "an unreadable sector", "EIO", "a missing file"};
    static constexpr std::string_view kWork[] = {"runs", "splits a shard", "serves a backup"};
    return fmt::format("{} of {} meets {} while the node {}", call_text(), name(), kTexts[static_cast<size_t>(how_)],
                       at_start_ ? "starts" : kWork[static_cast<size_t>(during_)]);
  }
  void parameters(FaultParameters& p) override {
    p.add("on", FaultParameters::Type::kServer, server);
    CallFault::parameters(p);
    static constexpr std::string_view kNames[] = {"rot", "unreadable", "EIO", "missing"};
    p.named("how", how_, kNames);
    p.add("at_start", FaultParameters::Type::kFlag, at_start_);
    static constexpr std::string_view kWork[] = {"anything", "split", "backup"};
    p.named("during", during_, kWork);
  }

 private:
  enum class How : uint8_t { kRot, kUnreadable, kError, kMissing };
  enum class During : uint8_t { kAnything, kSplit, kBackup };

  bool is_of_class(const DiskCall& call) const override {
    return during_ != During::kAnything || CallFault::is_of_class(call);
  }
  bool fits(KvFaults& run, uint32_t machine, const DiskCall& call) const override {
    if (machine != server || !call.reads_file()) return false;
    const std::string_view fiber = run.world().scheduler().current().name();
    if (during_ == During::kBackup && fiber != "connection") return false;  // loaders read for all other commands
    if (during_ == During::kSplit && !is_splitting(run.cluster().service(server))) return false;
    const bool starts = fiber == "process";
    if (starts != at_start_ || !run.host().may_damage(server) || !run.host().may_evict(server)) return false;
    const std::shared_ptr<Inode> file = run.machine(server).disk().tree().find(call.path);
    if (!file || !file->content.unsynced().empty()) return false;  // dirty pages are not read from the device
    if (how_ == How::kMissing)
      return call.verb == DiskCall::Verb::kOpen && call.path.starts_with(storage::kSortedDirectory);
    return how_ == How::kError || (call.bytes > 0 && call.offset < file->content.durable().size());
  }
  Result<void> spring(KvFaults& run, uint32_t /*machine*/, const DiskCall& call) const override {
    run.world().trace().record(server, "fault", call.text() + ": " + damage(run.machine(server).disk(), call));
    run.host().damaged(server, call.path);
    return how_ == How::kError ? call.failure(ErrorCode::kIo) : Result<void>();
  }
  std::string damage(DiskState& disk, const DiskCall& call) const {
    if (how_ == How::kError) return "input/output error";
    if (how_ == How::kMissing) {
      disk.file_system().remove(disk.tree().place(call.path));
      return "the file is missing";
    }
    FileContent& content = disk.tree().find(call.path)->content;
    const uint64_t end = std::min(call.offset + call.bytes, content.durable().size());
    const uint64_t offset = pick_offset(content.durable(), call.offset, end, choice_);
    if (how_ == How::kUnreadable) {
      content.make_unreadable(offset / kSector);
      return fmt::format("sector {} cannot be read", offset / kSector);
    }
    content.flip(offset, static_cast<uint8_t>(1U << choice_ % 8));
    content.evict();
    return fmt::format("bit rot in byte {}", offset);
  }

  How how_ = How::kRot;
  During during_ = During::kAnything;
  bool at_start_ = false;  // only reads of the process's first fiber; otherwise only those of the others
};

class CutFile final : public KvFault<> {
 public:
  static constexpr bool kDamagesDisk = true;
  bool draw(const FaultDraws& d) override {
    duration = d.lasting(1, 4000);
    choice_ = d.between(0, UINT64_MAX, 5);
    return d.aim_at_damageable(*this);
  }
  void strike(KvFaults& run) const override {
    if (!run.host().may_wipe(server) || !run.host().may_evict(server)) return run.spared(server);
    run.host().crash_for(server, CrashKind::kPowerLoss, duration);
    DiskState& disk = run.machine(server).disk();
    DiskImage image = image_of(disk.tree());
    image.erase("identity-copy");  // KvDamage tells a member by the size of this file
    const std::string path = pick_file(image, choice_);
    if (path.empty()) return run.damaged(server, {});
    const uint64_t size = pick_offset(*image[path], 0, image[path]->size(), choice_);
    DiskSync sync{disk.tree().find(path)};
    disk.file_system().truncate(sync.inode, size);
    disk.file_system().begin_sync(sync);
    disk.file_system().end_sync(sync);
    run.world().trace().record(server, "fault", fmt::format("{} ends after {} bytes", path, size));
    run.host().damaged(server, path);
  }
  std::string text() const override {
    return fmt::format("power loss {} for {}, with a file that has lost its end", name(), format_seconds(duration));
  }
  void parameters(FaultParameters& p) override {
    Fault::parameters(p);
    p.add("choice", FaultParameters::Type::kChoice, choice_);
  }

 private:
  uint64_t choice_ = 0;  // Chooses the file and the size.
};

class CopyForRecovery final : public KvFault<> {
 public:
  bool draw(const FaultDraws& d) override {
    survivors_ = uint64_t{1} << server;
    for (uint64_t more = d.between(0, 3, 4); more > 0; --more) survivors_ |= uint64_t{1} << d.server(10 + more);
    choice_ = d.between(0, UINT64_MAX, 5);
    during_split_ = d.options["splits"] > 0 && d.chance(500'000, 6);
    if (during_split_) at /= 4;
    return true;
  }
  void strike(KvFaults& run) const override {
    if (!during_split_) return run.copy_for_recovery(survivors_, choice_);
    constexpr uint64_t kCallsOfSplit = 16;
    run.cluster().disk_traps().lay([&run, self = *this, left = choice_ / 2 % kCallsOfSplit](
                                       uint32_t machine, const DiskCall&) mutable -> std::optional<Result<void>> {
      if ((self.survivors_ >> machine & 1) == 0 || !is_splitting(run.cluster().service(machine)) || left-- > 0)
        return std::nullopt;
      run.later(1, [&run, self] { run.copy_for_recovery(self.survivors_, self.choice_); });
      return Result<void>();
    });
  }
  std::string text() const override {
    return fmt::format("copy the disks of {}{}, to recover a cluster from them", names.of_set(survivors_),
                       during_split_ ? " during a split" : "");
  }
  void parameters(FaultParameters& p) override {
    p.add("survivors", FaultParameters::Type::kMachines, survivors_);
    p.add("during_split", FaultParameters::Type::kFlag, during_split_);
    p.add("choice", FaultParameters::Type::kChoice, choice_);
  }

 private:
  bool during_split_ = false;
  uint64_t survivors_ = 0;
  uint64_t choice_ = 0;  // Chooses the damage to the copies, the interruptions and the accepted losses.
};

// So many rounds cost a few milliseconds.
constexpr PlannedDrill kLogDrill{PlannedDrill::kLog, "a write-ahead log", 24};
constexpr PlannedDrill kNodeDrill{PlannedDrill::kNode, "a lone node", 3};
constexpr PlannedDrill kBackupDrill{PlannedDrill::kBackup, "backup and restore", 1};
constexpr PlannedDrill kPayloadDrill{PlannedDrill::kPayloads, "RESTORE", 8};
constexpr PlannedDrill kSpaceDrill{PlannedDrill::kSpace, "a full disk", 1};
constexpr PlannedDrill kCommitDrill{PlannedDrill::kCommit, "two-phase commit", 1};
constexpr PlannedDrill kRepairDrill{PlannedDrill::kRepairs, "repairs under load", 1};
constexpr PlannedDrill kRaceDrill{PlannedDrill::kRaces, "races", 3};

template <const PlannedDrill& kDrill>
class AddDrill final : public KvFault<> {
 public:
  bool draw(const FaultDraws& d) override {
    at = 0;  // Any fault ends a calm stretch, in which the cluster must meet stricter demands.
    choice_ = d.between(0, UINT64_MAX, 5);
    rounds_ = kDrill.rounds * (d.chance(200'000, 6) ? 2 : 1);
    return true;
  }
  void strike(KvFaults& run) const override { run.drills.push_back({kDrill.subject, kDrill.name, rounds_, choice_}); }
  std::string text() const override {
    return fmt::format("after the audit, a drill of {} with {} round{} of faults", kDrill.name, rounds_,
                       rounds_ == 1 ? "" : "s");
  }
  void parameters(FaultParameters& p) override {
    p.number("rounds", rounds_, 1, 10'000);
    p.add("choice", FaultParameters::Type::kChoice, choice_);
  }

 private:
  uint64_t rounds_ = 1;
  uint64_t choice_ = 0;
};

constexpr FaultKind kAimedDiskKinds[] = {
    fault_kind<FailedCall>(110, {"faults", "failed_calls", "", 0, 1000, 0, 6, "disk calls of any kind that fail"}),
    fault_kind<DamagedRead>(
        111, {"faults", "damaged_reads", "", 0, 1000, 0, 8, "damage to the bytes that a node is about to read"}),
    fault_kind<CutFile>(112, {"faults", "cut_files", "", 0, 1000, 0, 1, "power losses after which a file is shorter"}),
    fault_kind<CopyForRecovery>(
        113, {"faults", "recoveries", "", 0, 100, 0, 1, "copies of some disks from which a new cluster is recovered"}),
    fault_kind<AddDrill<kLogDrill>>(
        114, {"faults", "log_drills", "", 0, 1000, 0, 0, "series of crashes and damage for a write-ahead log alone"}),
    fault_kind<AddDrill<kNodeDrill>>(
        115, {"faults", "node_drills", "", 0, 1000, 0, 0, "series of crashes and failed calls for a node alone"}),
    fault_kind<AddDrill<kBackupDrill>>(
        116, {"faults", "backup_drills", "", 0, 1000, 0, 0, "series of failing backups and restores of a node alone"}),
    fault_kind<AddDrill<kPayloadDrill>>(
        117, {"faults", "payload_drills", "", 0, 1000, 0, 0, "series of intact and flawed payloads for RESTORE"}),
    fault_kind<AddDrill<kSpaceDrill>>(
        118, {"faults", "space_drills", "", 0, 1000, 0, 1, "times that a node alone must free space on a full disk",
              Spread::kSeldom, 0}),
    fault_kind<AddDrill<kCommitDrill>>(119, {"faults", "commit_drills", "", 0, 1000, 0, 0,
                                             "series of late messages and splits for two-phase commit alone"}),
    fault_kind<AddDrill<kRepairDrill>>(160, {"faults", "repair_drills", "", 0, 1000, 0, 0,
                                             "series of slow links and filled disks for three nodes under load"}),
    fault_kind<AddDrill<kRaceDrill>>(
        161, {"faults", "race_drills", "", 0, 1000, 0, 0, "series of races with any commands for a node alone"}),
};

}  // namespace

std::span<const FaultKind> kv_disk_kinds() { return kAimedDiskKinds; }

}  // namespace mneme::sim
