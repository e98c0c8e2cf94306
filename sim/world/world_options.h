// The options that every simulated system has: the network, the disks and the schedule of its world, and how long a run
// takes.
#pragma once

#include <span>

#include "sim/world/machine.h"
#include "sim/world/options.h"
#include "sim/world/world.h"

namespace mneme::sim {

// Columns: section, name, unit (or the names of the values from 0 on), lowest, highest, range of draws, description.
// clang-format off
#define MNEME_WORLD_OPTIONS(X)                                                                                         \
  X(workload, duration, "ms", 100, 86400000, 30000, 36000, "virtual time until faults end and everything is healed")   \
  X(network, latency, "us", 1, 10000000, 50, 2000, "minimum network latency")                                          \
  X(network, latency_tail, "us", 0, 10000000, 0, 40000, "maximum network latency, of one segment in fifty")            \
  X(network, split, "ppm", 0, 1000000, 0, 200000, "segments that arrive in two parts")                                 \
  X(network, crumble, "ppm", 0, 1000000, 0, 20000, "segments whose first bytes arrive one at a time")                  \
  X(network, coalesce, "ppm", 0, 1000000, 0, 200000, "segments that are held back and arrive with the next one")       \
  X(network, bandwidth, "KiB", 0, 10000000, 0, 20000, "bandwidth of a link in each direction, per second; 0: no limit")\
  X(disk, sync_latency, "us", 1, 1000000, 50, 6000, "minimum duration of a disk sync; small values are likelier")      \
  X(disk, sync_spread, "", 0, 1000, 0, 6, "maximum slowdown of a server's disk: 1 plus this factor")                   \
  X(disk, disk_blocks, "", 0, 1, 0, 1, "1: a disk operation stops all fibers of its process")                          \
  X(disk, short_reads, "ppm", 0, 1000000, 0, 100000, "reads that return fewer bytes than requested")                   \
  X(schedule, strategy, "fifo|random|pct|delay", 0, 3, 0, 3, "order of simultaneous events; see sim/world/schedule.h")       \
  X(schedule, depth, "", 1, 100, 1, 5, "depth of pct, budget of delay")                                                \
  X(schedule, stretch, "", 10, 1000000, 100, 3000, "steps after which pct and delay start again")                      \
  X(schedule, window, "us", 0, 1000000, 0, 1000, "time within which events count as simultaneous, except for fifo")    \
  X(schedule, compute, "us", 0, 10000, 0, 20, "CPU time of a fiber's turn on a server")                                \
  X(schedule, rarely, "ppm", 0, 1000000, 0, 500000, "share of BUGGIFY sites that are enabled")                         \
  X(schedule, stack, "KiB", 128, 65536, 128, 128, "size of a fiber's stack")                                                    \
  X(properties, heal_timeout, "ms", 1000, 600000, 20000, 20000, "virtual time in which a healed system must recover") \
  X(disk, file_system, "posix|ext4", 0, 1, 0, 0, "what survives a power loss without a sync; stock programs get ext4") \
  X(schedule, work_time, "percent", 0, 1000000, 100, 100, "share of its reported work for which a server is busy")
// clang-format on

enum class WorldOption : uint8_t {
#define MNEME_ROW(section, name, unit, lowest, highest, from, to, what) name,
  MNEME_WORLD_OPTIONS(MNEME_ROW)
#undef MNEME_ROW
};

std::span<const OptionSpec> specs_of(WorldOption);

// For OptionTable::Reconcile: draws what depends on another draw.
void reconcile_world(Options& drawn, const Options& asked, const Fate& fate);

WorldOptions world_options(const Options& options);
// Server `n`, from 1: its disk and its clocks differ from those of the others.
MachineOptions server_options(const Options& options, const Fate& fate, uint32_t n);

}  // namespace mneme::sim
