// Changes the fields of a table's collections, and decides their form.
//
// A collection begins packed in its record, and becomes large for good when it outgrows that form. A large collection
// has a head in its record, and Fields. It is paged, or flat in old data. What only that form needs, such as
// convert(), is in core/kv/old/flat_collection.cc.
//
// All functions may throw or suspend like those of Store (core/kv/table/store.h), and write nothing after a miss.
#pragma once

#include <functional>
#include <optional>
#include <string_view>
#include <utility>

#include "core/kv/table/collection_view.h"
#include "core/kv/table/journal.h"
#include "core/kv/table/pager.h"
#include "core/kv/table/residency.h"

namespace mneme::kv {

class CollectionWriter {
 public:
  // All arguments outlive this object.
  CollectionWriter(Cache& cache, UnitContext& context, TableContents& contents, Residency& residency, Pager& pager,
                   Journal& journal)
      : cache_(cache),
        context_(context),
        contents_(contents),
        residency_(residency),
        pager_(pager),
        journal_(journal) {}

  // Store describes these five.
  bool set_field(const HashedKey& key, Type type, std::string_view name, std::string_view value);
  bool erase_field(const HashedKey& key, std::string_view name);
  void set_timed_field(const HashedKey& key, std::string_view name, std::optional<std::string_view> value,
                       int64_t deadline_ms);
  void fill(const HashedKey& key, Type type, size_t count, const std::function<FieldView(size_t)>& field);
  bool erase_ranks(const HashedKey& key, size_t begin, size_t end);

  void convert(const HashedKey& key);  // see Table
  // Replaces `old` by a large collection of a new generation, with the fields of `source` outside a range of ranks.
  void write_large(const HashedKey& key, Record* old, const CollectionView& source, int64_t expire_at_ms,
                   std::pair<size_t, size_t> left_out = {});

  // Like write_large(), with the fields that add(builder) passes to add_field(). `length` is set only for a string.
  void write_new(const HashedKey& key, Record* old, Type type, int64_t expire_at_ms, uint64_t length,
                 const std::function<void(FieldsBuilder&)>& add);
  void add_field(FieldsBuilder& fields, FieldView field);
  // Sets a field of a large value, or removes it. Returns whether the number of fields has changed.
  bool change_field(const HashedKey& key, Record& record, std::string_view name, std::optional<std::string_view> value);

 private:
  // A change of one field of a hash.
  struct TimedChange {
    std::string_view name;
    std::optional<std::string_view> value;  // If unset, the field is removed, unless keeps_value is true.
    int64_t deadline_ms = 0;
    bool keeps_value = false;
  };
  bool change_timed(const HashedKey& key, Record* old, const TimedChange& change);
  bool change_packed_timed(const HashedKey& key, Record* old, const TimedChange& change);
  bool change_large_timed(const HashedKey& key, Record& record, const TimedChange& change, int64_t old_deadline_ms);
  void exchange_deadline_item(Fields& fields, FieldView item, bool is_added);
  enum class Effect : uint8_t { kNone, kReplaced, kCounted };
  Effect exchange_field(const HashedKey& key, Fields& fields, CollectionHead& head, std::string_view name,
                        std::optional<std::string_view> value);
  void write(const HashedKey& key, Record* old, const Value& value);
  bool erase(const HashedKey& key);
  bool change_packed(const HashedKey& key, Record* old, Type type, std::string_view name,
                     std::optional<std::string_view> value);
  Fields* finish(FieldsBuilder& builder);
  void make_paged(const HashedKey& key, Fields& fields, uint64_t serial);
  void convert_if_flat(const HashedKey& key, Fields& fields, CollectionHead& head, size_t name_bytes = 0);
  void write_head(const HashedKey& key, Record* old, Fields& fields, CollectionHead head, int64_t expire_at_ms);
  bool keep_rest(const HashedKey& key, Record& record, size_t begin, size_t end);
  void cut(const HashedKey& key, Record& record, size_t begin, size_t end);

  Cache& cache_;
  UnitContext& context_;
  TableContents& contents_;
  Residency& residency_;
  Pager& pager_;
  Journal& journal_;
};

}  // namespace mneme::kv
