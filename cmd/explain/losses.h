// What the power losses of a run have taken from the disks, for the text, the JSON and the page of `mneme explain`.
#pragma once

#include "cmd/explain/explain.h"

namespace mneme::cmd {

// The process of a run reports each disk loss as a trace line in this area, whose text is the encoded DiskLoss.
inline constexpr std::string_view kLossArea = "disk loss";
// Moves the lines in kLossArea from RecordedRun::lines to RecordedRun::losses.
void extract_losses(RecordedRun& run);

// Returns the values of DiskLoss::to_sync that do not matter: the run still fails if these syncs are added.
std::set<std::string> find_needless_syncs(const RecordedRun& run, const Story& story, const sim::Recipe& recipe,
                                          TrialPool& pool);

// Both show the losses up to the violation. The text leaves out Story::needless_syncs. It has at most `lines` lines,
// but at least one loss if any is left.
std::string losses_text(const RecordedRun& run, const Story& story, size_t lines);
nlohmann::ordered_json losses_json(const RecordedRun& run, const Story& story);

}  // namespace mneme::cmd
