// The effects of a unit that matter to others than its client, such as changed keys and published messages. The
// executor returns them beside the replies, and the node announces them (core/replica/announcer.h). They are not
// replicated state.
#pragma once

#include <string>
#include <vector>

#include "core/base/bytes.h"
#include "core/kv/effects/events.h"
#include "core/kv/effects/script_calls.h"

namespace mneme::kv {

// A message of PUBLISH or SPUBLISH. Between nodes: 1 if sharded u8, then channel and message, each with a u32 length.
struct Publication {
  std::string channel;
  std::string message;
  bool is_sharded = false;

  void encode(std::string& out) const {
    Writer writer(out);
    writer.u8(is_sharded ? 1 : 0);
    writer.blob(channel);
    writer.blob(message);
  }
  // Check reader.ok() afterwards.
  static Publication decode(Reader& reader) {
    const bool is_sharded = reader.u8() != 0;
    return {std::string(reader.blob()), std::string(reader.blob()), is_sharded};
  }
};

// The keys that commands have looked up in order to read them.
struct Lookups {
  uint64_t hits = 0;
  uint64_t misses = 0;

  Lookups& operator+=(const Lookups& other) { return *this = {hits + other.hits, misses + other.misses}; }
};

// The effects that are gathered only on request.
struct WantedEffects {
  const EventFilter* events = nullptr;  // Null if no events are wanted.
  bool script_words = false;            // Whether to fill ScriptCalls::shown.
};

struct Effects {
  std::vector<uint64_t> changed_keys;  // the hash of each key, of any database, that was written or deleted
  bool has_changed_all = false;        // a database was emptied or swapped
  UnitEvents events;
  std::vector<Publication> messages;
  ScriptCalls script_calls;
  Lookups lookups;
  std::string exceeded_limit;  // the error of a script or unit that has been undone for a limit

  bool is_empty() const {
    return changed_keys.empty() && !has_changed_all && events.size() == 0 && messages.empty() &&
           script_calls.counts.empty() && lookups.hits + lookups.misses == 0 && exceeded_limit.empty();
  }
  void clear() {
    constexpr size_t kKeptKeys = 64;
    reuse(changed_keys, kKeptKeys);
    has_changed_all = false;
    events.undo(0);
    reuse(messages, 0);
    if (!script_calls.counts.empty()) script_calls.clear();
    lookups = {};
    exceeded_limit.clear();
  }
};

}  // namespace mneme::kv
