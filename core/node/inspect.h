// Describes checkpoints and sorted files as text, for `mneme inspect manifest` and `mneme inspect file`.
//
// The functions call `line` for each line of text. They suspend and never write. Their errors do not name the file:
// kCorrupt means that it is damaged or of another kind, and kUnsupported that a later release wrote it.
#pragma once

#include <functional>
#include <string_view>

#include "core/env/disk.h"
#include "core/kv/stored/manifest.h"

namespace mneme::node {

using InspectedLine = std::function<void(std::string_view)>;

// Reads a manifest, or the header of a checkpoint of an earlier format.
Result<kv::Manifest> read_checkpoint_head(env::File& file);

// Describes what read_checkpoint_head() returns.
Result<void> inspect_manifest(env::File& file, const InspectedLine& line);

// Describes the footer and each block, and continues after a damaged block:
//
//      offset      bytes  what
//           0         87  data block of 2 entries, 75 bytes uncompressed
//                         head "city": string "Bern", version 3
//
// Keys and values are quoted and escaped, and long values are cut.
Result<void> inspect_sorted_file(env::File& file, bool with_entries, const InspectedLine& line);

}  // namespace mneme::node
