// Lets a program report a failed CHECK in the format of its log.
#pragma once

namespace mneme {

// If not null, a failed CHECK calls this instead of printing its line, and then aborts.
extern void (*report_failed_check)(const char* condition, const char* file, int line);

}  // namespace mneme
