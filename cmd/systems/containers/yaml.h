// Reads YAML with libyaml, within limits. Aliases and merge keys (<<) are resolved.
#pragma once

#include <string>
#include <vector>

#include "core/base/error.h"

namespace mneme::cmd {

inline constexpr size_t kMaxYamlDepth = 64;
inline constexpr size_t kMaxYamlValues = 200'000;  // This limit and the next count each use of an alias.
inline constexpr size_t kMaxYamlTextBytes = 16 << 20;

struct Yaml {
  enum class Kind : uint8_t { kNull, kText, kList, kMap };
  enum class Tag : uint8_t { kNone, kReset, kOverride };

  // Returns null if this is not a map, lacks the key, or the key's value is null.
  const Yaml* find(std::string_view name) const;

  Kind kind = Kind::kNull;
  size_t line = 1;
  std::string key = {};   // Set if this is a value in a map.
  std::string text = {};  // Numbers and booleans are kept as text, too.
  std::vector<Yaml> items = {};
  bool is_plain = false;  // text without quotes and tag
  Tag tag = Tag::kNone;
  uint8_t file = 0;  // The index of the source file, from 0; see compose_merge.h.
};

// `text` comes from read_text(), and must have one document. Errors are kInvalid, in the form "WHERE:LINE: the
// mistake".
Result<Yaml> parse_yaml(std::string_view where, std::string_view text, uint8_t file = 0);

// Converts plain text as Compose does where any type is allowed: "1.10" becomes "1.1", "010" "8", and "True" "true".
std::string as_typed_text(const std::string& plain);

}  // namespace mneme::cmd
