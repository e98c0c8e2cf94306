// Faults of disks (sim/world/disk_state.h has the fault model). Kinds that damage a disk for good strike only servers
// whose disk may be damaged.
#include <fmt/format.h>

#include "core/base/text.h"
#include "sim/faults/faults.h"

namespace mneme::sim {

namespace {

class FailSync final : public Fault {
 public:
  bool draw(const FaultDraws&) override { return true; }
  void strike(Faults& run) const override { run.machine(server).disk().failures.next_sync = true; }
  std::string text() const override { return fmt::format("next sync of {} fails", name()); }
};

class Rot final : public Fault {
 public:
  static constexpr bool kDamagesDisk = true;
  bool draw(const FaultDraws& d) override { return d.aim_at_damageable(*this); }
  void strike(Faults& run) const override {
    if (!run.host().may_damage(server)) return run.spared(server);
    run.damaged(server, run.machine(server).disk().rot(item));
  }
  std::string text() const override { return fmt::format("bit rot on {}", name()); }
};

class ReadError final : public Fault {
 public:
  static constexpr bool kDamagesDisk = true;
  bool draw(const FaultDraws& d) override { return d.aim_at_damageable(*this); }
  void strike(Faults& run) const override {
    if (!run.host().may_damage(server)) return run.spared(server);
    run.damaged(server, run.machine(server).disk().make_unreadable(item));
  }
  std::string text() const override { return fmt::format("unreadable sector on {}", name()); }
};

class TailRot final : public Fault {
 public:
  static constexpr bool kDamagesDisk = true;
  bool draw(const FaultDraws& d) override { return duration = d.lasting(1, 4000), d.aim_at_damageable(*this); }
  void strike(Faults& run) const override {
    if (!run.host().may_damage(server)) return run.spared(server);
    // Damage before the power loss, which empties the cache: otherwise the next process would not read it.
    run.damaged(server, run.machine(server).disk().rot_last_written(item));
    run.host().crash_for(server, CrashKind::kPowerLoss, duration);
  }
  std::string text() const override {
    return fmt::format("power loss {} for {}, with bit rot in its last write", name(), format_seconds(duration));
  }
};

// The power loss empties the page cache, which would hide the damage.
class BadBlock final : public Fault {
 public:
  static constexpr bool kDamagesDisk = true;
  bool draw(const FaultDraws& d) override {
    duration = d.lasting(1, 4000);
    how_ = static_cast<DiskState::BlockDamage>(d.between(0, 2, 5));
    whole_page_ = d.chance(750'000, 6);
    return d.aim_at_damageable(*this);
  }
  void strike(Faults& run) const override {
    if (!run.host().may_damage(server)) return run.spared(server);
    run.damaged(server, run.machine(server).disk().damage_block(item, bytes(), how_));
    run.host().crash_for(server, CrashKind::kPowerLoss, duration);
  }
  std::string text() const override {
    return fmt::format("power loss {} for {}, with a damaged block of {} bytes", name(), format_seconds(duration),
                       bytes());
  }
  void parameters(FaultParameters& p) override {
    Fault::parameters(p);
    static constexpr std::string_view kNames[] = {"garbage", "zeros", "unreadable"};
    p.named("how", how_, kNames);
    p.add("whole_page", FaultParameters::Type::kFlag, whole_page_);
  }

 private:
  uint64_t bytes() const { return whole_page_ ? FileContent::kPage : kSector; }

  DiskState::BlockDamage how_ = DiskState::BlockDamage::kGarbage;
  bool whole_page_ = false;
};

class MissingFiles final : public Fault {
 public:
  static constexpr bool kDamagesDisk = true;
  bool draw(const FaultDraws& d) override {
    duration = d.lasting(1, 4000);
    files_ = static_cast<uint32_t>(d.between(1, d.between(1, 4, 5), 6));
    return d.aim_at_damageable(*this);
  }
  void strike(Faults& run) const override {
    // A new system has so few files that all may be lost.
    if (!run.host().may_wipe(server)) return run.spared(server);
    run.host().crash_for(server, CrashKind::kPowerLoss, duration);
    for (uint32_t i = 0; i < files_; ++i) run.damaged(server, run.machine(server).disk().lose_file(item));
  }
  std::string text() const override {
    return fmt::format("power loss {} for {}, with {} missing file{}", name(), format_seconds(duration), files_,
                       files_ == 1 ? "" : "s");
  }
  void parameters(FaultParameters& p) override {
    Fault::parameters(p);
    p.number("files", files_, 1, 100);
  }

