#include "core/kv/commands/dump/document_format.h"

#include <fmt/format.h>

#include <bit>
#include <cmath>

#include "core/kv/costs/work.h"
#include "core/kv/json/text.h"

namespace mneme::kv::dump {

namespace {

constexpr std::string_view kTypeAlphabet = "ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz0123456789-_";
constexpr std::string_view kDocumentType = "ReJSON-RL";
constexpr unsigned kFormatBits = 10;
enum ModuleItem : uint8_t { kEndOfModule = 0, kStringOfModule = 5 };

std::string name_of_module_type(uint64_t id) {
  std::string name;
  for (; name.size() < kDocumentType.size(); id <<= 6) name += kTypeAlphabet[id >> 58];
  return name;
}

// Turns CBOR into JSON, which the caller still parses.
class CborReader {
 public:
  CborReader(std::string_view bytes, Input& input) : in_(bytes), input_(input) {}

  Result<std::string> read() {
    TRY(add_value(0));
    if (!in_.rest().empty()) return malformed("bytes follow the document");
    return std::move(text_);
  }

 private:
  enum Major : uint8_t { kUnsigned, kNegative, kBytes, kText, kArray, kMap, kTag, kSimple };
  struct Header {
    uint8_t major = 0;
    size_t bytes = 0;  // The size of the argument after the first byte.
    uint64_t argument = 0;
  };

  Result<Header> header() {
    const uint8_t first = TRY(in_.byte());
    Header header{.major = static_cast<uint8_t>(first >> 5), .argument = first & 31U};
    if (header.argument > 27) return malformed("the document has an item of unknown length");
    if (header.argument < 24) return header;
    header.bytes = size_t{1} << (header.argument - 24);
    header.argument = TRY(in_.big_endian(header.bytes));
    return header;
  }

  Result<void> add(std::string_view token) {
    text_ += token;
    return input_.spend_on_bytes(token.size());
  }

  Result<void> add_real(uint64_t bits, size_t bytes) {
    double real = bytes == 8 ? std::bit_cast<double>(bits) : std::bit_cast<float>(static_cast<uint32_t>(bits));
    if (bytes == 2) {
      const int exponent = static_cast<int>(bits >> 10 & 31);
      const auto fraction = static_cast<double>((bits & 1023) + (exponent != 0 ? 1024 : 0));
      real = exponent == 31 ? INFINITY : fraction * (1 << std::max(exponent, 1)) / (1 << 25);
      if (bits >> 15 != 0) real = -real;
    }
    if (!std::isfinite(real)) return malformed("a number of the document is not finite");
    return add(json::text_of(real));
  }

  // The tags from 64 on have the bits 010fsell: floating, signed, little-endian, and the logarithm of the width.
  Result<void> add_typed_array(uint64_t tag) {
    constexpr uint64_t kBrainFloats = 0x10000;  // the upper halves of floats; a tag of RedisJSON's own
    const bool is_real = (tag & 16) != 0;
    const size_t width = tag == kBrainFloats ? 2 : size_t{is_real ? 2U : 1U} << (tag & 3);
    const Header content = TRY(header());
    const bool is_known =
        tag == kBrainFloats || (tag >= 64 && tag < 87 && width <= 8 && (width == 1 || (tag & 4) != 0));
    if (!is_known || content.major != kBytes) return not_supported(fmt::format("documents with the CBOR tag {}", tag));
    TRY(add("["));
    for (ByteCursor numbers(TRY(in_.bytes(content.argument))); !numbers.rest().empty();) {
      if (tag == kBrainFloats)
        TRY(add_real(TRY(numbers.little_endian(width)) << 16, 4));
      else if (is_real)
        TRY(add_real(TRY(numbers.little_endian(width)), width));
      else if ((tag & 8) != 0)
        TRY(add(std::to_string(TRY(numbers.signed_little_endian(width)))));
      else
        TRY(add(std::to_string(TRY(numbers.little_endian(width)))));
      if (!numbers.rest().empty()) TRY(add(","));
    }
    return add("]");
  }

