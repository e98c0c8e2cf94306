// Fuzz target for JSON and JSONPath. An input is a document, a newline, and a path. Nothing crashes, parsed text
// survives printing and parsing, and each match lies where its location says.
#include "core/kv/json/path.h"
#include "tests/fuzz/target.h"

namespace json = mneme::kv::json;
using mneme::fuzz::require;
using mneme::kv::Meter;

namespace {

// Also for text that is malformed, as that of a forged backup may be.
void check_matches(std::string_view text, const json::Path& path, bool is_well_formed) {
  Meter meter;
  const Meter::Attempt attempt(meter, {.budget = {.work = 10'000'000, .bytes = 10'000'000}});
  const json::Document document(meter);
  try {
    for (const json::Match& match : json::select(path.segments, *path.rules, document, text)) {
      const std::string printed = document.printed(match.value);
      if (!is_well_formed) continue;
      json::Text value = text;
      for (const char32_t ordinal : match.location)
        value = document.child(value, ordinal).value_or(json::Child()).value;
      require(value == printed, "a match lies at its location");
      require(document.equal(value, printed), "a value equals itself");
    }
  } catch (const json::UnsupportedSelection& stop) {
    require(stop.error.message.contains("is not supported"), "a refusal names its cause");
  } catch (const Meter::Stop&) {
    require(meter.exceeded() != Meter::Limit::kNone, "only a limit stops a selection");
  }
}

}  // namespace

extern "C" int LLVMFuzzerTestOneInput(const uint8_t* data, size_t size) {
  const std::vector<char> block(data, data + size);
  const std::string_view bytes(block.data(), block.size());
  const std::string_view source = bytes.substr(0, bytes.rfind('\n'));
  const auto parsed = json::parse(source);
  if (parsed) {
    constexpr json::Spacing kSpacing{" ", "\n", " "};
    Meter unlimited;
    const size_t spaced_size = json::spaced_size(parsed->text, kSpacing, SIZE_MAX, unlimited);
    const std::string spaced = json::spaced(parsed->text, kSpacing, spaced_size, unlimited);
    require(spaced.size() == spaced_size, "the size of spaced text is known in advance");
    const auto again = json::parse(spaced);
    require(again && again->text == parsed->text && again->depth <= parsed->depth, "printed text is read back");
  }
  if (const auto path = json::parse_path(bytes.substr(std::min(source.size() + 1, size))))
    check_matches(parsed ? parsed->text : source, *path, parsed.has_value());
  return 0;
}

std::vector<std::string> fuzz_corpus() {
  const std::string document = R"({"a":[1,-2.5e3,{"b":"x\u00e9\n"}], "c":{"a":null,"d e":true},"a":[[],{},7]})";
  std::vector<std::string> inputs;
  for (const char* path : {"$..a[0,-1]", ".c['d e']", "$.a[::-2]", "$..[?(@.b =~ \"^x\" || @ > 1 && !@.a)]", "$.*[*]",
                           "$[?length(@) >= count($..*) || match(@.b, 'x.*') || value(@..a) == null]"})
    inputs.push_back(document + "\n" + path);
  return inputs;
}
