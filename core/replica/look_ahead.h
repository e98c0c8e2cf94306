// Starts to load the keys of log entries as soon as the entries are appended, and pins them until the entries are
// applied.
//
// So the reads of many entries overlap, with each other and with replication. Applying is right without this, only
// slower.
#pragma once

#include <deque>
#include <functional>
#include <memory>

#include "core/raft/log.h"
#include "core/replica/loader.h"
#include "core/store/recount.h"

namespace mneme::replica {

class LookAhead {
 public:
  explicit LookAhead(Loader& loader) : loader_(loader) {}

  // Unpins the keys of applied entries, and looks at further entries of the log, as far as Tuning::look_ahead_keys
  // allows. `loaded` is called whenever is_loading() has become false for one of them.
  void advance(const raft::EntryLog& log, const std::shared_ptr<kv::StateMachine>& machine,
               const std::function<void()>& loaded);
  // Call when the entries from `index` on have been replaced, or the state machine has.
  void forget_from(LogIndex index);
  bool is_loading(LogIndex index) const;

 private:
  friend Recount;

  struct Wanted {
    LogIndex index;
    std::shared_ptr<kv::Demand> demand;
  };

  Loader& loader_;
  std::deque<Wanted> wanted_;  // ascending
  size_t pinned_keys_ = 0;     // The total over wanted_.
  LogIndex next_;              // the first entry that was not looked at
};

}  // namespace mneme::replica
