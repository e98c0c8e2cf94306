// Fate makes every nondeterministic decision of a simulation as a hash of (seed, site, cause).
//
// The site (Choice) is the kind of decision; the cause (a, b, c) is what the decision is about: "segment 7 of
// connection 3", "sector 12 of file 4", "item 5 of the fault plan". Where no better name exists, decisions are numbered
// by time (TimedCount). Because nothing is drawn from a stream, removing one fault, operation or node leaves nearly all
// other decisions unchanged. So failures can be shrunk, and new sites do not change old seeds. All arithmetic is on
// integers.
#pragma once

#include <algorithm>
#include <bit>
#include <cstdint>

#include "core/base/hash.h"
#include "core/base/time.h"

namespace mneme::sim {

// The kinds of decision. Their values are part of every recorded seed, so only append. Draws that core makes
// (Site in core/base/chance.h) use kCore.
enum class Choice : uint32_t {
  kCore = 1,
  kCoreRarelyEnabled,
  kCoreRarelyFires,
  kSegmentLatency = 10,
  kSegmentTail,
  kSegmentSplit,
  kSegmentSplitAt,
  kConnectLatency,
  kRetransmitDelay,  // unused
  kGiveUpAfter,      // unused
  kSegmentCrumble,
  kSegmentCoalesce,
  kDatagram,
  kDiskLatency = 30,
  kDiskTail,
  kTornSector,
  kTornSize,
  kTornEntry,
  kFailedSyncSector,
  kDamagePlace,
  kDamageBits,
  kClockDrift = 50,
  kWallOffset,
  kJobDelay = 55,
  kJobTail,
  kScheduleRank = 60,
  kSchedulePriority,
  kSchedulePoint,
  kPlan = 100,       // scenarios: workload and fault plan
  kOperation = 101,  // scenarios: client operations
  kSwarm = 102,      // scenarios: options that the scenario file leaves open
  kClient = 103,
  kMachine = 104,     // scenarios: differences between machines
  kStrayWrite = 120,  // disk: the sectors that a lost or misdirected write covers
  kShortRead,
  kBrokenPromise,    // disk: whether a power loss drops everything that lying syncs reported as durable
  kLateWrite = 125,  // disk: whether a write takes effect when it begins or when it ends
  kBranch = 130,     // the seed after a branch; see World::branch
};

class Fate {
 public:
  explicit Fate(uint64_t seed) : seed_(mix(seed + 0x9e3779b97f4a7c15u)), runtime_seed_(seed_), number_(seed) {}

  // The seed as it was given, for decisions that consecutive seeds divide among themselves.
  uint64_t number() const { return number_; }

  // Makes all later decisions anew, except those about options, machines and the plan of faults and operations. `nth`
  // selects one of many ways to go on.
  void redraw(uint64_t nth) { runtime_seed_ = mix(fold(seed_, nth)); }

  uint64_t draw(Choice choice, uint64_t a = 0, uint64_t b = 0, uint64_t c = 0) const {
    const bool planned = choice >= Choice::kPlan && choice <= Choice::kMachine;
    uint64_t state = (planned ? seed_ : runtime_seed_) ^ (static_cast<uint64_t>(choice) << 40);
    state = fold(state, a);
    state = fold(state, b + 0x632be59bd9b4e019u);
    return mix(fold(state, c + 0x9fb21c651e98df25u));
  }
  // Uniform in [low, high].
  uint64_t between(uint64_t low, uint64_t high, Choice choice, uint64_t a = 0, uint64_t b = 0, uint64_t c = 0) const {
    return low + scale(draw(choice, a, b, c), high - low + 1);
  }
  // In [low, high], so that each doubling of `low` is equally likely: 1 to 10 about as often as 100 to 1,000.
  uint64_t magnitude(uint64_t low, uint64_t high, Choice choice, uint64_t a = 0, uint64_t b = 0, uint64_t c = 0) const {
    if (low == high) return low;
    low = std::max<uint64_t>(low, 1);
    const auto doublings = static_cast<uint64_t>(std::bit_width(high / low));
    for (uint64_t bits = draw(choice, a, b, c);; bits = mix(bits + 1)) {
      const uint64_t from = low << scale(bits, doublings);
      const uint64_t value = from + scale(bits << 16, std::min(from, high - low + 1));
      if (value <= high) return value;
    }
  }
  // True with a probability given in parts per million.
  bool chance(uint32_t ppm, Choice choice, uint64_t a = 0, uint64_t b = 0, uint64_t c = 0) const {
    return ppm != 0 && scale(draw(choice, a, b, c), 1'000'000) < ppm;
  }

  // Maps 64 random bits to [0, n) for n > 0; n = 0 stands for 2^64.
  static uint64_t scale(uint64_t bits, uint64_t n) {
    return n == 0 ? bits : static_cast<uint64_t>((static_cast<unsigned __int128>(bits) * n) >> 64);
  }

 private:
  uint64_t seed_;
  uint64_t runtime_seed_;  // of latencies, timers, the schedule and disk damage
  uint64_t number_;
};

// Numbers the decisions about one thing, such as a connection, by time: by the window in which a decision is made, and
// its place among those of the window. If something is left out of a run, a running count would give all later
// decisions other numbers. These numbers are the same again from the next window on.
class TimedCount {
 public:
  static constexpr unsigned kOften = 20;   // windows of 2^20 ns, 1 ms: for decisions made many times per second
  static constexpr unsigned kRarely = 27;  // windows of 2^27 ns, 134 ms

  // The number of the window at `now`, the world's time in ns. By itself, it names decisions that hold for a while.
  static constexpr uint64_t window(int64_t now, unsigned window_bits) {
    return static_cast<uint64_t>(now) >> window_bits;
  }

  constexpr explicit TimedCount(unsigned window_bits = kOften) : window_bits_(window_bits) {}
  uint64_t next(int64_t now) {
    if (const uint64_t current = window(now, window_bits_); current != window_) {
      window_ = current;
      place_ = 0;
    }
    return (window_ << 12) + ++place_;
  }

 private:
  unsigned window_bits_;
  uint64_t window_ = 0;
  uint64_t place_ = 0;
};

}  // namespace mneme::sim
