// What a run leaves behind: a hash over everything that happened, log lines, and how often each probe was reached.
//
// Trace hash: covers every event with its time and machine, every turn of a fiber, every decision made by
// World::choose(), and every byte of I/O. Equal hashes show that two runs were the same.
//
// Observation changes nothing: the hash is the same with and without a Recorder or callbacks.
#pragma once

#include <fmt/format.h>

#include <functional>
#include <map>
#include <set>
#include <string>
#include <string_view>
#include <vector>

#include "core/base/bytes.h"
#include "core/base/chance.h"
#include "core/base/hash.h"
#include "core/env/trace.h"
#include "sim/world/event.h"
#include "sim/world/memory_ledger.h"

namespace mneme::sim {

// Something that a power loss has undone on a machine's disk.
struct DiskLoss {
  std::string path;
  std::string what;          // "the folder etcd, with 4 files"
  std::string saved_by;      // "fsync of the data folder"
  bool ext4_keeps = false;   // after the same calls, at the same times
  std::string to_sync = {};  // the path of the file or folder in `saved_by`
};

// Receives the log lines of a run: those of its processes and faults and, at level kDebug, of its network and disks.
class Recorder {
 public:
  virtual ~Recorder() = default;
  // Called when a machine is added, before its first line.
  virtual void machine(uint32_t, std::string_view) {}
  // `actor` is the number of the machine, 0 for the world itself. `area` is a short literal, such as "net".
  virtual void line(WorldTime at, uint32_t actor, env::Level level, std::string_view area, std::string_view text) = 0;
  // Receives each line with the event that it reports, which may be kNone.
  virtual void event_line(const env::TraceEvent& /*event*/, WorldTime at, uint32_t actor, env::Level level,
                          std::string_view area, std::string_view text) {
    line(at, actor, level, area, text);
  }
  // Called at a power loss, for each thing that the machine's disk has lost.
  virtual void disk_loss(WorldTime /*at*/, uint32_t /*actor*/, const DiskLoss& /*loss*/) {}
};

class RunTrace {
 public:
  // `now`: the world's time, read for each event and line. `recorder`: null if nobody reads the lines.
  RunTrace(uint64_t seed, const WorldTime& now, Recorder* recorder)
      : now_(now), recorder_(recorder), hash_(mix(seed)) {}

  void fold_decision(uint64_t drawn) { hash_ = fold(hash_, drawn); }
  // `zeros` is the number of zero bytes that follow `bytes`: files are mostly zeros, and counting them is cheaper than
  // hashing them.
  void fold_bytes(EventKind kind, uint32_t actor, ByteView bytes, size_t zeros = 0) {
    hash_ = fold(hash_ + (static_cast<uint64_t>(kind) << 56) + (zeros << 16) + actor,
                 is_zero(bytes) ? bytes.size() : xxh3(bytes));
  }
  // An event or a fiber's turn begins.
  void begin_event(EventKind kind, uint32_t actor, uint64_t detail) {
    hash_ = fold(hash_ ^ static_cast<uint64_t>(now_), (static_cast<uint64_t>(kind) << 56) + (detail << 24) + actor);
    ++event_count_;
    kind_ = kind;
    actor_ = actor;
    if (after_event) after_event(event_count_, hash_);
  }
  // Called when an event or a fiber's turn begins, with its number (from 1) and the trace hash so far. Used by
  // `mneme sim --verify` and by `mneme replay` with --break or --at.
  std::function<void(uint64_t number, uint64_t hash)> after_event;
  uint64_t hash() const { return hash_; }
  uint64_t event_count() const { return event_count_; }
  // The event that began last, and the machine that it reaches; 0: the world.
  EventKind event_kind() const { return kind_; }
  uint32_t event_actor() const { return actor_; }

