// Readers of three history formats, and the writer of our own.
//
// **jepsen**: the history of a Jepsen register test as EDN, JSON, history.txt or a log (events.h). An event has:
//     process  a number; the events of :nemesis are left out
//     type     invoke; ok; fail: the operation did not happen; info: the outcome is unknown
//     f        read, write or cas
//     value    any EDN value; `[expected new]` for cas
// The order in the file is the order of events. An operation without a second event has an unknown outcome. The
// register is absent (nil) at first, and a read of nil says that it is absent. If a read is invoked with `[key nil]` or
// a cas with `[key [expected new]]`, then every value must be `[key value]` (jepsen.independent), and each key is a
// register.
//
// **kv**: events as EDN maps or JSON objects, such as `{:process 0, :type :invoke, :f :put, :key "4", :value "x"}`; f
// is get, put or append. Each key holds "" at first.
//
// **jsonl**: Mneme's own format, one JSON object per line. The first line can name the initial value of all keys, as
// `{"mneme_history": 1, "initial": TEXT}`; without it, keys are absent at first. Every other line is one operation, in
// any order:
//
//     "client"   number; left out for operations of the store itself (expire)
//     "key"      TEXT
//     "op"       get, set, delete, cas, incr, append, setnx, getset, expire
//     "value"    TEXT: the value written or appended; for expire the value that expires, left out for any value; for
//                cas also null, which removes the key
//     "expected" TEXT or null: the expected value of cas
//     "by"       number: the amount of incr
//     "call", "return"        positions in the order of all events: distinct numbers; no return: outcome unknown
//     "call_ns", "return_ns"  times in nanoseconds, for display only
//     "revision" number from 1: the version of the key or store that the operation created or read, such as etcd's
//                mod_revision; speeds up checking and does not affect the verdict
//     "failed"   true: the operation did not happen
//     "result"   TEXT or null (a value), number (a sum or length), true or false (deleted, swapped, written), or
//                {"error": "not_an_integer" | "overflow"}; left out if the reply has none of these
//
// TEXT is a string, or {"hex": "00ff"} for bytes that are not UTF-8; null means absent.
//
// Parse errors are kInvalid (kUnsupported for a newer version of jsonl, kTooLarge for a limit of file_text.h) and name
// the line. Memory use is proportional to the input. The text is UTF-8, as from text_of_history().
#pragma once

#include <string>
#include <string_view>

#include "core/base/error.h"
#include "sim/check/history.h"

namespace mneme::check {

// The key of a Jepsen history without independent keys.
inline constexpr std::string_view kRegisterKey = "register";

Result<History> parse_jepsen(std::string_view text);
Result<History> parse_kv(std::string_view text);
Result<History> parse_jsonl(std::string_view text);

std::string write_jsonl(const History& history);

}  // namespace mneme::check
