#include "sim/world/options.h"

#include <fmt/format.h>

#include <algorithm>

#include "core/base/check.h"
#include "core/base/hash.h"
#include "core/base/text.h"

namespace mneme::sim {

namespace {

// Units that measure the same thing, each with how many of the first it is.
struct Unit {
  std::string_view name;
  int64_t size;
};
constexpr Unit kTimes[] = {{"us", 1},         {"ms", 1000},        {"s", 1'000'000},
                           {"m", 60'000'000}, {"min", 60'000'000}, {"h", 3'600'000'000}};
constexpr Unit kSizes[] = {{"bytes", 1}, {"KiB", 1024}, {"MiB", 1024 * 1024}};
constexpr Unit kShares[] = {{"ppm", 1}, {"percent", 10'000}, {"%", 10'000}};
constexpr size_t kMostDecimals = 6;

std::span<const Unit> units_like(std::string_view unit) {
  for (std::span<const Unit> units :
       {std::span<const Unit>(kTimes), std::span<const Unit>(kSizes), std::span<const Unit>(kShares)})
    if (std::any_of(units.begin(), units.end(), [&](const Unit& u) { return u.name == unit; })) return units;
  return {};
}

// The nth of "a|b|c"; "" behind the last.
std::string_view name_at(std::string_view names, int64_t nth) {
  for (; nth > 0; --nth) names.remove_prefix(std::min(names.find('|'), names.size() - 1) + 1);
  return names.substr(0, names.find('|'));
}

Result<int64_t> parse_value(const OptionSpec& spec, std::string_view written) {
  const std::string_view text = without_blanks(written);
  auto wrong = [&] {
    return fail(ErrorCode::kInvalid,
                fmt::format("{} = '{}' is not valid: write {}", spec.name, written, spec.allowed()));
  };
  if (spec.named())
    for (int64_t value = spec.lowest; value <= spec.highest; ++value)
      if (name_at(spec.unit, value) == text) return value;
  // "1.25 s" is read as the number 125 with the divisor 100, so nothing is rounded.
  const size_t length = std::min(text.find_first_not_of("-.0123456789"), text.size());
  std::string digits(text.substr(0, length));
  int64_t divisor = 1;
  if (const size_t point = digits.find('.'); point != digits.npos) {
    digits.erase(point, 1);
    if (point == 0 || point == digits.size() || digits.size() - point > kMostDecimals) return wrong();
    for (size_t i = point; i < digits.size(); ++i) divisor *= 10;
  }
  const auto parsed = whole_number<int64_t>(digits);
  if (!parsed) return wrong();
  const int64_t number = *parsed;
  const std::string_view unit = without_blanks(text.substr(length));
  if (unit.empty() || unit == spec.unit) {
    if (number % divisor != 0) return wrong();
    return number / divisor;
  }
  const std::span<const Unit> units = units_like(spec.unit);
  auto given = std::find_if(units.begin(), units.end(), [&](const Unit& u) { return u.name == unit; });
  if (given == units.end()) return wrong();
  divisor *= std::find_if(units.begin(), units.end(), [&](const Unit& u) { return u.name == spec.unit; })->size;
  int64_t smallest = 0;
  if (__builtin_mul_overflow(number, given->size, &smallest) || smallest % divisor != 0) return wrong();
  return smallest / divisor;
}

}  // namespace

std::string OptionSpec::text(int64_t value) const {
  return named() ? std::string(name_at(unit, value)) : std::to_string(value);
}

std::string OptionSpec::allowed() const {
  if (named()) {
    std::string names;
    for (int64_t value = lowest; value <= highest; ++value) (names += names.empty() ? "" : " or ") += text(value);
    return names;
  }
  std::string out = fmt::format("a whole number from {} to {}", lowest, highest);
  if (unit.empty()) return out;
  out += fmt::format(", in {}", unit);
  std::string others;
  for (const Unit& u : units_like(unit))
    if (u.name != unit) (others += others.empty() ? "" : ", ") += u.name;
  return out + fmt::format(" or with a unit ({})", others);
}

OptionTable::OptionTable(std::initializer_list<std::span<const OptionSpec>> groups, Reconcile reconcile)
    : reconcile_(std::move(reconcile)) {
  for (std::span<const OptionSpec> group : groups) {
    groups_.emplace_back(group.data(), specs_.size());
    for (const OptionSpec& spec : group) add(spec);
  }
}

void OptionTable::add(const OptionSpec& spec) {
  CHECK(places_.emplace(spec.name, specs_.size()).second);
  specs_.push_back(&spec);
}

Result<size_t> OptionTable::find(std::string_view name) const {
  if (const auto place = places_.find(name); place != places_.end()) return place->second;
  std::vector<std::string_view> names;
  for (const OptionSpec* s : specs_) names.push_back(s->name);
  if (const std::string nearest = suggestion(name, names); !nearest.empty())
    return fail(ErrorCode::kInvalid, fmt::format("unknown option '{}'{}", name, nearest));
  std::string known;
  for (std::string_view s : names) (known += known.empty() ? "" : ", ") += s;
  return fail(ErrorCode::kInvalid, fmt::format("unknown option '{}'; the options are: {}", name, known));
}

size_t OptionTable::begin_of(std::span<const OptionSpec> group) const {
  for (auto& [first, begin] : groups_)
    if (first == group.data()) return begin;
  CHECK(!"the table has no such group of options");
  return 0;
}

size_t Options::place(std::string_view name) const {
  const auto place = table_->find(name);
  if (!place) check_failed(place.error().message.c_str(), __FILE_NAME__, __LINE__);
  return *place;
}

Result<void> Options::set(std::string_view name, OptionRange range) {
  const size_t at = TRY(table_->find(name));
  const OptionSpec& spec = (*table_)[at];
  for (int64_t value : {range.from, range.to})
    if (value < spec.lowest || value > spec.highest)
      return fail(ErrorCode::kInvalid, fmt::format("{} = {} is out of bounds: it is {}", name, value, spec.allowed()));
  if (range.from > range.to)
    return fail(ErrorCode::kInvalid, fmt::format("{} = {}..{}: the range is empty", name, range.from, range.to));
  ranges_[at] = range;
  return {};
}

Result<void> Options::set(std::string_view name, std::string_view text) {
  const OptionSpec& spec = (*table_)[TRY(table_->find(name))];
  const size_t dots = text.find("..");
  const int64_t from = TRY(parse_value(spec, text.substr(0, dots)));
  const int64_t to = dots == std::string_view::npos ? from : TRY(parse_value(spec, text.substr(dots + 2)));
  return set(name, OptionRange{from, to});
}

OptionRange Options::range(size_t place) const {
  const OptionSpec& spec = (*table_)[place];
  return ranges_[place].value_or(OptionRange{spec.from, spec.to});
}

Result<Options> Options::expand(const Fate& fate) const {
  Options expanded = *this;
  for (size_t i = 0; i < table_->size(); ++i) {
    if (given(i)) continue;
    const OptionRange range = this->range(i);
    const uint64_t named = xxh3(as_bytes((*table_)[i].name));
    const OptionSpec& spec = (*table_)[i];
    const auto [from, to] = std::pair(static_cast<uint64_t>(range.from), static_cast<uint64_t>(range.to));
    auto value =
        static_cast<int64_t>(spec.spread == Spread::kEven ? fate.between(from, to, Choice::kSwarm, named, 0)
                                                          : fate.magnitude(from, to, Choice::kSwarm, named, 0));
    if (spec.spread == Spread::kSeldom && !ranges_[i] && fate.chance(750'000, Choice::kSwarm, named, 3))
      value = spec.benign();
    // A kind of fault or operation that may be absent is absent in a third of the seeds.
    if (range.from == 0 && fate.chance(333'333, Choice::kSwarm, named, 1)) value = 0;
    expanded.ranges_[i] = {value, value};
  }
  if (table_->reconcile()) TRY(table_->reconcile()(expanded, *this, fate));
  return expanded;
}

std::string Options::text() const {
  std::string out;
  for (size_t i = 0; i < table_->size(); ++i) {
    if (!ranges_[i]) continue;
    const OptionSpec& spec = (*table_)[i];
    out += fmt::format("{}{}={}", out.empty() ? "" : " ", spec.name, spec.text(ranges_[i]->from));
    if (ranges_[i]->from != ranges_[i]->to) out += fmt::format("..{}", spec.text(ranges_[i]->to));
  }
  return out;
}

}  // namespace mneme::sim
