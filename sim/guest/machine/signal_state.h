// Sets of signals, and which signals are pending for a thread. In a set, bit n - 1 is signal n.
#pragma once

#include <cstdint>
#include <optional>

namespace mneme::sim::guest {

constexpr uint64_t bit_of(int signal) { return uint64_t{1} << (signal - 1); }

// The cached signal state of one thread. Signals (kernel/signals.h) keeps it up to date.
struct SignalState {
  uint64_t own = 0;                      // pending for this thread
  uint64_t shared = 0;                   // pending for its process
  uint64_t blocked = 0;                  // only known if a signal is pending
  std::optional<uint64_t> ignored = {};  // Unset until Linux has been asked.
  uint64_t events = 0;                   // Process::signal_events when Linux was asked
  uint64_t time_slices = 0;              // Process::time_slices at that time
};

}  // namespace mneme::sim::guest
