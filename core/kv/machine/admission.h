// Decides, before a unit of a log entry runs, whether the shard has all of its named keys and none is locked.
//
//   const Admission admission(store, reader, meta, args);
//   admission.check_slots();     // unless the shard has all slots
//   admission.check_restore();   // unless an earlier check has refused the unit
//   admission.check_locks();     // likewise
#pragma once

#include "core/kv/entries/batch.h"
#include "core/kv/executor/blocker.h"

namespace mneme::kv {

// Returns the row of a command in a log entry, or null if the command is invalid.
inline const CommandSpec* find_spec(Args args) {
  std::string ignored;
  return store_commands().check(args, ignored, Sender::kNode);
}
inline bool ends_unit(const CommandMeta& meta) {
  return !(meta.flags & kInTransaction) || (meta.flags & kLastOfTransaction);
}
// Whether the shard has the slots of all keys of the command. `args` passed check().
[[nodiscard]] bool serves(const Store& store, const CommandSpec& spec, Args args);

class Admission {
 public:
  // `meta` and `args` are the unit's first command, which `rest` has just read. All stay unchanged during the calls.
  Admission(Store& store, const BatchReader& rest, const CommandMeta& meta, Args args)
      : store_(store), rest_(rest), meta_(meta), args_(args) {}

  Refusal check_slots() const;
  Refusal check_restore() const;  // Call this only while the shard is loading a backup.
  // If one of the unit's keys is locked, reserves all of them. Otherwise ends their reservations.
  Refusal check_locks() const;
  SlotUse slots() const;

 private:
  template <class Fn>
  void visit(Fn fn) const;

  Store& store_;
  const BatchReader& rest_;
  const CommandMeta& meta_;
  const Args args_;
};

}  // namespace mneme::kv
