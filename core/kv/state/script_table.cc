#include "core/kv/state/script_table.h"

#include "core/base/hash.h"
#include "core/store/limits.h"

namespace mneme::kv {

ScriptTable::Script ScriptTable::exchange(const std::string& sha, Script script) {
  changed_.insert(sha);
  if (!is_script(sha)) ++library_changes_;
  Script old;
  if (auto node = scripts_.extract(sha)) {
    old = std::move(node.mapped());
    digest_ -= xxh3(*old.source, old.order);
    (old.order == 0 ? loaded_bytes_ : evaluated_bytes_) -= bytes_of_script(*old.source);
    if (!is_script(sha)) library_bytes_ -= bytes_of_script(*old.source);
    by_order_.erase(old.order);
  }
  if (script.source) {
    digest_ += xxh3(*script.source, script.order);
    (script.order == 0 ? loaded_bytes_ : evaluated_bytes_) += bytes_of_script(*script.source);
    if (!is_script(sha)) library_bytes_ += bytes_of_script(*script.source);
    if (script.order != 0) by_order_.emplace(script.order, sha);
    scripts_.emplace(sha, std::move(script));
  }
  return old;
}

void ScriptTable::replace(std::string sha, Script script) {
  Script old = exchange(sha, std::move(script));
  replaced_.emplace_back(std::move(sha), std::move(old));
}

bool ScriptTable::load(const std::string& sha, std::string_view source, size_t max_bytes) {
  if (const auto known = scripts_.find(sha); known != scripts_.end() && known->second.order == 0) return true;
  if (loaded_bytes_ + bytes_of_script(source) > max_bytes) return false;
  replace(sha, {kept(source)});
  return true;
}

void ScriptTable::remember(const std::string& sha, std::string_view source, size_t max_bytes) {
  if (scripts_.contains(sha)) return;
  while (!by_order_.empty() && evaluated_bytes_ + bytes_of_script(source) > max_bytes)
    replace(by_order_.begin()->second, {});
  replace(sha, {kept(source), by_order_.empty() ? 1 : by_order_.rbegin()->first + 1});
}

void ScriptTable::clear() {
  for (auto next = scripts_.begin(); next != scripts_.end();)
    if (const std::string& name = (next++)->first; is_script(name)) replace(name, {});
}

void ScriptTable::undo(size_t savepoint) {
  for (; replaced_.size() > savepoint; replaced_.pop_back())
    exchange(replaced_.back().first, std::move(replaced_.back().second));
}

std::string ScriptTable::encode(const Script& script) {
  std::string bytes;
  Writer(bytes).u64(script.order);
  return bytes + *script.source;
}

void ScriptTable::restore(std::string_view sha, std::string_view encoded) {
  Reader in(encoded);
  const uint64_t order = in.u64();
  exchange(std::string(sha), {kept(as_text(in.raw(in.remaining()))), order});
}

}  // namespace mneme::kv
