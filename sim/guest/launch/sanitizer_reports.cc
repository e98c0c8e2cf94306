#include "sim/guest/launch/sanitizer_reports.h"

#include <fmt/format.h>
#include <sys/mman.h>

#include <algorithm>
#include <cstring>
#include <fstream>

#include "core/base/text.h"
#include "sim/guest/kernel/call.h"

namespace mneme::sim::guest {

namespace {

constexpr size_t kMaxHeadlineBytes = 512;
constexpr size_t kMaxReportBytes = 16 << 10;
constexpr size_t kShownReportLines = 30;

// The first bytes of a write(), without colours.
std::string written_text(const Call& call, size_t max_bytes) {
  std::string bytes(std::min<size_t>(call[2], max_bytes), '\0'), text;
  if (!call.thread.tracee.read(call[1], bytes.data(), bytes.size())) return "";
  if (!bytes.contains('\033')) return bytes;
  for (size_t at = 0; at < bytes.size(); ++at) {
    if (bytes[at] == '\033')
      at = std::min(bytes.find('m', at), bytes.size());
    else
      text += bytes[at];
  }
  return text;
}

// The line from the sanitizer's name on, if it begins a report. Otherwise empty.
std::string headline_in(std::string_view line) {
  if (line.starts_with("WARNING: DATA RACE")) return "the race detector has found a data race";
  // "pool.cc:15:12: runtime error: ..."; Go's own errors begin with "panic: runtime error: ".
  if (const size_t at = line.find(": runtime error: "); at != line.npos && at > 0)
    if (const char last = line[at - 1]; is_digit(last) || last == '>' || last == ')')
      return fmt::format("UndefinedBehaviorSanitizer: {}", line);
  if (line.starts_with("==")) line.remove_prefix(line.substr(0, line.find(' ')).rfind('=') + 1);  // "==7=="
  if (!line.starts_with("ERROR: ") && !line.starts_with("WARNING: ")) return "";
  line.remove_prefix(line.find(' ') + 1);
  return std::string(line.substr(0, line.find(' ')).ends_with("Sanitizer:") ? line : "");
}

// Returns the signal that the report is about, or 0.
int signal_in(std::string_view headline) {
  constexpr std::pair<std::string_view, int> kSignals[] = {
      {"SEGV", SIGSEGV}, {"stack-overflow", SIGSEGV}, {"BUS", SIGBUS},  {"FPE", SIGFPE},
      {"ILL", SIGILL},   {"ABRT", SIGABRT},           {"TRAP", SIGTRAP}};
  for (const auto& [name, signal] : kSignals)
    if (headline.contains(fmt::format("Sanitizer: {} on ", name))) return signal;
  return 0;
}

// The runtime is a library such as libasan.so.8 or libclang_rt.asan-x86_64.so, or a part of the program.
bool has_sanitizer(const Process& process) {
  std::ifstream maps(fmt::format("/proc/{}/maps", process.id));
  for (std::string line; std::getline(maps, line);)
    if (line.contains("san.so") || line.contains("libclang_rt.")) return true;
  const HostFd program(::open(fmt::format("/proc/{}/exe", process.id).c_str(), O_RDONLY));
  const auto size = static_cast<size_t>(program.status().st_size);
  void* bytes = ::mmap(nullptr, size, PROT_READ, MAP_PRIVATE, program.get(), 0);
  if (bytes == MAP_FAILED) return true;
  constexpr std::string_view kSign = "SanitizerTool";  // the runtime's name until it is initialised
  const bool has_sign = ::memmem(bytes, size, kSign.data(), kSign.size()) != nullptr;
  ::munmap(bytes, size);
  return has_sign;
}

}  // namespace

void SanitizerReports::observe(const Call& call) {
  if (call.number != SYS_write || is_finished_) return;
  if (writer_ == 0)
    begin(call);
  else if (writer_ == call.thread.number && descriptor_ == call[0])
    add(call);
}

void SanitizerReports::begin(const Call& call) {
  constexpr size_t kLeastBytes = 18;  // A shorter write cannot be the first line of a report.
  if (call[2] < kLeastBytes) return;
  const std::string text = written_text(call, kMaxHeadlineBytes);
  const size_t first = std::min(text.find_first_not_of('\n'), text.size());
  headline_ = headline_in(std::string_view(text).substr(first, text.find('\n', first) - first));
  const Process& process = *call.thread.process;
  if (headline_.empty() || !has_sanitizer(process)) return;
  if (const int signal = signal_in(headline_)) {
    if (const auto& on_crash = call.kernel.command.hooks.on_crash; on_crash && process.is_child)
      on_crash(process.program, signal);
    return;
  }
  program_ = fmt::format("{}: {}", call.kernel.machine.name(), process.program);
  writer_ = call.thread.number;
  descriptor_ = call[0];
  add(call);
  if (headline_.contains(": runtime error: ")) finish();  // By default, this report has no end marker.
}

void SanitizerReports::add(const Call& call) {
  constexpr std::string_view kSummary = "SUMMARY: ", kEndInGo = "==================";
  const std::string text = written_text(call, kMaxReportBytes);
  if (text.starts_with(kSummary)) headline_ = text.substr(kSummary.size(), text.find('\n') - kSummary.size());
  if (text.starts_with(kSummary) || text.starts_with(kEndInGo)) return finish();
  text_ += text;
  if (text_.size() >= kMaxReportBytes) finish();
}

void SanitizerReports::finish() {
  if (writer_ == 0 || is_finished_) return;
  is_finished_ = true;
  if (!text_.ends_with('\n')) text_ += '\n';
  size_t end = 0;
  for (size_t line = 0; line < kShownReportLines && end < text_.size(); ++line) end = text_.find('\n', end) + 1;
  on_finding_(Verdict::violated("sanitizer", fmt::format("{}: {}", program_, headline_.substr(0, kMaxHeadlineBytes)),
                                text_.substr(0, end)));
}

}  // namespace mneme::sim::guest
