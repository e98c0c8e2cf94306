// All files of scripts as one text; each follows a line "=== PATH". It is compiled by itself, so a changed script
// rebuilds nothing else.
#pragma once

namespace mneme::sim {

const char* built_in_script_text();

}  // namespace mneme::sim
