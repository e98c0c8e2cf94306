// A command that a master has sent to its replicas or to its append-only file, prepared for the cluster.
//
// A master sends only commands that have succeeded, and in forms that no client may use, such as
// `XADD s MAXLEN = 7 LIMIT 50`. WriteParser translates these, holds the times (hold.h), and tries the command on an
// empty table. So an option that Mneme lacks is known before the cluster gets the command, and in a dry run.
#pragma once

#include <algorithm>
#include <memory>

#include "cmd/store/import/replica/document_write.h"
#include "core/base/text.h"
#include "core/kv/executor/resources.h"
#include "core/kv/rows/command.h"

namespace mneme::kv {
class Cache;
}  // namespace mneme::kv

namespace mneme::cmd::importing {

struct KeyName {
  uint32_t database = 0;
  std::string name;

  auto operator<=>(const KeyName&) const = default;
};

struct Write {
  std::vector<std::string> words;
  uint32_t database = 0;
  int64_t offset = 0;                     // The offset of the command's end in the source's stream.
  const kv::CommandSpec* spec = nullptr;  // Null if the cluster would not even queue the command.
  std::string refusal;                    // why the cluster cannot repeat it; empty: no reason is known
  bool holds_fields = false;
  std::vector<std::string> foreign_keys;  // If `spec` is null, the command's keys, as far as the source has told them.
  DocumentWrite document;

  std::vector<std::string_view> views() const { return {words.begin(), words.end()}; }
  struct Key {
    KeyName key;
    bool is_written;
  };
  std::vector<Key> keys() const;
  bool computes_keys() const;  // True if the command derives key names from data, as SORT BY does.
  // The result depends on the server's order of ties or on its rounding, so Mneme's may differ.
  bool is_ambiguous() const;
};

class WriteParser {
 public:
  WriteParser();
  Write parse(std::vector<std::string> words) const;  // at least one word

 private:
  std::string rehearse(const Write& write) const;

  kv::Resources resources_;
};

[[nodiscard]] inline bool is_one_of(std::string_view word, std::initializer_list<std::string_view> names) {
  return std::ranges::any_of(names, [&](std::string_view name) { return equals_ignoring_case(word, name); });
}
// True for commands of the source that change no data.
[[nodiscard]] inline bool is_no_write(std::string_view name) {
  return is_one_of(name, {"multi", "exec", "select", "ping", "replconf", "publish", "spublish", "script"});
}

}  // namespace mneme::cmd::importing
