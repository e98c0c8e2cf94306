// The indexes of one table: one for each of its definitions.
//
// An index follows single keys. If a snapshot, a split, FLUSHDB or SWAPDB changes the keys as a whole, a new one is
// built.
#pragma once

#include <list>

#include "core/kv/table/index_feed.h"
#include "core/search/fed_index.h"

namespace mneme::search {

// All indexes of a node. One that nothing else holds is left to be freed.
using AllIndexes = std::list<std::shared_ptr<FedIndex>>;

class TableIndexes final : public kv::IndexFeed {
 public:
  struct Slot {
    std::shared_ptr<const std::string> definition;
    std::shared_ptr<FedIndex> index;  // null: it was too large, and its memory is given back
    // As they were then; the room is the most that the attempt had.
    size_t room = 0;
    uint64_t table_bytes = 0;
  };
  using Slots = std::map<std::string, Slot, std::less<>>;

  // Between two entries: gives the table the indexes that its definitions call for. Null: it has none.
  static TableIndexes* update(kv::Table& table, IndexHost& host, AllIndexes& all);
  static const TableIndexes* of(const kv::Table& table) { return static_cast<TableIndexes*>(table.index_feed.get()); }

  const Slots& slots() const { return slots_; }
  void note_change(kv::Space space, std::string_view key) override;

 private:
  // Which keys the indexes are about.
  struct Origin {
    uint64_t lineage = 0;
    kv::Space space = 0;
    size_t slots = 0;

    bool operator==(const Origin&) const = default;
  };

  bool update_definitions(const kv::Table& table);
  bool update_slot(Slots::value_type& slot, const kv::Table& table, IndexHost& host, AllIndexes& all);

  Origin origin_;
  std::optional<uint64_t> library_changes_;
  Slots slots_;
  std::multimap<std::string_view, FedIndex*> by_prefix_;
  std::set<size_t> prefix_lengths_;
};

}  // namespace mneme::search
