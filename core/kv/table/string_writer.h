// Writes the strings of a table, and decides their form: whole in the record, or large (core/kv/table/string_value.h).
//
// The two forms have different digests. So only a write changes the form, by rules that all replicas share.
//
// All functions may throw or suspend like those of Store (core/kv/table/store.h), and write nothing after a miss.
#pragma once

#include <span>

#include "core/kv/table/collection_writer.h"
#include "core/kv/table/string_value.h"

namespace mneme::kv {

class StringWriter {
 public:
  // All arguments outlive this object.
  StringWriter(const Tuning& tuning, UnitContext& context, TableContents& contents, Residency& residency, Pager& pager,
               Journal& journal, CollectionWriter& collections)
      : tuning_(tuning),
        context_(context),
        contents_(contents),
        residency_(residency),
        pager_(pager),
        journal_(journal),
        collections_(collections) {}

  // Store describes these two.
  void put(const HashedKey& key, const Value& value) {
    Record* old = residency_.look_up(key, Need::kHead);
    if (value.bytes.size() > tuning_.whole_string_bytes && may_chunk(value.kind)) return write_chunks(key, old, value);
    contents_.note_value(value.bytes.size());
    if (!residency_.has_missed()) journal_.write(key, old, value);
  }
  void patch(const HashedKey& key, std::span<const StringPatch> patches);
  // Sets the expiry of a long whole string, and makes it large, so that the next change of its head copies nothing.
  // Returns false and changes nothing for any other record.
  bool expire_in_chunks(const HashedKey& key, Record& record, int64_t expire_at_ms);

 private:
  bool may_chunk(Kind kind) const { return context_.rules->paged_values && kind == Kind::kString; }
  void write_chunks(const HashedKey& key, Record* old, const Value& value);
  void patch_chunk(const HashedKey& key, StringPatch patch);

  const Tuning& tuning_;
  UnitContext& context_;
  TableContents& contents_;
  Residency& residency_;
  Pager& pager_;
  Journal& journal_;
  CollectionWriter& collections_;
  std::string chunk_;
};

}  // namespace mneme::kv
