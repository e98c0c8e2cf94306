// How the libraries of FUNCTION LOAD lie in a shard's ScriptTable. Part of the formats of files.
//
//   name                          value
//   library:NAME                  the SHA-1 of the code, then the code
//   function:name in lower case   its position in the library u32, flags u8, whether it has a description u8; then its
//                                 library, its name and its description, each with a u32 length
#pragma once

#include <optional>
#include <set>
#include <string>
#include <string_view>
#include <vector>

#include "core/kv/state/script_table.h"
#include "core/script/interpreter.h"

namespace mneme::kv {

// The views in these two structs are valid until their entry is replaced.
struct StoredLibrary {
  std::string_view name;
  std::string_view sha;
  std::string_view code;
};

struct StoredFunction {
  uint32_t position = 0;
  uint8_t flags = 0;  // The bits of script::Function::flags.
  std::string_view library;
  std::string_view name;
  std::optional<std::string_view> description;
};

[[nodiscard]] std::optional<StoredLibrary> find_library(const ScriptTable::Scripts& entries, std::string_view name);
[[nodiscard]] std::optional<StoredFunction> find_function(const ScriptTable::Scripts& entries, std::string_view name);
// The names of the entries that a call of the function needs; none if it does not exist.
[[nodiscard]] std::vector<std::string> entries_of_function(const ScriptTable::Scripts& entries, std::string_view name);
// Both are sorted by name.
[[nodiscard]] std::vector<StoredLibrary> all_libraries(const ScriptTable::Scripts& entries);
[[nodiscard]] std::vector<StoredFunction> all_functions(const ScriptTable::Scripts& entries);

// The library and all of its functions must be new.
void add_library(ScriptTable& table, const StoredLibrary& library, const std::vector<script::Function>& functions);
// Also erases their functions.
void erase_libraries(ScriptTable& table, const std::set<std::string, std::less<>>& names);

}  // namespace mneme::kv
