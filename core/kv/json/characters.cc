#include "core/kv/json/characters.h"

#include <algorithm>
#include <bit>

#include "core/base/check.h"

namespace mneme::kv::json {

namespace {

// The characters from `first` up to the next block.
struct CharacterBlock {
  char32_t first;
  CharacterKind kind;
  bool is_case_known = kind != CharacterKind::kUnknown;
};

constexpr auto kSigns = CharacterKind::kSign;
constexpr auto kDigits = CharacterKind::kDigit;
constexpr auto kLetters = CharacterKind::kLetter;
constexpr auto kOthers = CharacterKind::kUnknown;
// clang-format off
constexpr CharacterBlock kCharacterBlocks[] = {
  // ASCII
  {0, kSigns}, {'0', kDigits}, {':', kSigns}, {'A', kLetters}, {'[', kSigns}, {'_', kLetters}, {'`', kSigns},
  {'a', kLetters}, {'{', kSigns},
  // Latin, and combining marks
  {0xaa, kLetters}, {0xab, kSigns}, {0xb5, kLetters}, {0xb6, kSigns}, {0xba, kLetters}, {0xbb, kSigns},
  {0xc0, kLetters}, {0xd7, kSigns}, {0xd8, kLetters}, {0xf7, kSigns}, {0xf8, kLetters}, {0x180, kLetters, false},
  {0x1a0, kLetters}, {0x1a2, kLetters, false}, {0x1af, kLetters}, {0x1b1, kLetters, false}, {0x218, kLetters},
  {0x21c, kLetters, false}, {0x2c2, kOthers}, {0x300, kLetters}, {0x370, kOthers},
  // Greek and Cyrillic
  {0x386, kLetters}, {0x387, kOthers}, {0x388, kLetters}, {0x38b, kOthers}, {0x38c, kLetters}, {0x38d, kOthers},
  {0x38e, kLetters}, {0x390, kLetters, false}, {0x391, kLetters}, {0x3a2, kSigns}, {0x3a3, kLetters},
  {0x3b0, kLetters, false}, {0x3b1, kLetters}, {0x3cf, kOthers}, {0x400, kLetters}, {0x460, kOthers},
  {0x48a, kLetters}, {0x4c0, kLetters, false}, {0x4d0, kLetters}, {0x530, kOthers},
  // Hebrew, Arabic, Devanagari and Thai
  {0x5d0, kLetters}, {0x5eb, kOthers}, {0x60c, kSigns}, {0x60d, kOthers}, {0x61f, kSigns}, {0x620, kLetters},
  {0x660, kDigits}, {0x66a, kSigns}, {0x66e, kLetters}, {0x6d4, kOthers}, {0x6f0, kDigits}, {0x6fa, kOthers},
  {0x900, kLetters}, {0x964, kSigns}, {0x966, kDigits}, {0x970, kOthers}, {0xe01, kLetters}, {0xe3b, kOthers},
  {0xe40, kLetters}, {0xe4f, kSigns}, {0xe50, kDigits}, {0xe5a, kOthers},
  // Vietnamese
  {0x1ea0, kLetters}, {0x1f00, kOthers},
  // Punctuation, currencies and symbols
  {0x2000, kSigns}, {0x200c, kLetters}, {0x200e, kSigns}, {0x203f, kOthers}, {0x20a0, kSigns}, {0x20c0, kOthers},
  {0x2116, kSigns}, {0x2117, kOthers}, {0x2122, kSigns}, {0x2123, kOthers}, {0x2190, kSigns}, {0x2400, kOthers},
  {0x2500, kSigns}, {0x2b74, kOthers},
  // Chinese, Japanese and Korean
  {0x3000, kSigns}, {0x3005, kLetters}, {0x3008, kSigns}, {0x3021, kOthers}, {0x3041, kLetters}, {0x3097, kOthers},
  {0x30a1, kLetters}, {0x30fb, kSigns}, {0x30fc, kLetters}, {0x3100, kOthers}, {0x3400, kLetters}, {0x4dc0, kSigns},
  {0x4e00, kLetters}, {0xa000, kOthers}, {0xac00, kLetters}, {0xd7a4, kOthers},
  // Variation selectors, wide punctuation and digits, the replacement character, and emoji
  {0xfe00, kLetters}, {0xfe10, kOthers}, {0xff01, kSigns}, {0xff10, kDigits}, {0xff1a, kSigns}, {0xff21, kOthers},
  {0xfffd, kSigns}, {0xfffe, kOthers}, {0x1f1e6, kSigns}, {0x1f200, kOthers}, {0x1f300, kSigns}, {0x1fb00, kOthers},
};
// clang-format on
static_assert(std::ranges::is_sorted(kCharacterBlocks, {}, &CharacterBlock::first));

// `first` folds to `to`, and each character up to `last` by the same distance. With a step of 2 only every other does.
struct Folding {
  char32_t first;
  char32_t last;
  char32_t to;
  char32_t step = 1;
};

// clang-format off
constexpr Folding kFoldings[] = {
  {'A', 'Z', 'a'}, {0xb5, 0xb5, 0x3bc}, {0xc0, 0xd6, 0xe0}, {0xd8, 0xde, 0xf8}, {0x100, 0x12e, 0x101, 2},
  {0x132, 0x136, 0x133, 2}, {0x139, 0x147, 0x13a, 2}, {0x14a, 0x176, 0x14b, 2}, {0x178, 0x178, 0xff},
  {0x179, 0x17d, 0x17a, 2}, {0x17f, 0x17f, 's'}, {0x1a0, 0x1a0, 0x1a1}, {0x1af, 0x1af, 0x1b0}, {0x218, 0x21a, 0x219, 2},
  {0x345, 0x345, 0x3b9}, {0x386, 0x386, 0x3ac}, {0x388, 0x38a, 0x3ad}, {0x38c, 0x38c, 0x3cc}, {0x38e, 0x38f, 0x3cd},
  {0x391, 0x3a1, 0x3b1}, {0x3a3, 0x3ab, 0x3c3}, {0x3c2, 0x3c2, 0x3c3}, {0x3d0, 0x3d0, 0x3b2}, {0x3d1, 0x3d1, 0x3b8},
  {0x3d5, 0x3d5, 0x3c6}, {0x3d6, 0x3d6, 0x3c0}, {0x3f0, 0x3f0, 0x3ba}, {0x3f1, 0x3f1, 0x3c1}, {0x3f4, 0x3f4, 0x3b8},
  {0x3f5, 0x3f5, 0x3b5}, {0x400, 0x40f, 0x450}, {0x410, 0x42f, 0x430}, {0x48a, 0x4be, 0x48b, 2},
  {0x4d0, 0x52e, 0x4d1, 2}, {0x1c80, 0x1c80, 0x432}, {0x1c81, 0x1c81, 0x434}, {0x1c82, 0x1c82, 0x43e},
  {0x1c83, 0x1c84, 0x441}, {0x1c85, 0x1c85, 0x442}, {0x1c86, 0x1c86, 0x44a}, {0x1e9e, 0x1e9e, 0xdf},
  {0x1ea0, 0x1efe, 0x1ea1, 2}, {0x1fbe, 0x1fbe, 0x3b9}, {0x2126, 0x2126, 0x3c9}, {0x212a, 0x212a, 'k'},
  {0x212b, 0x212b, 0xe5},
};
// clang-format on
static_assert(std::ranges::is_sorted(kFoldings, {}, &Folding::last));

const CharacterBlock* block_of(char32_t character) {
  return std::ranges::upper_bound(kCharacterBlocks, character, {}, &CharacterBlock::first) - 1;
}

}  // namespace

CharacterKind kind_of(char32_t character) { return block_of(character)->kind; }

bool is_white_space(char32_t character) {
  constexpr std::u32string_view kSingleOnes = U" \x85\xa0\x1680\x2028\x2029\x202f\x205f\x3000";
  return (character >= '\t' && character <= '\r') || (character >= 0x2000 && character <= 0x200a) ||
         std::ranges::contains(kSingleOnes, character);
}

bool has_known_case(CharacterRange range) {
  return std::all_of(block_of(range.first), block_of(range.last) + 1,
                     [](const CharacterBlock& block) { return block.is_case_known; });
}

char32_t folded(char32_t character) {
  const Folding* row = std::ranges::lower_bound(kFoldings, character, {}, &Folding::last);
  if (row == std::end(kFoldings) || character < row->first || (character - row->first) % row->step != 0)
    return character;
  return row->to + (character - row->first);
}

void append_folded(CharacterRange range, std::vector<CharacterRange>& ranges) {
  for (const Folding& row : kFoldings) {
    const char32_t first = std::max(range.first, row.first);
    const char32_t last = std::min(range.last, row.last);
    // With a step of 2, the characters between the ends are in `range`, or are never the result of folded().
    if (first <= last) ranges.push_back({folded(first), folded(last)});
  }
}

char32_t take_character(std::string_view& text) {
  CHECK(!text.empty());
  const auto lead = static_cast<uint8_t>(text[0]);
  const auto ones = static_cast<size_t>(std::countl_one(lead));
  const size_t size = ones < 2 ? 1 : std::min({ones, text.size(), size_t{4}});
  char32_t character = lead & (0x7fU >> ones);
  for (const char next : text.substr(1, size - 1)) character = character << 6 | (static_cast<uint8_t>(next) & 0x3fU);
  text.remove_prefix(size);
  return character;
}

}  // namespace mneme::kv::json
