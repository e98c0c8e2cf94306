// The functions and lines that an address in a program stands for, from its debug information.
#pragma once

#include <elfutils/libdwfl.h>

#include <string>
#include <vector>

namespace mneme::sim {

struct SourceCall {
  std::string name;    // Without scopes and parameters. Empty if unknown.
  std::string symbol;  // The mangled name. Empty if the compiler has not written it.
  std::string file;
  int line = 0;
};

// For dwfl_begin(). Reads only the reported files, because libdw's search for separate debug information may ask a
// server.
extern const Dwfl_Callbacks kOnlyReportedFiles;

// Returns one call for each function that is inlined at this address, the innermost first, and one for the function
// that contains them. Returns none without debug information. Needs more stack than a fiber has.
std::vector<SourceCall> source_calls(Dwfl_Module* module, Dwarf_Addr address);

}  // namespace mneme::sim
