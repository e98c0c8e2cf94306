// Changes the fields of a table's collections, and decides their form.
//
// A collection begins packed in its record, and becomes large for good when it outgrows that form. A large collection
// has a head in its record, Fields in memory, and an entry for each field in the runs; a write changes all three.
//
// All functions may throw or suspend like those of Store (core/kv/store.h), and write nothing after a miss.
#pragma once

#include <functional>
#include <optional>
#include <string_view>
#include <utility>

#include "core/kv/collection_view.h"
#include "core/kv/table/journal.h"
#include "core/kv/table/residency.h"

namespace mneme::kv {

class CollectionWriter {
 public:
  // All arguments outlive this object.
  CollectionWriter(Cache& cache, UnitContext& context, TableContents& contents, Residency& residency, Journal& journal)
      : cache_(cache), context_(context), contents_(contents), residency_(residency), journal_(journal) {}

  // Store describes these four.
  bool set_field(const HashedKey& key, Type type, std::string_view name, std::string_view value);
  bool erase_field(const HashedKey& key, std::string_view name);
  void fill(const HashedKey& key, Type type, size_t count, const std::function<FieldView(size_t)>& field);
  bool erase_most_fields(const HashedKey& key, size_t begin, size_t end);

  // Replaces `old` by a large collection of a new generation, with the fields of `source` outside a range of ranks.
  void write_large(const HashedKey& key, Record* old, const CollectionView& source, int64_t expire_at_ms,
                   std::pair<size_t, size_t> left_out = {});

 private:
  void write(const HashedKey& key, Record* old, const Value& value, Fields* fields = nullptr);
  bool erase(const HashedKey& key);
  bool change_packed(const HashedKey& key, Record* old, Type type, std::string_view name,
                     std::optional<std::string_view> value);
  void add_field(FieldsBuilder& fields, CollectionHead& head, FieldView field);
  Fields* finish(FieldsBuilder& fields);
  bool change_field(const HashedKey& key, Record& record, std::string_view name, std::optional<std::string_view> value);

  Cache& cache_;
  UnitContext& context_;
  TableContents& contents_;
  Residency& residency_;
  Journal& journal_;
};

}  // namespace mneme::kv
