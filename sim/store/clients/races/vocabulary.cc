#include "sim/store/clients/races/vocabulary.h"

#include <fmt/format.h>

#include <bit>

#include "core/base/hash.h"

namespace mneme::sim::races {

// In a quarter of the races, all keys have one hash tag. No key has a colon, because placement rules would cover it,
// and the reference has none.
Vocabulary::Vocabulary(const Arena& arena, uint64_t seed)
    : PlainChooser(seed), arena_(arena), prefix_(below(4) == 0 ? "{" + arena.name + "}" : arena.name + "/") {}

Words Vocabulary::draw(const grammar::Description& description) {
  row_ = &row_of(description.name);
  return grammar::expand(description, *this).value().words;
}

std::string Vocabulary::word(const grammar::Part& part, size_t /*nth*/) {
  return part.kind->is_key() ? key_of(part.kind->name.substr(1)) : word_of(part.kind->name);
}

std::string Vocabulary::word_of(std::string_view kind) {
  constexpr size_t kMembers = 5;
  if (std::optional<std::string> special = special_word(kind)) return std::move(*special);
  const grammar::Part part{.kind = grammar::find_kind(kind)};
  const std::string& pattern = one_of(part.kind->plain);
  return fill(part, pattern, below(kMembers), grammar::Shape::kSmall);
}

std::string Vocabulary::key_of(std::string_view type) {
  // Any command may meet a key of the wrong type, and a destination often exists.
  const bool takes_any_type = row_->group == "generic" || row_->name == "watch";
  const size_t percent_of_any_key = takes_any_type ? 85 : type == "new" ? 35 : 4;
  if (!keys.empty() && in_percent(percent_of_any_key)) return one_of(keys).first;
  if (type == "indexed") type = "hash";
  return keys.emplace(fmt::format("{}{}/m{}", prefix_, type, below(keys_of_type_)), type).first->first;
}

// The lives of a race all differ, and come in no order.
int64_t Vocabulary::long_life_in_seconds() {
  constexpr int64_t kPrime = 251;  // More than a race has, and few enough to end before the absolute times.
  return (1 + ++lives_ * 97 % kPrime) * kSecondsBetweenLives;
}

// Returns nullopt for the kinds whose ordinary words will do.
std::optional<std::string> Vocabulary::special_word(std::string_view kind) {
  constexpr int64_t kFarUnixSeconds = 4'000'000'000;
  constexpr size_t kLongBytes = 1500;  // Several chunks or pages, if a run has small ones.
  using Few = std::initializer_list<const char*>;
  if (kind == "value") {
    if (in_percent(15)) return std::to_string(below(9));
    const size_t bytes = row_->first_key != 0 && in_percent(percent_of_long_values_) ? below(kLongBytes) : 0;
    return fmt::format("v{}{}", ++values_, grammar::long_text(bytes));
  }
  if (kind == "count") return one_of(Few{"1", "2", "3", "100"});
  if (kind == "offset") return one_of(Few{"0", "1", "2", "5"});
  if (kind == "position") return std::to_string(below(in_percent(75) ? 10 : kLongBytes));
  if (kind == "vector") {
    const std::array<float, 2> point{static_cast<float>(1 + below(9)), static_cast<float>(below(9))};
    const auto bytes = std::bit_cast<std::array<char, sizeof point>>(point);
    return std::string(bytes.begin(), bytes.end());
  }

  if (kind == "seconds") return std::to_string(long_life_in_seconds());
  if (kind == "ms") return std::to_string(long_life_in_seconds() * 1000);
  if (kind == "unix_seconds") return in_percent(20) ? "1" : std::to_string(kFarUnixSeconds + long_life_in_seconds());
  if (kind == "unix_ms") return word_of("unix_seconds") + "000";
  if (kind == "wait_seconds") return one_of(Few{"0.001", "0.02", "0.2"});
  if (kind == "wait_ms") return one_of(Few{"1", "20", "200"});

  if (kind == "name") return fmt::format("{}n{}", arena_.name, below(3));
  if (kind == "index") return in_percent(85) ? index() : word_of("name");
  if (kind == "prefix") return prefix_;
  if (kind == "string_pattern") return prefix_ + (in_percent(50) ? "number/*" : "string/*");
  if (kind == "hash_pattern") return prefix_ + "hash/*->m0";
  if (kind == "slot" && !keys.empty()) return std::to_string(slot_of(one_of(keys).first));
  if (kind != "database" && kind != "first_database") return {};
  has_named_database = true;
  return std::to_string(one_of(arena_.databases));
}

}  // namespace mneme::sim::races