 private:
  uint32_t files_ = 1;
};

class Wipe final : public Fault {
 public:
  static constexpr bool kDamagesDisk = true;
  bool draw(const FaultDraws& d) override { return duration = d.lasting(1, 4000), d.aim_at_damageable(*this); }
  void strike(Faults& run) const override {
    if (!run.host().may_wipe(server)) return run.spared(server);
    run.host().wipe(server, duration);
  }
  std::string text() const override {
    return fmt::format("wipe the disk of {}, restart after {}", name(), format_seconds(duration));
  }
};

class FullDisk final : public Fault {
 public:
  bool draw(const FaultDraws& d) override { return duration = d.lasting(100, 6000), true; }
  void strike(Faults& run) const override {
    DiskState& disk = run.machine(server).disk();
    disk.failures.full = true;
    run.when_over(*this, [&disk] { disk.failures.full = false; });
  }
  std::string text() const override { return fmt::format("disk of {} full for {}", name(), format_seconds(duration)); }
};

class SlowDisk final : public Fault {
 public:
  bool draw(const FaultDraws& d) override {
    duration = d.lasting(100, 5000);
    factor_ = static_cast<uint32_t>(d.between(3, 40, 5));
    return true;
  }
  void strike(Faults& run) const override {
    DiskState& disk = run.machine(server).disk();
    disk.failures.slowness = factor_;
    run.when_over(*this, [&disk] { disk.failures.slowness = 1; });
  }
  std::string text() const override {
    return fmt::format("disk of {} {} times slower for {}", name(), factor_, format_seconds(duration));
  }
  void parameters(FaultParameters& p) override {
    Fault::parameters(p);
    p.number("factor", factor_, 1, 1000);
  }

 private:
  uint32_t factor_ = 1;
};

class HungDisk final : public Fault {
 public:
  bool draw(const FaultDraws& d) override { return duration = d.lasting(10, 4000), true; }
  void strike(Faults& run) const override {
    DiskState& disk = run.machine(server).disk();
    disk.failures.hung = true;
    run.when_over(*this, [&disk] { disk.failures.hung = false; });
  }
  std::string text() const override { return fmt::format("disk of {} hangs for {}", name(), format_seconds(duration)); }
};

// Delays one disk operation. Other fibers run on, so the waiting fiber resumes in a changed state.
class DiskStall final : public Fault {
 public:
  bool draw(const FaultDraws& d) override { return duration = d.lasting(5, 2000), true; }
  void strike(Faults& run) const override {
    Machine::Process* process = run.machine(server).process();
    if (!process) return run.harmless(server, "no process runs there");
    process->disk->stall_last(run.until(*this));
  }
  std::string text() const override {
    return fmt::format("the current disk operation of {} stalls for {}", name(), format_seconds(duration));
  }
};

class Evict final : public Fault {
 public:
  bool draw(const FaultDraws&) override { return true; }
  void strike(Faults& run) const override {
    if (!run.host().may_evict(server)) return run.spared(server);
    run.world().trace().record(server, "fault", run.machine(server).disk().evict());
  }
  std::string text() const override { return fmt::format("evict the page cache of {}", name()); }
};

constexpr FaultKind kDiskFaults[] = {
    fault_kind<FailSync>(9, {"faults", "failed_syncs", "", 0, 1000, 0, 2, "syncs that fail"}),
    fault_kind<Rot>(10, {"faults", "rots", "", 0, 1000, 0, 2, "sectors with bit rot"}),
    fault_kind<ReadError>(11, {"faults", "read_errors", "", 0, 1000, 0, 1, "sectors that cannot be read"}),
    fault_kind<TailRot>(28, {"faults", "tail_rots", "", 0, 1000, 0, 8, "power losses with bit rot in the last write"}),
    fault_kind<BadBlock>(
        60, {"faults", "bad_blocks", "", 0, 1000, 0, 0, "power losses with a damaged block of 512 or 4,096 bytes"}),
    fault_kind<MissingFiles>(
        61, {"faults", "missing_files", "", 0, 1000, 0, 0, "power losses after which files are missing"}),
    fault_kind<Wipe>(21, {"faults", "wipes", "", 0, 100, 0, 1, "disks wiped, within the limits of the regime"}),
    fault_kind<FullDisk>(12, {"faults", "full_disks", "", 0, 1000, 0, 1, "times that a disk is full for a while"}),
    fault_kind<SlowDisk>(13, {"faults", "slow_disks", "", 0, 1000, 0, 2, "times that a disk is slow for a while"}),
    fault_kind<HungDisk>(26,
                         {"faults", "hung_disks", "", 0, 1000, 0, 1, "times that a disk does not answer for a while"}),
    fault_kind<DiskStall>(53, {"faults", "disk_stalls", "", 0, 1000, 0, 0, "disk operations that later ones overtake"}),
    fault_kind<Evict>(27, {"faults", "evictions", "", 0, 1000, 0, 4, "times that a page cache drops its clean pages"}),
};

}  // namespace

std::span<const FaultKind> disk_faults() { return kDiskFaults; }

}  // namespace mneme::sim
