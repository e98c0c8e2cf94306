#include "core/base/check.h"

#include <cstdio>
#include <cstdlib>

#include "core/base/check_report.h"

namespace mneme {

void (*report_failed_check)(const char*, const char*, int) = nullptr;

void check_failed(const char* condition, const char* file, int line) {
  if (report_failed_check)
    report_failed_check(condition, file, line);
  else
    std::fprintf(stderr, "CHECK failed: %s (%s:%d)\n", condition, file, line);
  std::fflush(stderr);
  std::abort();
}

}  // namespace mneme
