// What the deadlines of keys and of fields have in common.
#pragma once

#include "sim/store/model/commands/call.h"

namespace mneme::sim::types {

// The deadline for the number at `at`. `unit` is an option such as EX or PXAT, or a command such as HPEXPIREAT.
Moment deadline_from(const Call& c, std::string_view unit, size_t at);
// The deadline of the option EX, PX, EXAT or PXAT, if the command has one.
Deadline deadline_option(const Call& c);
// Generated times are either clearly in the future, or at most 1.
bool has_passed(const Call& c, const Moment& deadline);
// A key that gets the deadline that it has does not change.
bool certainly_differ(const Deadline& a, const Deadline& b);

// Changes `deadline` if NX, XX, GT and LT allow that, and returns the reply 1 or 0. If the two times are too close to
// compare, both replies are right and `deadline` covers both times.
Range change_deadline(Call& c, Deadline& deadline, const Moment& wanted);
// The reply of TTL, HPEXPIRETIME and their relatives.
Expected shown_deadline(const Call& c, const Deadline& deadline);
// Returns the value as it is under another key, with its deadlines widened by Clock::move_error_ms.
Stored moved(const Call& c, Stored stored);

}  // namespace mneme::sim::types
