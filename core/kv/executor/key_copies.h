// What the executor asks if its table has only the copies of keys that a coordinator has fetched.
#pragma once

#include <string>

#include "core/kv/command.h"

namespace mneme::kv {

class KeyCopies {
 public:
  // Answers a script's KEYS or SCAN for all shards, or appends nothing if the unit must be repeated.
  virtual void list_all_shards(const CommandSpec& spec, Args args, std::string& reply) = 0;
  // Whether one of the unit's watched keys has changed on its shard.
  virtual bool has_watched_key_changed() const = 0;
  // Takes the table's misses, and makes the missed keys absent there. False: only parts of values were missed, so the
  // same command would miss them again.
  virtual bool guess_absent() = 0;
  // Takes the misses if all are members of hashes or sets. The command's writes before them then leave valid values.
  virtual bool pass_missed_members() = 0;

 protected:
  ~KeyCopies() = default;
};

}  // namespace mneme::kv
