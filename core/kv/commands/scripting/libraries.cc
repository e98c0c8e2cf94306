#include "core/kv/commands/scripting/libraries.h"

#include "core/base/bytes.h"
#include "core/base/text.h"

namespace mneme::kv {

namespace {

using TableEntry = ScriptTable::Scripts::value_type;

constexpr std::string_view kLibraryPrefix = "library:";
constexpr std::string_view kFunctionPrefix = "function:";

std::string entry_of_library(std::string_view name) { return std::string(kLibraryPrefix).append(name); }

std::string entry_of_function(std::string_view name) {
  std::string entry(kFunctionPrefix);
  entry.reserve(entry.size() + name.size());
  for (const char c : name) entry += to_lower(c);
  return entry;
}

StoredLibrary decode_library(const TableEntry& entry) {
  constexpr size_t kDigits = 40;
  const std::string_view value = *entry.second.source;
  const std::string_view sha = value.substr(0, kDigits);
  return {std::string_view(entry.first).substr(kLibraryPrefix.size()), sha, value.substr(sha.size())};
}

StoredFunction decode_function(const TableEntry& entry) {
  Reader in(*entry.second.source);
  StoredFunction function{in.u32(), in.u8()};
  const bool has_description = in.u8() != 0;
  function.library = in.blob();
  function.name = in.blob();
  if (has_description) function.description = in.blob();
  return function;
}

template <class T>
std::vector<T> decode_entries(const ScriptTable::Scripts& entries, std::string_view prefix,
                              T (*decode)(const TableEntry&)) {
  std::vector<T> all;
  for (auto next = entries.lower_bound(prefix); next != entries.end() && next->first.starts_with(prefix); ++next)
    all.push_back(decode(*next));
  return all;
}

}  // namespace

std::optional<StoredLibrary> find_library(const ScriptTable::Scripts& entries, std::string_view name) {
  const auto found = entries.find(entry_of_library(name));
  return found != entries.end() ? std::optional(decode_library(*found)) : std::nullopt;
}

std::optional<StoredFunction> find_function(const ScriptTable::Scripts& entries, std::string_view name) {
  const auto found = entries.find(entry_of_function(name));
  return found != entries.end() ? std::optional(decode_function(*found)) : std::nullopt;
}

std::vector<std::string> entries_of_function(const ScriptTable::Scripts& entries, std::string_view name) {
  const std::optional<StoredFunction> function = find_function(entries, name);
  if (!function) return {};
  return {entry_of_function(name), entry_of_library(function->library)};
}

std::vector<StoredLibrary> all_libraries(const ScriptTable::Scripts& entries) {
  return decode_entries(entries, kLibraryPrefix, decode_library);
}

std::vector<StoredFunction> all_functions(const ScriptTable::Scripts& entries) {
  return decode_entries(entries, kFunctionPrefix, decode_function);
}

void add_library(ScriptTable& table, const StoredLibrary& library, const std::vector<script::Function>& functions) {
  table.set(entry_of_library(library.name), std::string(library.sha).append(library.code));
  for (uint32_t position = 0; const script::Function& function : functions) {
    std::string value;
    Writer out(value);
    out.u32(position++);
    out.u8(function.flags);
    out.u8(function.description ? 1 : 0);
    out.blob(library.name);
    out.blob(function.name);
    out.blob(function.description.value_or(""));
    table.set(entry_of_function(function.name), value);
  }
}

void erase_libraries(ScriptTable& table, const std::set<std::string, std::less<>>& names) {
  if (names.empty()) return;
  for (const StoredFunction& function : all_functions(table.all()))
    if (names.contains(function.library)) table.erase(entry_of_function(function.name));
  for (const std::string& name : names) table.erase(entry_of_library(name));
}

}  // namespace mneme::kv
