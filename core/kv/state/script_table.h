// The Lua scripts that a shard knows, by their SHA-1. Replicated state, so EVALSHA has one outcome on all replicas.
//
// A script of SCRIPT LOAD stays until SCRIPT FLUSH. A script of EVAL stays until later ones need its room; clients then
// get NOSCRIPT and send it again. Tuning has both bounds. The libraries of FUNCTION LOAD (scripting/libraries.h) have
// entries here, too, which count as loaded scripts, and so have search indexes (indexes/schema.h). Their names have a
// colon. Like a Table, this one is changed by units, each of which ends with commit() or undo().
#pragma once

#include <cstdint>
#include <map>
#include <memory>
#include <set>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "core/kv/state/shared_sources.h"

namespace mneme::kv {

class ScriptTable {
 public:
  struct Script {
    std::shared_ptr<const std::string> source;
    uint64_t order = 0;  // The rank among the scripts of EVAL, from 1. It is 0 for a loaded script.
  };
  using Scripts = std::map<std::string, Script, std::less<>>;

  SharedSources* sources = nullptr;  // may be null
  int64_t last_time_us = 0;  // The last time that TIME has shown to a script of a committed unit. GroupState hashes it.

  const Scripts& all() const { return scripts_; }
  uint64_t digest() const { return digest_; }
  size_t bytes() const { return loaded_bytes_ + evaluated_bytes_; }

  // For SCRIPT LOAD. Returns false if there is no room.
  [[nodiscard]] bool load(const std::string& sha, std::string_view source, size_t max_bytes);
  // For EVAL. Drops the oldest scripts of EVAL to make room.
  void remember(const std::string& sha, std::string_view source, size_t max_bytes);
  // Removes the scripts, but keeps libraries and indexes.
  void clear();

  static bool is_script(std::string_view name) { return !name.contains(':'); }
  // For the entries of libraries. set() ignores the bound.
  void set(std::string name, std::string_view value) { replace(std::move(name), {kept(value)}); }
  void erase(std::string name) { replace(std::move(name), {}); }
  size_t loaded_bytes() const { return loaded_bytes_; }
  size_t library_bytes() const { return library_bytes_; }        // Included in loaded_bytes().
  uint64_t library_changes() const { return library_changes_; }  // Counts the changes since this object was created.
  // Includes the containers around the source.
  static size_t bytes_of_script(std::string_view source) { return 512 + source.size(); }
  void commit() { replaced_.clear(); }
  size_t savepoint() const { return replaced_.size(); }
  void undo(size_t savepoint = 0);

  // For flushes: the scripts that were added, changed or removed since the last call.
  std::set<std::string> take_changed() { return std::exchange(changed_, {}); }
  static std::string encode(const Script& script);  // order u64, source
  void restore(std::string_view sha, std::string_view encoded);

 private:
  std::shared_ptr<const std::string> kept(std::string_view source) const {
    return sources != nullptr ? sources->share(source) : std::make_shared<const std::string>(source);
  }
  // A Script without a source stands for none.
  Script exchange(const std::string& sha, Script script);
  void replace(std::string sha, Script script);

  Scripts scripts_;
  std::map<uint64_t, std::string> by_order_;  // The SHA-1 of each script of EVAL, by Script::order.
  uint64_t digest_ = 0;
  size_t loaded_bytes_ = 0;
  size_t library_bytes_ = 0;
  uint64_t library_changes_ = 0;
  size_t evaluated_bytes_ = 0;
  // The undo log: the entries that the running unit has replaced.
  std::vector<std::pair<std::string, Script>> replaced_;
  std::set<std::string> changed_;
};

}  // namespace mneme::kv
