// Finds the reports of AddressSanitizer, ThreadSanitizer, UndefinedBehaviorSanitizer, MemorySanitizer and Go's race
// detector among the writes of one guest.
//
// A program often goes on after a finding, or only a child process ends, whose output goes to a pipe or a log file. So
// neither the exit code nor the console shows the finding. But a sanitizer writes each line by a call of its own:
//
//   write(2, "==7==ERROR: AddressSanitizer: heap-use-after-free on address...")
//   ...
//   write(2, "SUMMARY: AddressSanitizer: heap-use-after-free pool.cc:10 in main\n")
//
// The same text is ignored if it comes from a process that has no sanitizer. A sanitizer's report of a signal such as
// SIGSEGV counts as a crash (Hooks::on_crash), not as a finding.
#pragma once

#include "sim/guest/command.h"
#include "sim/run/system.h"

namespace mneme::sim::guest {

class SanitizerReports {
 public:
  // `on_finding` receives the first finding when its text is complete, or else from the destructor. It does not
  // suspend.
  explicit SanitizerReports(std::function<void(Verdict)> on_finding) : on_finding_(std::move(on_finding)) {}
  ~SanitizerReports() { finish(); }
  SanitizerReports(const SanitizerReports&) = delete;

  // For Hooks::on_call.
  void observe(const Call& call);

 private:
  void begin(const Call& call);
  void add(const Call& call);
  void finish();

  const std::function<void(Verdict)> on_finding_;
  uint32_t writer_ = 0;  // The Thread::number of the report's writer, or 0 if no report has begun.
  uint64_t descriptor_ = 0;
  std::string program_;  // "m1: worker"
  std::string headline_;
  std::string text_;
  bool is_finished_ = false;
};

}  // namespace mneme::sim::guest
