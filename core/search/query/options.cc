// Parses the options of FT.SEARCH.
#include "core/kv/commands/indexes/word_reader.h"
#include "core/search/query/query.h"

namespace mneme::search {

namespace {

using kv::rejected;
using kv::indexes::Attribute;
using kv::indexes::WordReader;

constexpr size_t kBytesOfFilter = 4 * sizeof(Condition);

Result<std::vector<Returned>> parse_returned(WordReader in) {
  std::vector<Returned> all;
  while (!in.is_at_end()) {
    const std::string_view source = TRY(in.word("RETURN"));
    all.push_back({source, in.take("as") ? TRY(in.word("AS")) : source});
  }
  return all;
}

Result<void> parse_parameters(kv::Args words, QuerySyntax& syntax) {
  if (words.size() % 2 != 0) return rejected("ERR Parameters must be specified in PARAM VALUE pairs");
  for (size_t at = 0; at < words.size(); at += 2)
    if (!syntax.parameters.emplace(words[at], words[at + 1]).second)
      return rejected("ERR Duplicate parameter " + kv::quoted_word(words[at]));
  return {};
}

// FILTER attribute min max
Result<Condition> parse_filter(WordReader& in, const kv::indexes::Schema& schema) {
  const std::string_view name = TRY(in.word("FILTER"));
  const std::optional<size_t> attribute = schema.find(name);
  if (!attribute || schema.attributes[*attribute].type != Attribute::Type::kNumeric)
    return rejected(fmt::format("ERR FILTER needs a NUMERIC field, which {} is not", kv::quoted_word(name)));
  const std::string_view min_value = TRY(in.word("FILTER"));
  const std::string_view max_value = TRY(in.word("FILTER"));
  NumberRange range{.excludes_min = min_value.starts_with('('), .excludes_max = max_value.starts_with('(')};
  range.min_value = TRY(parse_bound(min_value.substr(range.excludes_min ? 1 : 0)));
  range.max_value = TRY(parse_bound(max_value.substr(range.excludes_max ? 1 : 0)));
  return Condition{.sort = Condition::Sort::kRange, .attributes = {*attribute}, .range = range};
}

Result<void> check_order(const Query& query, const kv::indexes::Schema& schema) {
  if (query.sorted_by.empty() || (query.nearest && query.sorted_by == query.nearest->name)) return {};
  const std::optional<size_t> attribute = schema.find(query.sorted_by);
  if (attribute && schema.attributes[*attribute].type != Attribute::Type::kVector) return {};
  return rejected(fmt::format("ERR Property {} not loaded nor in schema", kv::quoted_word(query.sorted_by)));
}

}  // namespace

Result<double> parse_bound(std::string_view text) {
  if (const std::optional<double> number = kv::parse_score(text)) return *number;
  return rejected(fmt::format("ERR Syntax error: the bound {} is not a number", kv::quoted_word(text)));
}

Result<Query> parse_search(kv::Args words, const kv::indexes::Schema& schema, const Language& language) {
  Query query;
  QuerySyntax syntax;
  std::vector<Condition> filters;
  bool lacks_content = false;
  for (WordReader in(words.subspan(1)); !in.is_at_end();) {
    if (in.take("nocontent")) {
      lacks_content = true;
    } else if (in.take("verbatim")) {
      syntax.is_verbatim = true;
    } else if (in.take("nostopwords")) {
      syntax.keeps_stop_words = true;
    } else if (in.take("withscores")) {
      query.shows_scores = true;
    } else if (in.take("filter")) {
      filters.push_back(TRY(parse_filter(in, schema)));
    } else if (in.take("inkeys")) {
      query.keys = TRY(in.counted("INKEYS"));
    } else if (in.take("infields")) {
      syntax.text_attributes = TRY(in.counted("INFIELDS"));
    } else if (in.take("scorer")) {
      TRY(in.choice("SCORER", {"bm25std"}));
    } else if (in.take("return")) {
      query.returned = TRY(parse_returned(WordReader(TRY(in.counted("RETURN")))));
    } else if (in.take("sortby")) {
      query.sorted_by = TRY(in.word("SORTBY"));
      query.is_descending = !in.take("asc") && in.take("desc");
    } else if (in.take("limit")) {
      query.offset = TRY(in.integer("the offset of LIMIT", 0, limits::kMaxSearchResults));
      query.count = TRY(in.integer("the count of LIMIT", 0, limits::kMaxSearchResults));
    } else if (in.take("params")) {
      TRY(parse_parameters(TRY(in.counted("PARAMS")), syntax));
    } else if (in.take("dialect")) {
      syntax.dialect = 1 + TRY(in.choice("DIALECT", {"1", "2"}));
    } else if (in.take("language")) {
      if (!in.take(schema.language))
        return rejected("ERR a LANGUAGE other than that of the index is not supported: " + schema.language);
    } else if (!in.take("withcount")) {  // the count is always exact
      return kv::indexes::unsupported_option(in.next());
    }
  }
  if (lacks_content) query.returned.emplace();
  TRY(parse_query_text(words[0], syntax, schema, language, query));
  query.bytes += sizeof query + filters.size() * kBytesOfFilter;
  if (query.returned) query.bytes += query.returned->capacity() * sizeof(Returned);
  // As in Redis, `*` adds nothing to a score beside another condition.
  if (query.keys && query.condition.sort == Condition::Sort::kAll) query.condition.weight = 0;
  if (!filters.empty()) {
    if (query.condition.sort != Condition::Sort::kAll) filters.push_back(std::move(query.condition));
    query.condition = joined(Condition::Sort::kAnd, std::move(filters));
  }
  TRY(check_order(query, schema));
  return query;
}

}  // namespace mneme::search
