// Reads YAML with libyaml, within limits. Aliases and merge keys (<<) are resolved.
#pragma once

#include <string>
#include <vector>

#include "core/base/error.h"

namespace mneme::cmd {

inline constexpr size_t kMaxYamlDepth = 64;
inline constexpr size_t kMaxYamlValues = 200'000;  // these two count each use of an alias
inline constexpr size_t kMaxYamlTextBytes = 16 << 20;

struct Yaml {
  enum class Kind : uint8_t { kNull, kText, kList, kMap };

  const Yaml* find(std::string_view name) const;  // null: this is no map, lacks the key, or its value is null

  Kind kind = Kind::kNull;
  size_t line = 1;
  std::string key = {};   // of a value in a map
  std::string text = {};  // also of numbers and booleans
  std::vector<Yaml> items = {};
};

// `text` comes from decode_text(), and has one document. kInvalid: "WHERE:LINE: the mistake".
Result<Yaml> parse_yaml(std::string_view where, std::string_view text);

}  // namespace mneme::cmd
