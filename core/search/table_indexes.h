// The indexes of one table: one for each of its definitions, as far as the node's room and guard admit them.
//
// An index follows single keys. If a snapshot, a split, FLUSHDB or SWAPDB changes the keys as a whole, a new one is
// built. No function suspends.
#pragma once

#include "core/kv/table/index_feed.h"
#include "core/search/open_searches.h"

namespace mneme::search {

class TableIndexes final : public kv::IndexFeed {
 public:
  struct Slot {
    std::shared_ptr<IndexRoom::Claim> claim;
    std::weak_ptr<FedIndex> last;  // The latest index of this slot. The IndexHost owns it.

    std::shared_ptr<FedIndex> index() const;  // Returns null if there is no index, or if it is discarded.
  };
  using Slots = std::map<std::string_view, Slot>;  // Keyed by views of the names in the claims.

  explicit TableIndexes(IndexHost& host) : host_(host), changes_(host.change_bytes) {}
  ~TableIndexes() override { discard_all(); }
  TableIndexes(const TableIndexes&) = delete;
  TableIndexes& operator=(const TableIndexes&) = delete;

  // Returns null if the table has no definitions.
  static const TableIndexes* of(const kv::Table& table) { return static_cast<TableIndexes*>(table.index_feed.get()); }
  const Slots& slots() const { return slots_; }

  // Call the next four between two log entries, and update() first. It gives the table a slot for each definition.
  static std::shared_ptr<TableIndexes> update(kv::Table& table, IndexHost& host);
  // Returns the index of that slot, which it may create, or null if the room or the guard does not admit it now.
  std::shared_ptr<FedIndex> provide(std::string_view name, const kv::Table& table);
  std::shared_ptr<const FedIndex::Step> add_step(FedIndex& index, kv::Table& table) {
    return index.add_step(table, changes_);
  }
  // Adds the steps that are due, and begins builds, whose cost it subtracts from `effort`. Returns false if `effort`
  // ran out first.
  bool add_steps(kv::Table& table, int64_t& effort);

  OpenSearches open_searches;

  void note_change(kv::Space space, std::string_view key) override;
  void note_transaction(uint64_t transaction, std::string_view key) override;

 private:
  // Identifies the set of keys that the indexes cover. If it changes, they are rebuilt.
  struct Origin {
    uint64_t lineage = 0;
    kv::Space space = 0;
    size_t slots = 0;
    uint64_t layout = 0;

    bool operator==(const Origin&) const = default;
  };

  void update_definitions(const kv::Table& table);
  void discard_all();
  void add_prefixes(const FedIndex& index);
  void renew_prefixes();
  bool is_indexed(std::string_view key) const;

  IndexHost& host_;
  Origin origin_;
  std::optional<uint64_t> library_changes_;
  Slots slots_;
  ChangeLog changes_;
  std::set<std::string, std::less<>> prefixes_;  // The prefixes of all indexes. None begins with another.
  size_t indexes_in_prefixes_ = 0;
  uint64_t last_transaction_ = 0;
};

}  // namespace mneme::search
