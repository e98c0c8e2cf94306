// Helpers for the targets that read case files and scenario files of the store.
#pragma once

#include <sys/mman.h>
#include <unistd.h>

#include <string>
#include <string_view>

#include "cmd/sim/case_file.h"
#include "cmd/systems/kv_system.h"
#include "tests/fuzz/target.h"

namespace mneme::fuzz {

// The store as the only system. Stock programs are left out, because their scenarios name files of the host.
inline const cmd::Harness& store_harness() {
  static constexpr cmd::BuiltInScenario kScenarios[] = {
      {"kv", "what = \"the default\""}, {"five", "[cluster]\nnodes = 5"}, {"cycle", "extends = \"cycle\""}};
  static const cmd::Harness harness{{cmd::kv_system()}, kScenarios};
  return harness;
}

// Stores `text` in a file in memory, which the next call overwrites. Returns the path of the file.
inline std::string file_with(std::string_view text) {
  static const int fd = memfd_create("input", MFD_CLOEXEC);
  require(ftruncate(fd, 0) == 0 && pwrite(fd, text.data(), text.size(), 0) == std::ssize(text), "a file is written");
  return "/proc/self/fd/" + std::to_string(fd);
}

// Aborts unless the error names the file and goes on with a cause.
inline void require_file_and_cause(const Error& error, const std::string& path) {
  constexpr size_t kLineNumberBytes = 8;  // ":12345: "
  require(error.message.contains(path), "an error names the file");
  require(error.message.size() > path.size() + kLineNumberBytes, "an error names the cause");
}

// Writes the case and reads it. Aborts unless that succeeds.
inline cmd::Case written_and_read(const cmd::Case& written) {
  Result<cmd::Case> read = cmd::load_case(store_harness(), file_with(cmd::to_text(written)));
  if (!read) std::fprintf(stderr, "%s\n%s\n", cmd::to_text(written).c_str(), read.error().message.c_str());
  require(read.has_value(), "a case that was written can be read");
  return std::move(*read);
}

}  // namespace mneme::fuzz
