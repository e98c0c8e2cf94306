// Faults that last for many timeouts, and leave a server sick instead of dead: the server still answers others.
//
// Only one of them is under way at a time, and by default only among three or more servers, so a healthy majority
// remains. A system should serve its clients meanwhile. No seed draws these kinds unless its scenario asks for them.
#include <fmt/format.h>

#include "core/base/text.h"
#include "sim/faults/faults.h"
#include "sim/world/network.h"

namespace mneme::sim {

bool LastingFault::draw(const FaultDraws& d) {
  const auto least = static_cast<uint64_t>(d.options["sick_for"]);
  duration = static_cast<WorldTime>(d.between(least, least + least / 2, 2)) * kMillisecond;
  return d.targets.servers >= 3 || !d.targets.keeps_majority;
}

void LastingFault::strike(Faults& run) const {
  if (run.lasting_fault()) return run.harmless(server, "another server is sick, so nothing happens");
  run.begin_lasting(*this);
  begin(run);
}

namespace {

// Gives a member of DiskFailures another value while the fault lasts.
template <class T>
void fail_disk(Faults& run, const Fault& fault, T DiskFailures::* member, T value) {
  DiskFailures& failures = run.machine(fault.server).disk().failures;
  failures.*member = value;
  run.when_over(fault, [&failures, member] { failures.*member = DiskFailures().*member; });
}

class HungSyncs final : public LastingFault {
 public:
  bool draw(const FaultDraws& d) override {
    stops_all_ = d.chance(500'000, 5);
    return LastingFault::draw(d);
  }
  std::string text() const override {
    return fmt::format("syncs of {} hang for {}{}", name(), format_seconds(duration),
                       stops_all_ ? ", and so do all operations after the first of them" : "");
  }
  void parameters(FaultParameters& p) override {
    Fault::parameters(p);
    p.add("stops_all", FaultParameters::Type::kFlag, stops_all_);
  }

 private:
  void begin(Faults& run) const override {
    using enum DiskFailures::Hang;
    fail_disk(run, *this, &DiskFailures::hang, stops_all_ ? kSyncsAndLater : kSyncs);
  }

  bool stops_all_ = false;
};

class HungReads final : public LastingFault {
 public:
  std::string text() const override {
    return fmt::format("reads from the disk of {} hang for {}", name(), format_seconds(duration));
  }

 private:
  void begin(Faults& run) const override { fail_disk(run, *this, &DiskFailures::hang, DiskFailures::Hang::kReads); }
};

class CrawlingDisk final : public LastingFault {
 public:
  bool draw(const FaultDraws& d) override {
    factor_ = 100;
    return LastingFault::draw(d);
  }
  std::string text() const override {
    return fmt::format("disk of {} crawls, {} times slower, for {}", name(), factor_, format_seconds(duration));
  }
  void parameters(FaultParameters& p) override {
    Fault::parameters(p);
    p.number("factor", factor_, 1, 10'000);
  }

 private:
  void begin(Faults& run) const override { fail_disk(run, *this, &DiskFailures::slowness, factor_); }

  uint32_t factor_ = 1;
};

// Another program fills the disk, and also takes all space that the server frees.
class FilledDisk final : public LastingFault {
 public:
  std::string text() const override {
    return fmt::format("another program fills the disk of {} for {}", name(), format_seconds(duration));
  }

 private:
  void begin(Faults& run) const override { fail_disk(run, *this, &DiskFailures::space, uint64_t{0}); }
};

class BrokenLink final : public LastingFault {
 public:
  bool draw(const FaultDraws& d) override {
    if (!LastingFault::draw(d) || d.targets.servers < 2) return false;
    peer = static_cast<uint32_t>(server + d.between(0, d.targets.servers - 2, 4)) % d.targets.servers + 1;
    both_ways_ = d.chance(500'000, 5);
    return true;
  }
  std::string text() const override {
    return fmt::format("link {} {} {} is broken for {}", name(), both_ways_ ? "<->" : "->", names.of(peer),
                       format_seconds(duration));
  }
  void parameters(FaultParameters& p) override {
    Fault::parameters(p);
    p.add("with", FaultParameters::Type::kServer, peer);
    p.add("both_ways", FaultParameters::Type::kFlag, both_ways_);
  }

 private:
  void begin(Faults& run) const override {
    const WorldTime until = run.until(*this);
    run.network().block(server, peer, until);
    if (both_ways_) run.network().block(peer, server, until);
  }

  bool both_ways_ = false;
};

// The process runs for a hundredth of each period, as under a tight CPU quota or on a machine that swaps.
class Starvation final : public LastingFault {
 public:
  bool draw(const FaultDraws& d) override {
    period_ = static_cast<WorldTime>(d.magnitude(200, 1500, 5)) * kMillisecond;
    return LastingFault::draw(d);
  }
  std::string text() const override {
    return fmt::format("{} is starved for {}: it runs for 1 % of every {}", name(), format_seconds(duration),
                       format_seconds(period_));
  }
  void parameters(FaultParameters& p) override {
    Fault::parameters(p);
    p.add("period", FaultParameters::Type::kTime, period_);
  }

 private:
  void begin(Faults& run) const override { starve(run, server, std::max(period_, kMillisecond), run.until(*this)); }
  static void starve(Faults& run, uint32_t server, WorldTime period, WorldTime end) {
    const WorldTime now = run.world().now();
    if (now >= end) return;
    run.machine(server).cpu().pause_until(std::min(now + period - period / 100, end));
    run.later(period, [&run, server, period, end] { starve(run, server, period, end); });
  }

  WorldTime period_ = 0;
};

constexpr FaultKind kLastingFaults[] = {
    fault_kind<HungSyncs>(
        120, {"faults", "hung_syncs", "", 0, 1000, 0, 0, "lasting: a server's syncs hang"},
        {"faults", "sick_for", "ms", 1, 86400000, 10000, 10000, "a lasting fault takes 1 to 1.5 times as long"}),
    fault_kind<HungReads>(121, {"faults", "hung_reads", "", 0, 1000, 0, 0, "lasting: a server's reads of files hang"}),
    fault_kind<CrawlingDisk>(122,
                             {"faults", "crawling_disks", "", 0, 1000, 0, 0, "lasting: a disk is 100 times slower"}),
    fault_kind<FilledDisk>(123, {"faults", "filled_disks", "", 0, 1000, 0, 0, "lasting: another program fills a disk"}),
    fault_kind<BrokenLink>(124, {"faults", "broken_links", "", 0, 1000, 0, 0,
                                 "lasting: a link between two servers fails, one or both ways"}),
    fault_kind<Starvation>(125, {"faults", "starvations", "", 0, 1000, 0, 0, "lasting: a process gets 1 % of a CPU"}),
};

}  // namespace

std::span<const FaultKind> lasting_faults() { return kLastingFaults; }

}  // namespace mneme::sim
