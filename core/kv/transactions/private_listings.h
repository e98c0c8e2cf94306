// Answers KEYS, SCAN, DBSIZE and the other listings for a unit that runs on its coordinator (private_run.h).
//
// The shards list their keys as they were before the unit. Each key that the unit has written or fetched is in its
// private table, so these correct the shards' reply. After SWAPDB the shards are asked for the other database, and
// after a flush not at all.
#pragma once

#include <optional>
#include <set>
#include <string>
#include <vector>

#include "core/kv/table/table.h"
#include "core/kv/transactions/private_run.h"

namespace mneme::kv {

class PrivateListings {
 public:
  // All references outlive this object.
  PrivateListings(Table& table, const PrivateUnit& unit, const FetchedKeys& fetched, std::optional<OutsideCall>& wanted)
      : table_(table), unit_(unit), fetched_(fetched), wanted_(wanted) {}

  // Appends the reply for the table's selected database. If the shards must be asked first, appends nothing and sets
  // `wanted`. May throw like Meter::check().
  void answer(const CommandSpec& spec, Args args, std::string& out);

 private:
  // A key about which the table knows more than the shards.
  struct OwnKey {
    std::string_view name;
    std::optional<Kind> before;  // Unset if the shards do not have the key.
    std::optional<Kind> now;
  };
  using Filter = std::function<bool(std::string_view name, Kind kind)>;

  std::optional<uint8_t> database_at_shards() const;  // Returns nullopt if the unit has flushed the database.
  std::optional<OwnKey> own_key(std::string_view name) const;
  std::vector<OwnKey> own_keys() const;  // The written keys of the selected database, sorted by name.
  // Returns the shards' reply, or `if_flushed` for a flushed database. Returns nullopt if the reply is not known yet,
  // or is an error, which is then appended to `out`.
  std::optional<std::string_view> ask_shards(std::vector<std::string> words, std::string_view if_flushed,
                                             std::string& out, size_t repetition = 0);
  // Returns the listed keys that still pass the filter. With `adds_new`, adds the own keys that pass it only after the
  // unit's writes.
  std::vector<std::string_view> corrected(const std::vector<std::string_view>& listed, const Filter& passes,
                                          bool adds_new) const;

  void count(Args args, const Filter& passes, std::string& out);
  void list_matching(Args args, std::string& out);
  void list_slot(Args args, std::string& out);
  void scan(Args args, std::string& out);
  void pick(Args args, std::string& out);
  void range(Args args, std::string& out);

  Table& table_;
  const PrivateUnit& unit_;
  const FetchedKeys& fetched_;
  std::optional<OutsideCall>& wanted_;
  size_t picks_ = 0;
};

}  // namespace mneme::kv
