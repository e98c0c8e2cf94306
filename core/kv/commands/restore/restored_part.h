// Writes a string, or some fields of a value, that arrive in their stored form (stored_form.h).
#pragma once

#include "core/kv/table/table.h"

namespace mneme::kv {

// The words of a command from the fourth on: key, kind, expiry, and the string or the names and values of fields.
struct RestoredPart {
  std::string_view key;
  Kind kind;
  int64_t to_log_ms;     // Added to the times in the command to get log time.
  int64_t expire_at_ms;  // in log time
  Args content;

  bool has_expired(const Table& table) const { return expire_at_ms != 0 && expire_at_ms <= table.log_time_ms(); }
};

// Fails with kInvalid; the message is the text of an error reply.
Result<RestoredPart> parse_restored_part(const Table& table, Args args, int64_t to_log_ms);
// Returns false and appends an error reply if a flat collection (the old stored form) is full.
bool put_restored_part(Table& table, const RestoredPart& part, std::string& out);

}  // namespace mneme::kv
