// The options of a simulated system: whole numbers with names, units and bounds, each given by the user or drawn for
// the seed.
//
// Swarm testing (Groce et al., ISSTA '12): options that the user leaves open are drawn per seed, so that seeds lack
// different kinds of fault and differ in shape and limits. expand() fixes every option; its result is part of a case
// file, so a later change of the draws does not change what a saved case does. An option is drawn by its name, so a new
// option leaves the values of the others as they were.
//
// As text, a value is a number in the option's own unit ("300"), a number with a unit ("300 ms", "2 s", "5 %"), or one
// of the option's names ("unrestricted"). ".." between two values is a range to draw from. A number may have decimals
// ("1.5 s") if the value is a whole number of the option's own unit.
//
//   constexpr OptionSpec kSpecs[] = {{"cluster", "replicas", "", 1, 9, 3, 5, "servers that hold a copy"}};
//   const OptionTable table{kSpecs, kWorldOptions};
//   Options asked(table);
//   TRY(asked.set("replicas", "5"));
//   const Options options = TRY(asked.expand(Fate(seed)));     // options["replicas"] == 5
#pragma once

#include <algorithm>
#include <concepts>
#include <cstdint>
#include <functional>
#include <initializer_list>
#include <map>
#include <optional>
#include <span>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "core/base/error.h"
#include "sim/world/fate.h"

namespace mneme::sim {

// How values are drawn from a range.
enum class Spread : uint8_t {
  kEven,        // all values are equally likely
  kMagnitudes,  // all orders of magnitude are
  kSeldom,      // the same in a quarter of the seeds, and OptionSpec::usual in the others unless a range was given
};

struct OptionSpec {
  std::string_view section;  // under which scenario files and lists have the option
  std::string_view name;
  std::string_view unit;  // with bars in it ("fifo|random"): the names of the values from 0 on
  int64_t lowest = 0;     // bounds of what may be given
  int64_t highest = 0;
  int64_t from = 0;  // bounds of what is drawn
  int64_t to = 0;
  std::string_view what;
  Spread spread = Spread::kEven;
  std::optional<int64_t> usual = {};  // see benign()

  bool named() const { return unit.find('|') != std::string_view::npos; }
  // The value in a run without faults and disturbances. A case with a written plan lists only other values.
  int64_t benign() const { return usual.value_or(section == "faults" && lowest == 0 ? 0 : from); }
  // A value as it is written, without a unit.
  std::string text(int64_t value) const;
  // The values that may be written, for people: "a whole number from 1 to 9, in ms".
  std::string allowed() const;
};

class Options;

// All options of one system. They come in groups: the system's own, those of the world, those of its faults.
class OptionTable {
 public:
  // Changes drawn values that contradict given ones. `asked` are the options as the user gave them. kInvalid: two given
  // values contradict each other.
  using Reconcile = std::function<Result<void>(Options& drawn, const Options& asked, const Fate& fate)>;

  // The specs outlive the table.
  explicit OptionTable(std::initializer_list<std::span<const OptionSpec>> groups, Reconcile reconcile = {});
  void add(const OptionSpec& spec);  // no two options have the same name
  void replace(const OptionSpec& spec) { specs_[places_.at(spec.name)] = &spec; }
  bool has(std::string_view name) const { return places_.contains(name); }

  size_t size() const { return specs_.size(); }
  const OptionSpec& operator[](size_t at) const { return *specs_[at]; }
  // kInvalid: there is no such option; the message suggests the nearest, or lists all.
  Result<size_t> find(std::string_view name) const;
  // The place of the first option of a group that the table was made of.
  size_t begin_of(std::span<const OptionSpec> group) const;
  const Reconcile& reconcile() const { return reconcile_; }

 private:
  std::vector<const OptionSpec*> specs_;
  std::map<std::string_view, size_t> places_;  // by name; programs look options up all the time
  std::vector<std::pair<const OptionSpec*, size_t>> groups_;
  Reconcile reconcile_;
};

// An enum whose values are the places in a group of options; `specs_of(E{})` is that group.
template <class E>
concept OptionName = requires(E option) {
  { specs_of(option) } -> std::convertible_to<std::span<const OptionSpec>>;
};

struct OptionRange {
  int64_t from = 0;
  int64_t to = 0;
};

class Options {
 public:
  // The table outlives the options.
  explicit Options(const OptionTable& table) : table_(&table), ranges_(table.size()) {}

  const OptionTable& table() const { return *table_; }
  // kInvalid: no such option, not a value of it, or out of bounds; the sentence says what is allowed.
  Result<void> set(std::string_view name, std::string_view text);
  Result<void> set(std::string_view name, OptionRange range);
  // Draws the options that are open.
  Result<Options> expand(const Fate& fate) const;

  // The value of an option that is fixed.
  int64_t at(size_t place) const { return ranges_[place]->from; }
  int64_t operator[](std::string_view name) const { return at(place(name)); }
  int64_t operator[](OptionName auto option) const { return at(place(option)); }
  // True if one value was given, not a range.
  bool given(size_t place) const { return ranges_[place] && ranges_[place]->from == ranges_[place]->to; }
  bool given(auto option) const { return given(place(option)); }
  // As given, or as the table has it.
  OptionRange range(size_t place) const;
  OptionRange range(auto option) const { return range(place(option)); }
  // True if a value or a range was given.
  bool asked(auto option) const { return ranges_[place(option)].has_value(); }
  // For OptionTable::Reconcile.
  void fix(auto option, int64_t value) { ranges_[place(option)] = {value, value}; }
  const OptionSpec& spec(auto option) const { return (*table_)[place(option)]; }

  // "name=value" of every option that was given, blank-separated.
  std::string text() const;

 private:
  size_t place(std::string_view name) const;  // the option exists
  size_t place(const char* name) const { return place(std::string_view(name)); }
  size_t place(OptionName auto option) const {
    return table_->begin_of(specs_of(option)) + static_cast<size_t>(option);
  }

  const OptionTable* table_;
  std::vector<std::optional<OptionRange>> ranges_;
};

}  // namespace mneme::sim
