// Tests JSON documents against another library, on random values in random spellings.
#include <nlohmann/json.hpp>

#include "tests/test.h"
#include "tests/unit/kv/support.h"

using namespace mneme;
using namespace mneme::kv;
using namespace mneme::kv::testing;

namespace {

using OtherJson = nlohmann::ordered_json;

class RandomJson {
 public:
  explicit RandomJson(uint64_t seed) : bits_(seed) {}

  uint64_t below(uint64_t count) { return (bits_ = mix(bits_ + 1)) % count; }

  OtherJson value(int depth) {
    const uint64_t form = below(depth == 0 ? 4 : 8);
    if (form == 0) return std::array<OtherJson, 3>{nullptr, true, false}[below(3)];
    if (form == 1) return static_cast<int64_t>(mix(bits_)) >> below(64);
    if (form == 2) return static_cast<double>(below(1000)) / 8;
    if (form == 3) return text();
    OtherJson container = form < 6 ? OtherJson::array() : OtherJson::object();
    for (uint64_t left = below(7); left > 0; --left) {
      const std::string name = text();
      (form < 6 ? container.emplace_back() : container[name]) = value(depth - 1);
    }
    return container;
  }

  // The value at the end of a random walk, whose steps are appended to `path`.
  OtherJson& walk(OtherJson& from, std::string& path) {
    if (!from.is_structured() || from.empty() || below(4) == 0) return from;
    const auto place = static_cast<int64_t>(below(from.size()));
    const auto child = std::next(from.begin(), place);
    const int64_t index = below(2) == 0 ? place : place - static_cast<int64_t>(from.size());
    const std::string step =
        from.is_array() ? std::to_string(index) : OtherJson(child.key()).dump(-1, ' ', below(2) == 0);
    path += (below(2) == 0 ? "[" : "[ ") + step + "]";
    return walk(*child, path);
  }

 private:
  std::string text() {
    constexpr const char* kParts[] = {"a", "b", " ", "\"", "\\", "\n", "\x01", ",", "]", "}", ":", "é", "😀", "'", "$"};
    std::string joined;
    for (uint64_t left = below(4); left > 0; --left) joined += kParts[below(std::size(kParts))];
    return joined;
  }

  uint64_t bits_;
};

}  // namespace

TEST_CASE("each value of a document is read and replaced by its path, however both are spelled", "[documents]") {
  Driver d{Tuning{.cache_bytes = 1, .document_piece_bytes = GENERATE(size_t{16}, size_t{4096})}};
  for (uint64_t seed = 1; seed <= 150; ++seed) {
    RandomJson random(seed);
    OtherJson document = random.value(4);
    const int indent = static_cast<int>(random.below(3)) - 1;
    REQUIRE(d.run({"JSON.SET", "k", "$", document.dump(indent, '\t', random.below(2) == 0)}) == "+OK\r\n");
    for (int step = 0; step < 8; ++step) {
      std::string path = "$";
      OtherJson& value = random.walk(document, path);
      INFO(path << " of " << document.dump());
      if (random.below(4) == 0) d.flush();
      REQUIRE(d.read({"JSON.GET", "k", path}) == bulk("[" + value.dump() + "]"));
      value = random.value(2);
      REQUIRE(d.run({"JSON.SET", "k", path, value.dump()}) == "+OK\r\n");
    }
    REQUIRE(d.run({"COPY", "k", "copy", "REPLACE"}) == ":1\r\n");
    REQUIRE(d.read({"JSON.GET", "copy"}) == bulk(document.dump()));
  }
}

TEST_CASE("text with one wrong byte is JSON exactly if another library says so", "[documents]") {
  constexpr std::string_view kBytes = "\"\\,:[]{}0-.e t\x01\xff";
  Driver d;
  for (uint64_t seed = 1; seed <= 3000; ++seed) {
    RandomJson random(seed);
    std::string text = random.value(2).dump();
    const size_t at = random.below(text.size());
    text[at] = kBytes[random.below(kBytes.size())];
    INFO(text);
    const std::string reply = d.run({"JSON.SET", "k", "$", text});
    INFO(reply);
    // The other library rounds a number to 0 that is too near to it for a double.
    if (reply.contains("number out of range") && text.contains("e-")) continue;
    REQUIRE((reply == "+OK\r\n") == OtherJson::accept(text));
  }
}

TEST_CASE("a filter follows a path from the root once, not for each element", "[documents]") {
  const auto work_for = [](size_t elements) {
    Driver d;
    std::vector<int> numbers(elements);
    numbers.back() = 1;
    REQUIRE(d.run({"JSON.SET", "k", "$", OtherJson(numbers).dump()}) == "+OK\r\n");
    const uint64_t before = d.machine().work();
    REQUIRE(d.run({"JSON.DEL", "k", "$[?(@ == $[-1] && count($[*]) > 1)]"}) == ":1\r\n");
    return d.machine().work() - before;
  };
  CHECK(work_for(20'000) < 12 * work_for(2000));
}