  Result<void> add_container(const Header& item, size_t depth) {
    if (depth == limits::kMaxDocumentDepth) return malformed("the document has too many levels");
    TRY(add(item.major == kMap ? "{" : "["));
    for (uint64_t at = 0; at < item.argument; ++at) {
      if (at > 0) TRY(add(","));
      TRY(add_value(depth + 1));
      if (item.major != kMap) continue;
      TRY(add(":"));
      TRY(add_value(depth + 1));
    }
    return add(item.major == kMap ? "}" : "]");
  }

  Result<void> add_value(size_t depth) {
    constexpr std::string_view kSimpleValues[] = {"false", "true", "null"};  // CBOR's simple values 20 to 22.
    const Header item = TRY(header());
    switch (item.major) {
      case kUnsigned: return add(std::to_string(item.argument));
      case kNegative: return add(fmt::format("-{}", static_cast<unsigned __int128>(item.argument) + 1));
      case kText: return add(json::quoted(TRY(in_.bytes(item.argument))));
      case kArray:
      case kMap: return add_container(item, depth);
      case kTag: return add_typed_array(item.argument);
      case kSimple:
        if (item.bytes >= 2) return add_real(item.argument, item.bytes);
        if (item.argument - 20 < std::size(kSimpleValues)) return add(kSimpleValues[item.argument - 20]);
        [[fallthrough]];
      default: return malformed("the document has an item that JSON lacks");
    }
  }

  ByteCursor in_;
  Input& input_;
  std::string text_;
};

Result<json::Parsed> parse_document(std::string_view source, Meter* meter) {
  if (meter == nullptr) return json::parse(source);
  meter->expect(kWorkOfParsedByte * source.size());
  meter->charge(kWorkOfParsedByte * source.size());
  json::Charges charges(*meter, kNewestRules);
  json::Temporary result(charges);  // Counts the parsed text until it becomes a word of the contents.
  result.add(source.size());
  return json::parse(source, charges);
}

}  // namespace

bool is_document(std::string_view payload) {
  ByteCursor in(payload);
  return in.byte() == static_cast<uint8_t>(Encoding::kModule) &&
         name_of_module_type(in.length().value_or(0)) == kDocumentType;
}

Result<void> read_module_value(Input& in) {
  const uint64_t id = TRY(in.length());
  const uint64_t format = id % (1U << kFormatBits);
  if (name_of_module_type(id) != kDocumentType || !in.allows_documents())
    return not_supported("values of the module type " + name_of_module_type(id));
  if (format < 2 || format > 4) return not_supported(fmt::format("JSON documents in the format {}", format));
  if (TRY(in.length()) != kStringOfModule) return malformed("the document is no string");
  std::string_view source = TRY(in.string());
  for (uint64_t item = TRY(in.length()); item != kEndOfModule; item = TRY(in.length())) {
    if (format != 2) return malformed("bytes follow the document");
    if (item == kStringOfModule)
      TRY(in.string());
    else
      TRY(in.length());
  }
  if (format == 4) source = in.contents.keep(TRY(CborReader(source, in).read()));
  Result<json::Parsed> parsed = parse_document(source, in.meter_for_parsing());
  if (!parsed) return malformed(parsed.error().message.substr(std::string_view("ERR ").size()));
  in.contents.type = Type::kDocument;
  return in.add_word(in.contents.keep(std::move(parsed->text)));
}

void put_document(std::string& out, std::string_view text) {
  uint64_t id = 0;
  for (const char c : kDocumentType) id = id << 6 | kTypeAlphabet.find(c);
  put_length(out, id << kFormatBits | 3);
  put_length(out, kStringOfModule);
  put_string(out, text);
  put_length(out, kEndOfModule);
}

}  // namespace mneme::kv::dump
