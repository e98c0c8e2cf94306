// Translates canonical replies (core/protocol/reply.h) to the RESP version of a client. Includes the other RESP
// headers.
//
// The translations read any number of complete replies and append to a string that the caller owns. They
// CHECK their input, so replies from other nodes must pass reply_length() first.
#pragma once

#include <string>
#include <string_view>

#include "core/protocol/reply.h"
#include "core/protocol/reply_reader.h"
#include "core/protocol/request.h"

namespace mneme::protocol {

// True for a few bulk strings, also in arrays. These need no translation.
[[nodiscard]] bool is_version_neutral(std::string_view canonical);

// To RESP2, by the table in core/protocol/reply.h.
void downgrade(std::string_view canonical, std::string& out);

// To RESP3: `*-1\r\n` becomes `_\r\n`, everything else is copied.
void to_resp3(std::string_view canonical, std::string& out);

}  // namespace mneme::protocol
