// Answers reads from a state between two entries, as far as that needs no file, no entry and little work.
#pragma once

#include "core/kv/executor/key_reader.h"
#include "core/kv/machine/state_reader.h"

namespace mneme::kv {

class InstantReader final : public KeyReader {
 public:
  // For `now_ms`, see StateReader. Each read adds its work to `work`. Once that exceeds Tuning::turn_work, the reader
  // declines.
  InstantReader(GroupState& state, int64_t now_ms, uint64_t pick, uint64_t& work, bool is_untouching)
      : state_(state),
        reader_(state, {.now_ms = now_ms, .shows_true_times = false}),
        pick_(pick),
        work_(work),
        is_untouching_(is_untouching) {}

  bool read(const CommandSpec& spec, Args args, uint8_t database, std::string& out) override;
  Lookups take_lookups() { return reader_.take_lookups(); }

 private:
  GroupState& state_;
  StateReader reader_;
  uint64_t pick_;
  uint64_t& work_;
  bool is_untouching_;  // see CommandMeta
};

}  // namespace mneme::kv
