// A stream in a payload. [2] marks what exists from Encoding::kStream2 on, and so forth.
//
//   stream    n times a node; length; last id; [2] first id, greatest deleted id, entries added; n times a group;
//             [4] two settings for idempotent producers, n times a producer, two counters
//   node      a string with a raw id, the base; a listpack with: live entries, deleted entries, n times a common field,
//             0, the entries
//   entry     flags (1: deleted, 2: has the common fields); both parts of the id minus those of the base; only the
//             values, or n times a field and a value; the number of items of this entry so far
//   group     name; last delivered id; [2] entries read, or 2^64 - 1; n times a pending entry; n times a consumer;
//             [5] n times the raw id of a pending entry without a consumer
//   pending   raw id; time of delivery; number of deliveries
//   consumer  name; time when last seen; [3] time when last active; n times the raw id of a pending entry
//
// Outside listpacks, a number is a length and an id is two. A raw id has twice 8 bytes, big-endian. A time has 8 bytes,
// little-endian.
#pragma once

#include "core/kv/commands/dump/packed.h"

namespace mneme::kv::dump {

Result<void> read_stream(Input& in, Encoding encoding);
// Writes Encoding::kStream2, with SizeSuffix::kPadded.
void put_stream(std::string& out, const Contents& contents);
// These two write a stream in parts. The caller writes the number of nodes before them.
// Returns the number of nodes that it wrote.
size_t put_stream_nodes(std::string& out, const Contents& entries, SizeSuffix suffix);
void put_stream_end(std::string& out, const StreamContents& stream);

}  // namespace mneme::kv::dump
