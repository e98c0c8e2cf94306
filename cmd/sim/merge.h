// mneme sim --merge: joins the results of several machines that simulated parts of the same seeds.
#pragma once

#include <string>
#include <vector>

namespace mneme::cmd {

// Reads all files *.json in `folders`, each of which is the output of one `mneme sim --json`. Case files may lie next
// to them. Prints the sums of all results: as one object with the same fields if `json` is set, otherwise as text. The
// object has no trace hash, because the hash of all seeds does not follow from those of the parts.
// With `github`, also prints each failure as an annotation. Writes a JUnit report to the file `junit`, if it is given.
//
// Returns the most severe exit code of the parts. If all passed, but a part is missing, unreadable, there twice, or of
// another build, scenario, options or range of seeds, returns kUsage; if the JUnit report cannot be written, kIo. The
// text, the object and the JUnit report then say so, too.
int merge_results(const std::vector<std::string>& folders, bool json, bool github, const std::string& junit);

}  // namespace mneme::cmd
