// Clears and swaps whole databases (core/kv/state/spaces.h), and keeps what that replaces until the unit ends.
//
//   journal.add_database_step();   // so that the Journal calls undo_last() or commit() in due order
//   databases.clear(3);
#pragma once

#include <memory>
#include <set>
#include <vector>

#include "core/kv/stored/restore_mark.h"
#include "core/kv/stored/watch_history.h"
#include "core/kv/table/contents.h"
#include "core/kv/table/unit_context.h"

namespace mneme::kv {

class DatabaseJournal {
 public:
  // All arguments outlive this object.
  DatabaseJournal(Cache& cache, const UnitContext& context, TableContents& contents, WatchHistory& watch_history,
                  RestoreMark& restore_mark)
      : cache_(cache),
        context_(context),
        contents_(contents),
        watch_history_(watch_history),
        restore_mark_(restore_mark) {}

  void clear_all();
  void clear(uint8_t database);
  void swap_spaces(uint8_t a, uint8_t b);

  bool is_empty() const { return replaced_.empty(); }
  void undo_last();
  void commit();
  // The contents before the first clear_all() of the running unit; without one, the present contents.
  TableContents& committed() const;

 private:
  struct Replaced {
    std::unique_ptr<TableContents> contents;  // Set by clear_all().
    Spaces spaces;
    LogIndex swapped;                       // The earlier WatchHistory::swapped.
    Keyspaces::Taken keys;                  // Set by clear().
    std::set<ExpiryWindow::Item> expiries;  // Set by clear().
  };
  Replaced& begin_replacing();

  Cache& cache_;
  const UnitContext& context_;
  TableContents& contents_;
  WatchHistory& watch_history_;
  RestoreMark& restore_mark_;
  std::vector<Replaced> replaced_;  // one for each change, oldest first
};

}  // namespace mneme::kv
