// Describes a ModelVerdict: for a terminal, as JSON, and as a page. The model must be resolved.
#pragma once

#include <span>
#include <string>
#include <string_view>

#include "sim/check/models/built_in.h"

namespace mneme::check {

// One line: "lost element, key jobs: 7 never came out, although the queue was emptied afterwards".
std::string headline(const ModelVerdict& verdict);
// Indented lines, one for each witness and each edge of a cycle.
std::string witness_lines(const ModelHistory& history, const ModelVerdict& verdict);

std::string account(const ModelHistory& history, const BuiltInModel& model, const ModelVerdict& verdict);
std::string json_report(const ModelHistory& history, const BuiltInModel& model, const ModelVerdict& verdict);
// A page without scripts or external resources. Draws the cycle if there is one, and the witnesses over time.
std::string html_page(const ModelHistory& history, const BuiltInModel& model, const ModelVerdict& verdict,
                      std::string_view title);

// A transaction of a cycle, and its edge to the next one, as plain text.
struct CycleLink {
  std::string call;
  std::string reply;
  std::string dependency;
  std::string reason;
};
// An HTML figure with its own style, for any page.
std::string cycle_figure(std::span<const CycleLink> links);

}  // namespace mneme::check
