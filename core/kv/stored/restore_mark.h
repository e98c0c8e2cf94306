// What a shard remembers of the last restore of a backup into it. Replicated state; a split child gets a copy.
//
// With the mark, an interrupted restore can be repeated although the shard has keys, and a delayed command of a restore
// that has ended changes nothing (core/kv/commands/restore/commands.cc). While the mark is loading, the shard refuses
// the keys to all other clients (core/kv/executor/blocker.h).
#pragma once

#include <cstdint>
#include <string>

#include "core/base/bytes.h"
#include "core/base/hash.h"

namespace mneme::kv {

struct RestoreMark {
  uint64_t attempt = 0;  // Higher for each run of `mneme restore`. If there was none, this and all other fields are 0.
  uint64_t backup = 0;   // The id of the backup, or 0 after FLUSHALL or ABORT has ended the attempt.
  // Store::wall_minus_log_ms() when the attempt began, so all parts of a collection get the same expiry.
  int64_t wall_minus_log_ms = 0;
  bool is_open = false;  // the attempt has not ended
  // Only if open, and only for an attempt that began under Rules::restores_load: an older cluster may have served its
  // clients for months with an open mark.
  bool is_loading = false;

  uint8_t phase() const { return is_loading ? 2 : is_open ? 1 : 0; }  // The stored form of the two flags.
  void encode(std::string& bytes) const {
    Writer out(bytes);
    out.u64(attempt);
    out.u64(backup);
    out.i64(wall_minus_log_ms);
    out.u8(phase());
  }
  // Check in.ok() afterwards.
  static RestoreMark decode(Reader& in) {
    RestoreMark mark{in.u64(), in.u64(), in.i64()};
    const uint8_t phase = in.u8();
    mark.is_open = phase != 0;
    mark.is_loading = phase == 2;
    return mark;
  }

  uint64_t digest() const {
    if (attempt == 0) return 0;
    return fold(fold(fold(attempt, backup), static_cast<uint64_t>(wall_minus_log_ms)), phase());
  }
};

}  // namespace mneme::kv
