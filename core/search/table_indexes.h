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
    std::weak_ptr<FedIndex> last;  // the host owns it

    std::shared_ptr<FedIndex> index() const;  // null: there is none, or it is discarded
  };
  using Slots = std::map<std::string_view, Slot>;  // by the names in their claims

  explicit TableIndexes(IndexHost& host) : host_(host), changes_(host.change_bytes) {}
  ~TableIndexes() override { discard_all(); }
  TableIndexes(const TableIndexes&) = delete;
  TableIndexes& operator=(const TableIndexes&) = delete;

  // Null: the table has no definitions.
  static const TableIndexes* of(const kv::Table& table) { return static_cast<TableIndexes*>(table.index_feed.get()); }
  const Slots& slots() const { return slots_; }

  // The next four are called between two entries, and update() first. It gives the table a slot for each definition.
  static std::shared_ptr<TableIndexes> update(kv::Table& table, IndexHost& host);
  // The index of that slot, which may be new. Null: it is not admitted now.
  std::shared_ptr<FedIndex> provide(std::string_view name, const kv::Table& table);
  std::shared_ptr<const FedIndex::Step> add_step(FedIndex& index, kv::Table& table) {
    return index.add_step(table, changes_);
  }
  // Adds the steps that are due, and begins builds, whose effort it subtracts. False: the effort was used up first.
  bool add_steps(kv::Table& table, int64_t& effort);

  OpenSearches open_searches;

  void note_change(kv::Space space, std::string_view key) override;
  void note_transaction(uint64_t transaction, std::string_view key) override;

 private:
  // Which keys the indexes are about.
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
  std::set<std::string, std::less<>> prefixes_;  // of all indexes; none begins with another
  size_t indexes_in_prefixes_ = 0;
  uint64_t last_transaction_ = 0;
};

}  // namespace mneme::search
