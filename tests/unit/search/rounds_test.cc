#include "core/search/query/rounds.h"

#include "tests/test.h"

namespace {

using namespace mneme;
using namespace mneme::search;

std::string some_part() {
  ResultsWriter writer;
  writer.head = {.total = 7, .offset = 1, .count = 2, .shows_content = true};
  writer.add_hit("a", "", "first", 1.5);
  writer.add_field("name", std::string(1000, 'v'));
  writer.add_field("", "");
  writer.add_hit("b", "", "second", 0);
  std::string bytes =
      Part{Part::Kind::kSomeHits, {0, LogIndex(9)}, LogIndex(4), {11, 12}, {{"word", 3}}}.encoded_head();
  const size_t head = bytes.size();
  writer.append_to(bytes);
  REQUIRE(bytes.size() == head + writer.size());
  return bytes;
}

// The keys of the hits, or nullopt if the part is malformed.
std::optional<std::string> keys_in(std::string_view bytes) {
  const Result<Part> part = Part::decode(bytes);
  if (!part) return std::nullopt;
  ResultsReader reader(part->results);
  std::string keys;
  while (const std::optional<HitView> hit = reader.next()) keys += hit->key;
  return reader.check() ? std::optional(keys) : std::nullopt;
}

}  // namespace

TEST_CASE("the messages of a search arrive unchanged, and are refused when they are cut off", "[search]") {
  const std::string round =
      Round{Round::Kind::kRank, 1, 2, 3, "order", "key", {{"word", 5}}, {"a", ""}, true}.encoded();
  CHECK(Round::decode(round).value().encoded() == round);
  for (size_t size = 0; size < round.size(); ++size)
    CHECK_FALSE(Round::decode(std::string_view(round).substr(0, size)));

  const std::string part = some_part();
  CHECK(keys_in(part) == "ab");
  CHECK(Part::decode(part).value().transactions == std::vector<uint64_t>{11, 12});
  for (size_t size = 0; size < part.size(); ++size) CHECK_FALSE(keys_in(std::string_view(part).substr(0, size)));
}
