// Runs a script that only reads without a log entry, so it needs no sync, and only one replica runs it.
//
// Nothing tells in advance whether a script writes. So the reader tries it, and declines at the first call that is no
// plain read: a write that is not idle (executor/idle_write.h), PUBLISH, TIME, SELECT or a command about all keys. It
// also declines if the KeyReader does, after Tuning::turn_work, and at any error, such as that for an unknown script.
// The caller then sends the script through the log.
#pragma once

#include <memory>
#include <optional>

#include "core/kv/effects/effects.h"
#include "core/kv/entries/batch.h"
#include "core/kv/executor/key_reader.h"
#include "core/kv/executor/resources.h"
#include "core/kv/state/script_table.h"

namespace mneme::kv {

class Table;

class ScriptReader {
 public:
  explicit ScriptReader(const Resources& resources);  // `resources` must outlive the reader.
  ~ScriptReader();

  struct Call {
    const CommandSpec& spec;  // has the flag kScript
    Args args;
    const CommandMeta& meta;
    uint64_t pick;  // random
    WantedEffects wanted;
  };
  // Sets `out` to the reply, or returns nullopt if the reader declines. Neither changes `scripts` nor suspends.
  std::optional<Effects> run(const Call& call, ScriptTable& scripts, KeyReader& keys, std::string& out);
  uint64_t work() const;  // The work of all runs, without that of their KeyReaders.

 private:
  const Resources& resources_;
  std::unique_ptr<Table> empty_table_;  // Provides the meter. Null until the first run.
};

}  // namespace mneme::kv
