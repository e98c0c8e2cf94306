#include "core/search/index/extraction.h"

#include "core/base/hash.h"
#include "core/search/index/words.h"

namespace mneme::search {

namespace {

using kv::indexes::Attribute;
namespace json = kv::json;

// False: the value does not fit the attribute.
bool add_scalar(json::Text value, const Attribute& attribute, std::vector<std::string>& values) {
  const json::Form form = json::form_of(value);
  const bool takes_strings = attribute.type == Attribute::Type::kTag || attribute.type == Attribute::Type::kText;
  if (form == json::Form::kString && takes_strings)
    values.push_back(json::unquoted(value));
  else if ((form == json::Form::kBoolean && attribute.type == Attribute::Type::kTag) ||
           (form == json::Form::kNumber && attribute.type == Attribute::Type::kNumeric))
    values.emplace_back(value);
  else
    return form == json::Form::kNull;
  return true;
}

bool add_vector(const json::Document& document, json::Text array, const Attribute& attribute,
                std::vector<std::string>& values) {
  if (json::form_of(array) != json::Form::kArray || !values.empty()) return false;
  std::string& bytes = values.emplace_back();
  bool are_numbers = true;
  document.visit(array, 0, [&](const json::Child& element) {
    const double real = json::Number::of(element.value).real;
    are_numbers = json::form_of(element.value) == json::Form::kNumber &&
                  (attribute.vector.has_doubles || std::abs(real) <= std::numeric_limits<float>::max());
    if (!are_numbers || bytes.size() > attribute.vector.bytes()) return json::Document::kNoMore;
    if (attribute.vector.has_doubles)
      Writer(bytes).u64(std::bit_cast<uint64_t>(real));
    else
      Writer(bytes).u32(std::bit_cast<uint32_t>(static_cast<float>(real)));
    return element.ordinal + 1;
  });
  return are_numbers;
}

bool add_matches(const json::Document& document, const Attribute& attribute, std::vector<std::string>& values) {
  bool fits = true;
  for (const json::Match& match : json::select(attribute.path, document)) {
    if (attribute.type == Attribute::Type::kVector && json::form_of(match.value) != json::Form::kNull) {
      fits &= add_vector(document, match.value, attribute, values);
    } else if (json::form_of(match.value) == json::Form::kArray) {
      document.for_each(match.value, [&](const json::Child& element) {
        document.meter().reserve(sizeof(std::string));
        fits &= add_scalar(element.value, attribute, values);
      });
    } else {
      fits &= add_scalar(match.value, attribute, values);
    }
  }
  document.meter().end_command();
  return fits;
}

}  // namespace

uint64_t Extraction::hash() const {
  uint64_t sum = is_flawed ? 1 : 0;
  for (const std::vector<std::string>& of_attribute : values) {
    sum = fold(sum, of_attribute.size());
    for (const std::string& value : of_attribute) sum = xxh3(value, sum);
  }
  return sum;
}

std::optional<Extraction> extract(StoredKey& key, const kv::indexes::Schema& schema) {
  if (!key.is(schema.is_on_documents ? kv::Type::kDocument : kv::Type::kHash)) return std::nullopt;
  Extraction found;
  found.values.reserve(schema.attributes.size());
  if (!schema.is_on_documents) {
    for (const Attribute& attribute : schema.attributes) {
      found.values.emplace_back();
      if (const std::optional<std::string_view> value = key.field(attribute.source))
        found.values.back().emplace_back(*value);
    }
    return found;
  }
  const bool is_read = key.read_document([&](const json::Document& document) {
    for (const Attribute& attribute : schema.attributes)
      found.is_flawed |= !add_matches(document, attribute, found.values.emplace_back());
  });
  found.is_flawed |= !is_read;
  return found;
}

std::string sorting_text(std::string_view value, const Attribute& attribute) {
  return attribute.sorts_with_case || attribute.is_case_sensitive ? std::string(value) : in_lower_case(value);
}

}  // namespace mneme::search
