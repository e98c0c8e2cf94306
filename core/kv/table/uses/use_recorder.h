// Decides which lookups and writes of a table are uses of a key, as Valkey does, and notes them in the node's
// AccessTimes.
//
//   const UseRecorder::Command command(table.uses, spec, user);   // while the command's function runs
//
// Outside of a client's command, as in a sweep or a reshard, no key counts as used.
#pragma once

#include "core/kv/rows/command.h"
#include "core/kv/table/uses/access_times.h"

namespace mneme::kv {

// On whose behalf a command runs.
struct KeyUser {
  bool is_untouching = false;  // the client has sent CLIENT NO-TOUCH ON
  bool counts = true;          // false on all replicas but one, so that the counts of all nodes add up
};

inline bool touches_keys(const CommandSpec& spec, bool is_untouching) {
  return !spec.is(kInternal) && !spec.is(kInspects) && (!is_untouching || spec.is(kTouches));
}

class UseRecorder {
 public:
  explicit UseRecorder(AccessTimes& times) : times_(times) {}

  class Command {
   public:
    Command(UseRecorder& recorder, const CommandSpec& spec, KeyUser user) : recorder_(recorder) {
      recorder.is_of_client_ = !spec.is(kInternal);
      recorder.touches_ = touches_keys(spec, user.is_untouching);
      recorder.counts_ = user.counts;
      recorder.last_hash_ = 0;
    }
    ~Command() { recorder_.is_of_client_ = recorder_.touches_ = false; }
    Command(const Command&) = delete;
    Command& operator=(const Command&) = delete;

   private:
    UseRecorder& recorder_;
  };

  // All take an AccessTimes::hash_of(). A command may look at its key many times, which is one use.
  void note_use(uint64_t hash) {
    if (!touches_ || last_hash_ == hash) return;
    last_hash_ = hash;
    times_.note(hash, counts_);
  }
  void skip_use(uint64_t hash) { last_hash_ = hash; }  // Keeps the current command from counting a use of this key.
  void note_creation(uint64_t hash);
  // Call before the deletion. The key gets its count back when it is created again; otherwise LFU could evict a hot key
  // each time before its first read.
  void note_eviction(uint64_t hash);
  void note_deletion(uint64_t hash) { times_.forget(hash); }
  void note_restored(uint64_t hash, KeyUse use) {
    times_.set(hash, {use.idle_ticks, counts_ ? use.count : uint16_t{0}});
  }

 private:
  AccessTimes& times_;
  bool is_of_client_ = false;
  bool touches_ = false;
  bool counts_ = false;
  uint64_t last_hash_ = 0;  // The key that the current command has used last.
};

}  // namespace mneme::kv
