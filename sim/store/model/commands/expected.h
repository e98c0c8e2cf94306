// The reply that the model expects, in RESP2. Most replies are exact, and convert from a value:
//
//   return 3;   return "text";   return Array{key, member};   return {};   // the last one is null
#pragma once

#include <concepts>
#include <string>
#include <utility>
#include <vector>

#include "core/protocol/reply_reader.h"
#include "sim/store/model/commands/clock.h"

namespace mneme::sim::types {

// Characters that have a meaning in a line of a script.
inline constexpr std::string_view kSignsOfScripts = " \\~%&<?|'";

class Expected;
using Array = std::vector<Expected>;
using Pairs = std::vector<std::pair<std::string, std::string>>;  // names, each with a value or an empty string

// An array with `count` of the names, in any order.
struct Selection {
  Pairs from;
  bool with_values = false;  // each name is followed by its value
  size_t count = from.size();
  bool may_repeat = false;
  bool is_single = false;  // one name, without an array
};

class Expected {
 public:
  Expected();
  Expected(Range numbers);
  Expected(std::integral auto number) : Expected(Range{static_cast<int64_t>(number), static_cast<int64_t>(number)}) {}
  Expected(std::string text, protocol::Reply::Kind kind = protocol::Reply::Kind::kBulk);
  Expected(const char* text);
  Expected(Array elements);
  Expected(Selection selection);
  // Not inline: hundreds of expressions make and destroy these objects.
  Expected(const Expected&);
  Expected(Expected&&) noexcept;
  Expected& operator=(const Expected&);
  Expected& operator=(Expected&&) noexcept;
  ~Expected();

  static Expected status(std::string text = "OK") { return {std::move(text), protocol::Reply::Kind::kSimple}; }
  static Expected error(std::string beginning) { return {std::move(beginning), protocol::Reply::Kind::kError}; }
  static Expected anything();

  bool is_error(std::string_view beginning) const;
  // The numbers of Lua are doubles, so a script cannot pass large integers on.
  void pass_through_lua();

  // Empty if the reply is right. Otherwise the first difference, such as "element 2: 'a' instead of 'b'".
  std::string difference(const protocol::Reply& reply) const;
  // As a reply in a script (sim/store/scripts/README.md), with "..." wherever several are right.
  std::string pattern() const;

 private:
  enum class Rule : uint8_t { kScalar, kArray, kSelection, kAnything };
  bool matches_scalar(const protocol::Reply& reply) const;
  std::string difference_to_selection(const protocol::Reply& reply) const;

  Rule rule_ = Rule::kScalar;
  protocol::Reply scalar_;
  int64_t max_ = 0;  // The upper bound of an integer; scalar_ has the lower one.
  Array elements_;
  Selection selection_;
};

}  // namespace mneme::sim::types
