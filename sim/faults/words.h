// The items of a plan in words, as case files have them. Unlike a seed, they keep their meaning when the program that
// draws plans changes.
//
//    26.100000000s power_losses id=2001 on=n1 for=3.287s
//
// A line begins with the time and with what happens; a fault is named by the option that counts its kind. Then come
// parameters as name=value, in any order; those that are missing are 0, or have the default of their kind.
//
// Any fault may have a cue (cue.h). Its path has %XX for blanks, '%' and other bytes that are no printable ASCII:
//
//     1.500120000s kills id=1000 on=n1 after=removal:f after_nth=3 after_delay=0.00012s      [after_on=n2]
#pragma once

#include <map>
#include <memory>
#include <span>
#include <string>
#include <string_view>
#include <vector>

#include "core/base/error.h"
#include "sim/faults/fault.h"

namespace mneme::sim {

// --- For items of any kind

struct PlanLine {
  WorldTime at = 0;
  std::vector<std::string_view> words;                  // without the time and the parameters; at least one
  std::map<std::string_view, std::string_view> values;  // of the parameters, by name

  // Removes the parameter, and returns its value; `missing` if the line does not have it. kInvalid: it is no whole
  // number from `lowest` to `highest`.
  Result<int64_t> take(std::string_view name, int64_t missing, int64_t lowest, int64_t highest);
};
// The result refers to `line`. kInvalid: the line does not begin with a time, or has a parameter twice.
Result<PlanLine> parse_line(std::string_view line);
// The same for a line without a time.
Result<PlanLine> parse_words(std::string_view line);
// The beginning of a line. All times have the same width, so sorted lines are in the order of their times.
std::string time_text(WorldTime at);

// --- For faults

std::string words_of(const Fault& fault, WorldTime at);
inline std::string words_of(const Fault& fault) { return words_of(fault, fault.at); }
// kInvalid: the sentence says what is wrong.
Result<std::shared_ptr<Fault>> fault_from(std::string_view line, std::span<const FaultKind> kinds,
                                          const FaultTargets& targets);

std::vector<FaultParameter> parameters_of(const Fault& fault);
// `name` is one of the fault's parameters.
void set_parameter(Fault& fault, std::string_view name, int64_t value);
// The value as it is written in a line: "3.287s", "n1".
std::string text_of(const FaultParameter& parameter, const MachineNames& names);

}  // namespace mneme::sim
