#include "sim/guest/kernel/sdk_calls.h"

#include "sim/guest/antithesis/interface.h"
#include "sim/guest/antithesis/messages.h"

namespace mneme::sim::guest {

namespace {

constexpr Site kCoverageChoice = named_site("coverage");
constexpr uint8_t kSdkLibraryBytes[] = {
#include <sdk_library.inc>
};

void pass_message(const Kernel& kernel, std::string_view json) {
  if (kernel.command.hooks.on_sdk_message) kernel.command.hooks.on_sdk_message(json);
}

int64_t answer_library(Call& c) {
  constexpr uint64_t kMaxSeconds = 1'000'000;
  switch (static_cast<SdkRequest>(c[0])) {
    case SdkRequest::kMessage: {
      std::string json(std::min<size_t>(c[2], kMaxSdkMessageBytes + 1), '\0');
      c.read(c[1], json.data(), json.size());
      if (!c.bad_address()) pass_message(c.kernel, json);
      return 0;
    }
    case SdkRequest::kSwitch:
      c.kernel.has_coverage_calls = true;
      c.wait({}, c.after(1us * (1 << c.kernel.env.random.draw(kCoverageChoice, 1, 0) % 9)));
      return 0;
    case SdkRequest::kStopFaults:
      if (const auto& stop = c.kernel.command.hooks.stop_faults)
        stop(std::chrono::seconds(std::min(c[1], kMaxSeconds)));
      return 0;
  }
  return -ENOSYS;
}

constexpr CallKind kSdkCalls[] = {{kSdkCall, answer_library}};

}  // namespace

std::span<const CallKind> sdk_calls() { return kSdkCalls; }

std::string_view sdk_library() { return as_text(ByteView(kSdkLibraryBytes)); }

bool is_sdk_library(std::string_view path) { return path == kSdkLibrary; }

int64_t execute_on_sdk_library(Call& call, size_t at) {
  const OnStack path(call.thread.tracee, std::to_array(kOwnSdkLibrary));
  call.arguments[at] = path.address();
  return call.execute();
}

bool is_sdk_output(const Kernel& kernel, const HostFd& file, const struct stat& status) {
  return !kernel.mirror.has(status) && read_link(file.link()) == kSdkOutputFile;
}

void add_sdk_output(Kernel& kernel, Process& process, std::string_view bytes) {
  for (const char c : bytes) {
    if (c != '\n' && process.sdk_line.size() <= kMaxSdkMessageBytes) process.sdk_line += c;
    if (c == '\n' && !process.sdk_line.empty()) pass_message(kernel, std::exchange(process.sdk_line, {}));
  }
}

int64_t draw_coverage_calls(Env& env) {
  constexpr uint64_t kMaxBits = 24;
  const uint64_t drawn = env.random.draw(kCoverageChoice, 0, 0);
  return 1 + static_cast<int64_t>((drawn >> 32) % (uint64_t{2} << drawn % kMaxBits));
}

}  // namespace mneme::sim::guest
