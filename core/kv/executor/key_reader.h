// The keys as a script sees them that runs outside the log (machine/script_reader.h).
#pragma once

#include "core/kv/command.h"

namespace mneme::kv {

// True for a read of the keys that the command names, and of no others.
inline bool reads_named_keys(const CommandSpec& spec) {
  return spec.first_key != 0 && spec.is(kRead) && !spec.is(kInternal) && spec.traits.find_lookup == nullptr &&
         std::holds_alternative<ReadFunction>(spec.execute);
}

class KeyReader {
 public:
  // For a command with reads_named_keys() or may_be_idle(). Appends the reply. False: there is none without waiting or
  // writing, or it is an error; `out` may then have a part of one. Does not suspend.
  virtual bool read(const CommandSpec& spec, Args args, uint8_t database, std::string& out) = 0;

 protected:
  ~KeyReader() = default;
};

}  // namespace mneme::kv
