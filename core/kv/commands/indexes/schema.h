// The definition of a search index: the arguments of FT.CREATE.
//
// Only definitions are replicated; each replica derives the indexes from its keys (core/search). A definition lies in
// the ScriptTable of each shard, under "index:NAME", as one entry (core/storage/entry.h) for each word behind the name.
// The first has the name as its key, because the digest of the table covers only these bytes. All later releases must
// accept what parse_schema() accepts without rules.
#pragma once

#include <optional>
#include <string>
#include <vector>

#include "core/kv/json/path.h"
#include "core/kv/rows/text.h"
#include "core/kv/state/script_table.h"

namespace mneme::kv::indexes {

enum class Metric : uint8_t { kL2, kInnerProduct, kCosine };
inline constexpr std::string_view kMetricNames[] = {"L2", "IP", "COSINE"};

struct VectorOptions {
  bool uses_graph = false;  // HNSW
  bool has_doubles = false;
  size_t dimensions = 0;
  Metric metric = Metric::kL2;
  size_t neighbours = 16;         // M
  size_t building_breadth = 200;  // EF_CONSTRUCTION
  size_t search_breadth = 100;    // EF_RUNTIME

  size_t bytes() const { return dimensions * (has_doubles ? sizeof(double) : sizeof(float)); }
};

struct Attribute {
  enum class Type : uint8_t { kTag, kNumeric, kText, kVector };
  static constexpr std::string_view kTypeNames[] = {"TAG", "NUMERIC", "TEXT", "VECTOR"};

  std::string source;  // the field of a hash, or a path
  std::string name;    // The name that queries use.
  json::Path path;     // only for documents
  Type type = Type::kTag;
  bool is_sortable = false;
  bool sorts_with_case = false;  // UNF
  bool is_searchable = true;     // False with NOINDEX.
  bool is_case_sensitive = false;
  std::optional<char> separator;
  bool stems = true;
  double weight = 1;
  VectorOptions vector;
};

struct Schema {
  bool is_on_documents = false;
  std::vector<std::string> prefixes;  // sorted, and none begins with another
  std::string language = "english";
  std::optional<std::vector<std::string>> stop_words;  // Without a value, the default stop words apply.
  double score = 1;
  std::vector<Attribute> attributes;

  std::optional<size_t> find(std::string_view name) const;  // Returns an index into `attributes`.
};

// Parses the arguments of FT.CREATE that follow the name. Errors are replies. Without `rules`, accepts every definition
// that any release has stored; a path then has the meaning of the newest rules that admit it.
[[nodiscard]] Result<Schema> parse_schema(Args words, const Rules* rules = nullptr);
[[nodiscard]] std::unexpected<Error> unsupported_option(std::string_view word);
[[nodiscard]] std::unexpected<Error> no_such_index(std::string_view name);

struct Definition {
  std::string_view name;
  std::shared_ptr<const std::string> encoded;

  std::vector<std::string_view> words() const;
};
inline constexpr std::string_view kEntryPrefix = "index:";
[[nodiscard]] std::vector<Definition> all_definitions(const ScriptTable::Scripts& entries);  // sorted by name
// Called by FLUSHALL, and by FLUSHDB of database 0, as in Redis.
void erase_definitions(ScriptTable& table);

}  // namespace mneme::kv::indexes
