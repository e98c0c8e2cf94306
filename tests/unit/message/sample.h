// A struct with every kind of field that the codec knows, and seeded values of it.
#pragma once

#include <array>

#include "core/base/hash.h"
#include "core/base/time.h"
#include "core/message/codec.h"

namespace mneme::testing {

enum class Colour : uint8_t { kRed, kGreen };

struct Tree {
  std::vector<Tree> children;
  bool operator==(const Tree&) const = default;
};

struct Sample {
  std::optional<int32_t> number = 7;  // decoding must replace defaults
  std::vector<bool> bits = {true};
  std::string text;
  Colour colour = Colour::kRed;
  double fraction = 0;
  Duration duration{};
  std::map<std::string, std::deque<int8_t>> map;
  std::set<uint16_t> set;
  std::variant<std::monostate, uint64_t, Tree> choice;
  std::array<uint8_t, 2> array{};
  std::tuple<bool, char> tuple;
  std::optional<Tree> tree;
  bool operator==(const Sample&) const = default;
};

inline Sample sample(uint64_t seed) {
  const auto below = [&](uint8_t bound) { return static_cast<uint8_t>((seed = mix(seed + 1)) % bound); };
  Sample one{
      .number = {}, .bits = {}, .colour = Colour{below(2)}, .fraction = below(9) / 7.0, .duration = below(9) * -1h};
  if (below(2) == 0) one.number = below(200) - 100;
  while (below(3) > 0) one.bits.push_back(below(2) == 0);
  while (below(5) > 0) one.text += static_cast<char>(below(255));
  while (below(3) > 0) one.map[std::string(below(3), 'k')].push_back(static_cast<int8_t>(below(255)));
  while (below(3) > 0) one.set.insert(below(9));
  if (below(2) == 0) one.choice = seed;
  if (below(3) == 0) one.choice = Tree{std::vector<Tree>(below(3))};
  one.array = {below(255), below(255)};
  one.tuple = {below(2) == 0, 'x'};
  if (below(2) == 0) one.tree.emplace();
  return one;
}

}  // namespace mneme::testing
