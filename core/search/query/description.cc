#include "core/search/query/description.h"

#include <fmt/format.h>

#include "core/kv/commands/indexes/schema.h"
#include "core/kv/commands/replying.h"
#include "core/search/query/results.h"

namespace mneme::search {

using namespace protocol;

namespace {

using kv::indexes::Attribute;
using Words = std::vector<std::string>;

void put_words(std::string& out, const Words& words, void (*put_head)(std::string&, size_t) = put_array) {
  put_head(out, put_head == put_map ? words.size() / 2 : words.size());
  for (const std::string& word : words) put_bulk(out, word);
}

Words flags_of(const Attribute& attribute) {
  Words flags;
  if (attribute.is_case_sensitive) flags.emplace_back("CASESENSITIVE");
  if (attribute.is_sortable) flags.emplace_back("SORTABLE");
  if (attribute.sorts_with_case) flags.emplace_back("UNF");
  if (!attribute.stems) flags.emplace_back("NOSTEM");
  if (!attribute.is_searchable) flags.emplace_back("NOINDEX");
  return flags;
}

Words pairs_of(const Attribute& attribute) {
  Words pairs;
  const auto add = [&](std::string_view name, const auto& value) {
    pairs.emplace_back(name);
    pairs.push_back(fmt::to_string(value));
  };
  add("identifier", attribute.source);
  add("attribute", attribute.name);
  add("type", Attribute::kTypeNames[std::to_underlying(attribute.type)]);
  if (attribute.type == Attribute::Type::kText) add("WEIGHT", attribute.weight);
  if (attribute.type == Attribute::Type::kTag)
    add("SEPARATOR", std::string(attribute.separator ? 1 : 0, attribute.separator.value_or(0)));
  if (attribute.type != Attribute::Type::kVector) return pairs;
  const kv::indexes::VectorOptions& vector = attribute.vector;
  add("algorithm", vector.uses_graph ? "HNSW" : "FLAT");
  add("data_type", vector.has_doubles ? "FLOAT64" : "FLOAT32");
  add("dim", vector.dimensions);
  add("distance_metric", kv::indexes::kMetricNames[std::to_underlying(vector.metric)]);
  if (vector.uses_graph) add("M", vector.neighbours);
  if (vector.uses_graph) add("ef_construction", vector.building_breadth);
  return pairs;
}

void put_attribute(std::string& out, const Attribute& attribute, bool is_resp3) {
  Words words = pairs_of(attribute);
  if (!is_resp3) {
    words.append_range(flags_of(attribute));
    return put_words(out, words);
  }
  put_map(out, words.size() / 2 + 1);
  for (const std::string& word : words) put_bulk(out, word);
  put_bulk(out, "flags");
  put_words(out, flags_of(attribute));
}

}  // namespace

std::string Description::encoded() const {
  std::string encoding;
  Writer out(encoding);
  out.blob(definition);
  for (const uint64_t number : {keys, invalid_keys, words, bytes, unlinked_vectors}) out.u64(number);
  return encoding;
}

Result<Description> Description::merged(kv::Args parts) {
  Description all;
  for (const std::string_view part : parts) {
    Reader in(part);
    all.definition = in.blob();
    for (uint64_t* sum : {&all.keys, &all.invalid_keys, &all.words, &all.bytes, &all.unlinked_vectors})
      *sum += in.u64();
    if (!in.ok() || !in.at_end()) return malformed_part();
  }
  return all;
}

// Version 4 of node-redis finds the values by position, so the fields of RediSearch 2.4 come first, in its order. The
// fields about RediSearch's own data structures have no value: null, or NaN for a real number, because later versions
// of node-redis throw at a null there.
Result<void> Description::put_reply(std::string& out, std::string_view name, bool is_resp3) const {
  const kv::indexes::Definition stored{name, std::make_shared<const std::string>(definition)};
  const kv::indexes::Schema schema = TRY(kv::indexes::parse_schema(stored.words()));
  const size_t begin = out.size();
  size_t pairs = 0;
  const auto named = [&](std::string_view field) -> std::string& {
    ++pairs;
    put_simple(out, field);
    return out;
  };
  const auto put_unknown = [&](std::initializer_list<std::string_view> fields) {
    for (const std::string_view field : fields) put_double(named(field), "nan");
  };
  put_bulk(named("index_name"), name);
  put_array(named("index_options"), 0);
  put_map(named("index_definition"), 4);
  put_bulk(out, "key_type");
  put_bulk(out, schema.is_on_documents ? "JSON" : "HASH");
  put_bulk(out, "prefixes");
  put_words(out, schema.prefixes);
  put_bulk(out, "default_language");
  put_bulk(out, schema.language);
  put_bulk(out, "default_score");
  put_double(out, fmt::to_string(schema.score));
  put_array(named("attributes"), schema.attributes.size());
  for (const Attribute& attribute : schema.attributes) put_attribute(out, attribute, is_resp3);
  kv::put_number(named("num_docs"), keys);
  put_null(named("max_doc_id"));
  put_null(named("num_terms"));
  kv::put_number(named("num_records"), words);
  put_unknown({"inverted_sz_mb", "vector_index_sz_mb"});
  put_null(named("total_inverted_index_blocks"));
  put_unknown({"offset_vectors_sz_mb", "doc_table_size_mb", "sortable_values_size_mb", "key_table_size_mb",
               "records_per_doc_avg", "bytes_per_record_avg", "offsets_per_term_avg", "offset_bits_per_record_avg"});
  kv::put_number(named("hash_indexing_failures"), invalid_keys);
  put_integer(named("indexing"), 0);  // an incomplete index gives an error
  put_double(named("percent_indexed"), "1");
  put_map(named("gc_stats"), 0);
  put_map(named("cursor_stats"), 0);
  if (schema.stop_words) put_words(named("stopwords_list"), *schema.stop_words);
  put_double(named("total_index_memory_sz_mb"), fmt::to_string(static_cast<double>(bytes) / limits::kMiB));
  kv::put_number(named("unlinked_vectors"), unlinked_vectors);
  kv::insert_header(out, begin, put_map, pairs);
  return {};
}

}  // namespace mneme::search
