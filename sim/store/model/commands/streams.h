// What the models of streams and of their consumer groups share.
#pragma once

#include "sim/store/model/commands/call.h"

namespace mneme::sim::types {

// Also reads "-" and "+", and skips a "(". `sequence`: for an id that has none.
Stream::Id id_of(const std::string& text, uint64_t sequence = 0);
std::string id_text(Stream::Id id);
bool is_id_between(Stream::Id id, const std::string& first, const std::string& last);
// The id with the fields of its entry, or with null.
Expected entry_reply(const Stream& stream, Stream::Id id);
void add_pair(Array& map, const char* name, Expected value);
// XINFO. The first takes all its subcommands.
Expected describe_stream(Call& c);
Expected describe_groups(Call& c);
Expected describe_consumers(Call& c);
// The groups in XINFO STREAM FULL, with at most `count` entries in each list.
Array groups_in_full(const Stream& stream, int64_t count);

}  // namespace mneme::sim::types
