#include "core/kv/commands/indexes/schema.h"

#include <cmath>

#include "core/kv/commands/indexes/word_reader.h"
#include "core/storage/entry.h"

namespace mneme::kv::indexes {

namespace {

// The languages that both RediSearch and Snowball 2.2 support.
constexpr std::string_view kLanguages[] = {"arabic",     "armenian",   "basque",   "catalan", "danish",  "dutch",
                                           "english",    "finnish",    "french",   "german",  "greek",   "hindi",
                                           "hungarian",  "indonesian", "irish",    "italian", "nepali",  "norwegian",
                                           "lithuanian", "portuguese", "romanian", "russian", "serbian", "spanish",
                                           "swedish",    "tamil",      "turkish",  "yiddish"};

Result<VectorOptions> parse_vector(WordReader& in) {
  VectorOptions vector{.uses_graph = TRY(in.choice("a vector algorithm", {"flat", "hnsw"})) == 1};
  bool has_type = false;
  bool has_metric = false;
  for (WordReader pairs(TRY(in.counted("VECTOR"))); !pairs.is_at_end();) {
    if (pairs.take("type")) {
      vector.has_doubles = TRY(pairs.choice("TYPE", {"float32", "float64"})) == 1;
      has_type = true;
    } else if (pairs.take("distance_metric")) {
      vector.metric = static_cast<Metric>(TRY(pairs.choice("DISTANCE_METRIC", {"l2", "ip", "cosine"})));
      has_metric = true;
    } else if (pairs.take("dim")) {
      vector.dimensions = TRY(pairs.integer("DIM", 1, limits::kMaxDimensions));
    } else if (vector.uses_graph && pairs.take("m")) {
      vector.neighbours = TRY(pairs.integer("M", 2, limits::kMaxGraphNeighbours));
    } else if (vector.uses_graph && pairs.take("ef_construction")) {
      vector.building_breadth = TRY(pairs.integer("EF_CONSTRUCTION", 1, limits::kMaxGraphBreadth));
    } else if (vector.uses_graph && pairs.take("ef_runtime")) {
      vector.search_breadth = TRY(pairs.integer("EF_RUNTIME", 1, INT32_MAX));
    } else if (pairs.take("initial_cap") || pairs.take("block_size")) {
      TRY(pairs.integer("a capacity", 0, INT64_MAX));  // Ignored: memory is allocated for each vector.
    } else {
      return unsupported_option(pairs.next());
    }
  }
  if (!has_type || !has_metric || vector.dimensions == 0)
    return rejected("ERR a VECTOR field needs TYPE, DIM and DISTANCE_METRIC");
  return vector;
}

// Returns false if the next word is not an option, so it begins another attribute.
Result<bool> parse_attribute_option(WordReader& in, Attribute& attribute) {
  using enum Attribute::Type;
  if (attribute.type != kVector && in.take("sortable")) {
    attribute.is_sortable = true;
    attribute.sorts_with_case = in.take("unf");
  } else if (attribute.type != kVector && in.take("noindex")) {
    attribute.is_searchable = false;
  } else if (attribute.type == kText && in.take("nostem")) {
    attribute.stems = false;
  } else if (attribute.type == kText && in.take("weight")) {
    attribute.weight = TRY(in.real("WEIGHT"));
  } else if (attribute.type == kTag && in.take("casesensitive")) {
    attribute.is_case_sensitive = true;
  } else if (attribute.type == kTag && in.take("separator")) {
    const std::string_view separator = TRY(in.word("SEPARATOR"));
    if (separator.size() != 1) return rejected("ERR Tag separator must be a single character");
    attribute.separator = separator[0];
  } else {
    for (const std::string_view other : {"phonetic", "withsuffixtrie", "indexempty", "indexmissing"})
      if (equals_ignoring_case(in.next(), other)) return unsupported_option(in.next());
    return false;
  }
  return true;
}

Result<json::Path> parse_source(std::string_view text, const Rules* rules) {
  if (rules != nullptr) return json::parse_path(text, *rules);
  Result<json::Path> path = json::parse_path(text);
  for (uint32_t version = kClusterVersion - 1; !path && rules_of(version).documents; --version)
    path = json::parse_path(text, rules_of(version));
  return path;
}

Result<Attribute> parse_attribute(WordReader& in, bool is_on_documents, const Rules* rules) {
  Attribute attribute{.source = std::string(TRY(in.word("SCHEMA")))};
  attribute.name = in.take("as") ? TRY(in.word("AS")) : attribute.source;
  if (is_on_documents) attribute.path = TRY(parse_source(attribute.source, rules));
  attribute.type = static_cast<Attribute::Type>(
      TRY(in.choice("the type of " + quoted_word(attribute.name), {"tag", "numeric", "text", "vector"})));
  if (attribute.type == Attribute::Type::kTag && !is_on_documents) attribute.separator = ',';
  if (attribute.type == Attribute::Type::kVector) attribute.vector = TRY(parse_vector(in));
  while (TRY(parse_attribute_option(in, attribute))) {
  }
  return attribute;
}

std::vector<std::string> disjoint_prefixes(Args given) {
  std::vector<std::string_view> sorted(given.begin(), given.end());
  std::ranges::sort(sorted);
  std::vector<std::string> prefixes;
  for (const std::string_view prefix : sorted)
    if (prefixes.empty() || !prefix.starts_with(prefixes.back())) prefixes.emplace_back(prefix);
  if (prefixes.empty()) prefixes.emplace_back();
  return prefixes;
}

}  // namespace

std::unexpected<Error> unsupported_option(std::string_view word) {
  return rejected(fmt::format("ERR the option {} is not supported", quoted_word(word)));
}

// Clients look for one of these two wordings.
std::unexpected<Error> no_such_index(std::string_view name) {
  return rejected(fmt::format("ERR Unknown index name {}: no such index", quoted_word(name)));
}

std::optional<size_t> Schema::find(std::string_view name) const {
  const auto found = std::ranges::find(attributes, name, &Attribute::name);
  return found != attributes.end() ? std::optional<size_t>(found - attributes.begin()) : std::nullopt;
}

Result<Schema> parse_schema(Args words, const Rules* rules) {
  Schema schema{.prefixes = {""}};
  WordReader in(words);
  while (!in.take("schema")) {
    if (in.is_at_end()) return rejected("ERR No schema found");
    if (in.take("on")) {
      schema.is_on_documents = TRY(in.choice("ON", {"hash", "json"})) == 1;
    } else if (in.take("prefix")) {
      schema.prefixes = disjoint_prefixes(TRY(in.counted("PREFIX")));
    } else if (in.take("language")) {
      schema.language = kLanguages[TRY(in.choice("LANGUAGE", kLanguages))];
    } else if (in.take("score")) {
      schema.score = TRY(in.real("SCORE"));
    } else if (in.take("stopwords")) {
      const Args stop_words = TRY(in.counted("STOPWORDS"));
      schema.stop_words.emplace(stop_words.begin(), stop_words.end());
    } else {
      return unsupported_option(in.next());
    }
  }
  if (in.is_at_end()) return rejected("ERR Fields arguments are missing");
  while (!in.is_at_end()) {
    Attribute attribute = TRY(parse_attribute(in, schema.is_on_documents, rules));
    if (schema.find(attribute.name)) return rejected("ERR Duplicate field in schema - " + quoted_word(attribute.name));
    if (schema.attributes.size() == limits::kMaxAttributes)
      return rejected(fmt::format("ERR Schema is limited to {} fields", limits::kMaxAttributes));
    schema.attributes.push_back(std::move(attribute));
  }
  return schema;
}

std::vector<std::string_view> Definition::words() const {
  std::vector<std::string_view> all;
  storage::Entry entry;
  for (std::string_view rest = *encoded; take_entry(rest, entry);) all.push_back(entry.value);
  return all;
}

std::vector<Definition> all_definitions(const ScriptTable::Scripts& entries) {
  std::vector<Definition> all;
  for (auto next = entries.lower_bound(kEntryPrefix); next != entries.end() && next->first.starts_with(kEntryPrefix);
       ++next)
    all.push_back({std::string_view(next->first).substr(kEntryPrefix.size()), next->second.source});
  return all;
}

void erase_definitions(ScriptTable& table) {
  for (const Definition& definition : all_definitions(table.all()))
    table.erase(std::string(kEntryPrefix).append(definition.name));
}

}  // namespace mneme::kv::indexes
