// For `--log-format json`: the lines that a node writes without its trace.
#pragma once

namespace mneme::cmd {

// From now on complain(), warn() and a failed CHECK write JSON lines, as net::StderrTrace does.
void report_errors_as_json();

}  // namespace mneme::cmd
