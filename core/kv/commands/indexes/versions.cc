#include "core/kv/commands/indexes/versions.h"

#include <map>
#include <ranges>

#include "core/kv/commands/indexes/schema.h"
#include "core/kv/commands/indexes/word_reader.h"
#include "core/kv/commands/json/versions.h"

namespace mneme::kv::indexes {

namespace {

// The last release copies a field each time that it is named.
uint32_t version_for_sources(std::ranges::input_range auto&& sources) {
  constexpr size_t kMaxOldCopies = 8;
  std::map<std::string_view, size_t> copies;
  for (const std::string_view source : sources)
    if (++copies[source] > kMaxOldCopies || copies.size() > limits::kMaxAttributes)
      return first_version_with(&Rules::full_charges);
  return first_version_with(&Rules::documents);
}

}  // namespace

uint32_t version_of_definition(Args args) {
  const Args words = args.subspan(2);
  const uint32_t of_paths = json::version_for_paths(words);
  if (rules_of(of_paths).full_charges) return of_paths;  // also if there are too many bytes to parse
  const Result<Schema> schema = parse_schema(words.first(std::min(words.size(), limits::kMaxDefinitionBytes)));
  return schema ? version_for_sources(schema->attributes | std::views::transform(&Attribute::source)) : of_paths;
}

uint32_t version_of_search(Args args) {
  uint32_t version = first_version_with(&Rules::documents);
  for (WordReader in(args.subspan(3)); !in.is_at_end();) {
    if (!in.take("return")) {
      std::ignore = in.word("an option");
      continue;
    }
    const auto is_source = [](std::string_view word) { return !equals_ignoring_case(word, "as"); };
    version =
        std::max(version, version_for_sources(in.counted("RETURN").value_or(Args()) | std::views::filter(is_source)));
  }
  return version;
}

size_t old_bytes_of_empty_indexes(const ScriptTable& scripts, Args args) {
  constexpr size_t kOldBytesOfDefinitionByte = 128;  // a field takes about 1.6 kB, and 12 bytes define it
  size_t bytes = 0;
  for (const Definition& definition : all_definitions(scripts.all())) bytes += definition.encoded->size();
  for (const std::string_view word : args) bytes += word.size();
  return kOldBytesOfDefinitionByte * bytes;
}

}  // namespace mneme::kv::indexes
