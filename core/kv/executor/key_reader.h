// The interface through which a script reads keys when it runs outside the log (machine/script_reader.h).
#pragma once

#include "core/kv/rows/command.h"

namespace mneme::kv {

// True for a read of the keys that the command names, and of no others.
inline bool reads_named_keys(const CommandSpec& spec) {
  return spec.first_key != 0 && spec.is(kRead) && !spec.is(kInternal) && spec.traits.find_lookup == nullptr &&
         std::holds_alternative<ReadFunction>(spec.execute);
}

class KeyReader {
 public:
  // Appends the reply to a command for which reads_named_keys() or may_be_idle() holds. Returns false if the command
  // would have to wait or write, or if its reply is an error; `out` may then hold a partial reply. Does not suspend.
  virtual bool read(const CommandSpec& spec, Args args, uint8_t database, std::string& out) = 0;

 protected:
  ~KeyReader() = default;
};

}  // namespace mneme::kv
