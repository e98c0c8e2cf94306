#include "cmd/store/observe/json_errors.h"

#include <chrono>
#include <cstdio>

#include "cmd/common/messages.h"
#include "cmd/common/safe_line.h"
#include "core/base/check_report.h"
#include "net/trace.h"

namespace mneme::cmd {

void report_errors_as_json() {
  log_sentence = [](bool is_error, std::string_view sentence) {
    const WallTime now{std::chrono::system_clock::now().time_since_epoch() / 1ms};
    const env::Level level = is_error ? env::Level::kError : env::Level::kWarn;
    std::fputs((net::format_json_line(now, level, "node", safe_line(sentence)) + '\n').c_str(), stderr);
  };
  report_failed_check = [](const char* condition, const char* file, int line) {
    log_sentence(true, fmt::format("CHECK failed: {} ({}:{})", condition, file, line));
  };
}

}  // namespace mneme::cmd
