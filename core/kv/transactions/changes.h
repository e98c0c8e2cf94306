// What a unit has done to a fetched key: the coordinator computes it, and the participant applies it.
//
// A KeyRelease has one change for each database in which the key was written. Times are the participant's.
// Little-endian:
//
//   database u8, action u8 (0 erase, 1 replace, 2 edit); unless it erases:
//   kind u8, expiry i64, the blob of a whole string, number of fields u32
//   each field: name blob, 1 if it is removed u8, value blob, deadline i64
//
// With Rules::effects_at_participants, notes follow. So the shard announces the effects, in the order of its log:
//
//   database u8, 3, the number of an event in its transaction u32, its class u8, its name blob
//   0, 4, the writer (core/kv/table/recent_changes.h) u64, the latest TIME of a script in microseconds or 0 i64
#pragma once

#include <string>
#include <vector>

#include "core/kv/executor/running_unit.h"
#include "core/kv/table/table.h"

namespace mneme::kv {

// A copy of what a table has of one value in memory.
struct KnownValue {
  struct Element {
    std::string name;
    std::string value;
    int64_t deadline_ms = 0;
  };

  bool exists = false;
  Kind kind = Kind::kString;
  int64_t expire_at_ms = 0;
  const Fields* identity = nullptr;  // Identifies a large value. Only compared, never dereferenced.
  std::string string;
  std::vector<Element> elements;  // in the order of the value

  static KnownValue of(const Record* record);
};

// Appends the change from `before` to `after`, with `shift_ms` added to all times. If they are not the same large
// value, `after` has no gaps.
void append_change(uint8_t database, const KnownValue& before, const KnownValue& after, int64_t shift_ms,
                   std::string& out);

void append_event(const Event& event, uint32_t number, std::string& out);
void append_origin(uint64_t writer, int64_t script_wall_us, std::string& out);

// Applies the changes of one transaction on one shard. Misses, throws and suspends like the functions of Store.
class ChangeApplier {
 public:
  explicit ChangeApplier(RunningUnit& unit) : unit_(unit) {}

  // Skips malformed changes. The bytes must outlive this object.
  void apply(std::string_view key, std::string_view changes);
  void add_events();  // Call this after the last key.

 private:
  struct NotedEvent {
    uint32_t number;
    EventClass type;
    std::string_view name;
    std::string_view key;
    uint8_t database;
  };

  bool apply_next(std::string_view key, Reader& in);

  RunningUnit& unit_;
  std::vector<NotedEvent> events_;
  std::vector<std::pair<std::string_view, uint8_t>> with_expired_fields_;  // keys and databases
};

}  // namespace mneme::kv
