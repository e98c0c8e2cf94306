// Draws transcripts for DUMP and RESTORE. A writer that shares no code with the store puts a drawn value into any of
// the encodings of core/kv/commands/dump/payload.h. The transcript demands that
//
//   - RESTORE refuses copies of the payload that are cut short or have one flaw, names the flaw, and creates no key;
//   - RESTORE of the intact payload creates the value;
//   - DUMP and a second RESTORE copy the value.
#pragma once

#include <cstdint>
#include <string>

namespace mneme::sim {

// Lines for transcript_of(), about one value. They leave no key behind. A round has up to three wrong copies.
std::string draw_restore_lines(uint64_t seed, int rounds = 4);
// Only the intact payload, for a node whose Tuning::restored_bytes is `budget`.
std::string draw_budget_lines(uint64_t seed, size_t budget);
// The least budget that suffices for that payload.
size_t budget_of_payload(uint64_t seed);

}  // namespace mneme::sim
