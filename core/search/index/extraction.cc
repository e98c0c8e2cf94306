#include "core/search/index/extraction.h"

#include <utf8proc.h>

#include "core/base/bytes.h"

namespace mneme::search {

namespace {

using kv::indexes::Attribute;
namespace json = kv::json;

// Applies Unicode case folding, which makes "Maß" and "MASS" equal. Bytes that are not UTF-8 stay as they are.
void append_folded(std::string& out, std::string_view text) {
  while (!text.empty()) {
    utf8proc_int32_t character = 0;
    const utf8proc_ssize_t length = utf8proc_iterate(as_bytes(text).data(), std::ssize(text), &character);
    if (length <= 0) {
      out += text[0];
      text.remove_prefix(1);
      continue;
    }
    utf8proc_int32_t folded[4];  // three at most
    const utf8proc_ssize_t count =
        utf8proc_decompose_char(character, folded, std::ssize(folded), UTF8PROC_CASEFOLD, nullptr);
    for (utf8proc_ssize_t at = 0; at < count; ++at) {
      utf8proc_uint8_t bytes[4];
      out += as_text(ByteView(bytes, static_cast<size_t>(utf8proc_encode_char(folded[at], bytes))));
    }
    text.remove_prefix(static_cast<size_t>(length));
  }
}

// The visitor may copy a text twice: to cut out a word, and to put that into lower case.
constexpr size_t kCopiesOfVisitor = 2;

// Each function returns false for a value that does not fit the attribute.
class DocumentValues {
 public:
  DocumentValues(StoredKey& key, const json::Document& document, const Attribute& attribute,
                 const ValueVisitor& visitor)
      : key_(key), document_(document), attribute_(attribute), visitor_(visitor) {}

  // As in RediSearch, only a single match may be a boolean, or an array of values.
  bool visit(const json::Matches& matches) const {
    if (matches.size() == 1 && json::form_of(matches[0].value) == json::Form::kBoolean)
      return attribute_.type == Attribute::Type::kTag && visitor_(matches[0].value);
    if (matches.size() == 1 && is_list_of_values(matches[0].value))
      return all_elements(matches[0].value, [this](json::Text element) { return visit_one(element); });
    return std::ranges::all_of(matches, [this](const json::Match& match) { return visit_one(match.value); });
  }

 private:
  bool is_list_of_values(json::Text value) const {
    if (json::form_of(value) != json::Form::kArray) return false;
    if (attribute_.type != Attribute::Type::kVector) return true;
    const std::optional<json::Child> first = document_.child(value, 0);
    return !attribute_.path.is_singular() && first && json::form_of(first->value) == json::Form::kArray;
  }

  bool all_elements(json::Text array, const auto& fits) const {
    bool all_fit = true;
    document_.visit(array, 0, [&](const json::Child& element) {
      all_fit = fits(element.value);
      return all_fit ? element.ordinal + 1 : json::Document::kNoMore;
    });
    return all_fit;
  }

  bool visit_one(json::Text value) const {
    const Attribute::Type type = attribute_.type;
    switch (json::form_of(value)) {
      case json::Form::kNull: return true;
      case json::Form::kNumber: return type == Attribute::Type::kNumeric && visitor_(value);
      case json::Form::kString:
        return (type == Attribute::Type::kTag || type == Attribute::Type::kText) && visit_string(value);
      case json::Form::kArray: return type == Attribute::Type::kVector && visit_vector(value);
      default: return false;
    }
  }

  bool visit_string(json::Text quoted) const {
    const WorkingMemory::Block copies(key_.memory(), (1 + kCopiesOfVisitor) * quoted.size());
    return visitor_(json::unquoted(quoted));
  }

  bool visit_vector(json::Text array) const {
    const kv::indexes::VectorOptions& options = attribute_.vector;
    std::string bytes;
    bytes.reserve(options.bytes());
    const auto append = [&](json::Text element) {
      if (json::form_of(element) != json::Form::kNumber || bytes.size() == options.bytes()) return false;
      const double real = json::Number::of(element).real;
      if (options.has_doubles)
        Writer(bytes).u64(std::bit_cast<uint64_t>(real));
      else if (std::abs(real) <= std::numeric_limits<float>::max())
        Writer(bytes).u32(std::bit_cast<uint32_t>(static_cast<float>(real)));
      else
        return false;
      return true;
    };
    return all_elements(array, append) && visitor_(bytes);
  }

  StoredKey& key_;
  const json::Document& document_;
  const Attribute& attribute_;
  const ValueVisitor& visitor_;
};

}  // namespace

bool visit_values(StoredKey& key, const Attribute& attribute, const ValueVisitor& visitor) {
  if (key.is(kv::Type::kHash)) {
    const std::optional<std::string_view> value = key.field(attribute.source);
    if (!value) return true;
    const WorkingMemory::Block copies(key.memory(), kCopiesOfVisitor * value->size());
    return visitor(*value);
  }
  CHECK(key.is(kv::Type::kDocument));
  bool all_fit = false;
  return key.select(attribute.path, [&](const json::Document& document, const json::Matches& matches) {
    document.meter().lift_budget();  // the visitor must not see a value twice
    all_fit = DocumentValues(key, document, attribute, visitor).visit(matches);
  }) && all_fit;
}

std::string sorting_text(std::string_view value, const Attribute& attribute) {
  std::string text = "=";  // The prefix makes an empty value differ from a missing one, and sort first.
  text.reserve(1 + value.size());
  // As in Redis, only a SORTABLE attribute ignores case.
  if (attribute.is_sortable && !attribute.sorts_with_case && !attribute.is_case_sensitive)
    append_folded(text, value);
  else
    text += value;
  return text;
}

}  // namespace mneme::search