  void add_machine(uint32_t actor, std::string_view name) {
    if (recorder_) recorder_->machine(actor, name);
  }
  // For a part of the run that is not about its servers: lines have at most the level kInfo, and probes do not count.
  void set_aside(bool is_aside) { is_aside_ = is_aside; }
  bool recording() const { return recorder_ != nullptr; }
  void record(uint32_t actor, std::string_view area, std::string_view text, env::Level level = env::Level::kNotice) {
    if (recorder_) record_event({}, actor, area, text, level);
  }
  void record_event(const env::TraceEvent& event, uint32_t actor, std::string_view area, std::string_view text,
                    env::Level level = env::Level::kNotice) {
    if (!recorder_) return;
    const NotCounted not_counted;
    for (; !later_.empty() && later_.begin()->first <= now_; later_.erase(later_.begin()))
      recorder_->event_line({env::TraceEvent::kFaultOver}, later_.begin()->first, 0, env::Level::kNotice, "world",
                            later_.begin()->second);
    if (is_aside_)
      recorder_->event_line({}, now_, actor, level == env::Level::kDebug ? level : env::Level::kInfo, area, text);
    else
      recorder_->event_line(event, now_, actor, level, area, text);
  }
  void record_loss(uint32_t actor, const DiskLoss& loss) {
    record(actor, "disk", "loses " + loss.what, env::Level::kInfo);
    if (recorder_) recorder_->disk_loss(now_, actor, loss);
  }
  // Records a line of the world at a later time, for a fault that ends without an event. The Recorder receives the line
  // together with the first one that is recorded from then on.
  void record_later(WorldTime at, std::string text) {
    if (recorder_) later_.emplace(at, std::move(text));
  }
  void cancel_later_lines() { later_.clear(); }
  // Records a line at level kDebug. Formats it only if there is a Recorder.
  template <class... Args>
  void detail(uint32_t actor, std::string_view area, fmt::format_string<Args...> format, Args&&... args) {
    if (recorder_) record(actor, area, fmt::format(format, std::forward<Args>(args)...), env::Level::kDebug);
  }

  // The current fiber begins a step that involves its disk or the network. `what`: a literal such as "rename". `path`:
  // of the file, if there is one. `bytes`: of the message, if there is one.
  struct Step {
    std::string_view what;
    std::string_view path = {};
    size_t bytes = 0;
  };
  void step(const Step& step) {
    const NotCounted not_counted;
    if (after_step) after_step(step);
  }
  std::function<void(const Step&)> after_step;  // called in the middle of a process's work, like after_probe

  // Called just before a process changes a file; see MachineDisk::will_change(). True: a fault of this instant is about
  // to end the process.
  std::function<bool(uint32_t actor, const Step&)> before_change;

  void reached(Probe probe, uint32_t actor) {
    const NotCounted not_counted;
    if (is_aside_) return;
    ++probes_[static_cast<size_t>(probe)];
    if (after_probe) after_probe(probe, actor);
  }
  // Called when a process reaches a probe, in the middle of that process's work. So a fault that waits for the probe
  // must not strike here, but in an event or fiber of the world.
  std::function<void(Probe probe, uint32_t actor)> after_probe;
  // For probes of oracles: counts the run once, and triggers nothing.
  void note(Probe probe) { probes_[static_cast<size_t>(probe)] = 1; }
  uint64_t times_reached(Probe probe) const { return probes_[static_cast<size_t>(probe)]; }
  const ProbeCounts& probes() const { return probes_; }

  // Adds a sentence to the run's report, whatever the verdict: a limit of the simulation that the run has met.
  void remark(std::string sentence) { remarks_.insert(std::move(sentence)); }
  const std::set<std::string>& remarks() const { return remarks_; }

  // The faults that have struck so far, in words.
  void add_struck(std::string fault) { struck_.push_back(std::move(fault)); }
  const std::vector<std::string>& struck() const { return struck_; }

 private:
  const WorldTime& now_;
  Recorder* recorder_;
  std::multimap<WorldTime, std::string> later_;  // see record_later()
  uint64_t hash_;
  uint64_t event_count_ = 0;
  EventKind kind_{};    // see event_kind()
  uint32_t actor_ = 0;  // see event_actor()
  ProbeCounts probes_{};
  std::set<std::string> remarks_;
  std::vector<std::string> struck_;
  bool is_aside_ = false;
};

}  // namespace mneme::sim
