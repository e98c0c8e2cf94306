// The interface through which the executor reaches the coordinator, if its table has only fetched copies of keys.
#pragma once

#include <string>

#include "core/kv/rows/command.h"

namespace mneme::kv {

class KeyCopies {
 public:
  // Answers a command about all keys: appends the reply, or nothing if the unit must be repeated. Returns false if the
  // caller must execute the command on the table instead.
  virtual bool answer_for_all_shards(const CommandSpec& spec, Args args, std::string& reply) = 0;
  // Answers a script's call of a command that the client's node handles, such as PUBSUB NUMSUB. Appends nothing if the
  // unit must be repeated.
  virtual void ask_node(Args args, std::string& reply) = 0;
  // True if the unit has missed so many keys that it should not look for further ones in this run.
  virtual bool has_missed_enough() const = 0;
  // Whether one of the unit's watched keys has changed on its shard.
  virtual bool has_watched_key_changed() const = 0;
  // Takes the table's misses, and marks the missed keys as absent there. Returns false if only parts of values were
  // missed, so that the same command would miss them again.
  virtual bool guess_absent() = 0;
  // If all misses are members of hashes or sets, takes them and returns true. The command's writes before such misses
  // leave valid values.
  virtual bool pass_missed_members() = 0;

 protected:
  ~KeyCopies() = default;
};

}  // namespace mneme::kv
