#include "cmd/common/program_build.h"

#include <fmt/format.h>

#include <filesystem>
#include <fstream>

#include "cmd/common/build_id.h"
#include "cmd/common/safe_line.h"
#include "core/base/hash.h"
#include "sim/run/system.h"

namespace mneme::cmd {

bool program_is_mneme = false;

namespace {

constexpr const char* kOwnFile = "/proc/self/exe";
constexpr std::string_view kBeforeProgram = "; ";

std::string& program_version() {
  static std::string version;
  return version;
}

std::string hash_of_own_file() {
  constexpr std::streamsize kChunkBytes = 1 << 16;
  std::ifstream file(kOwnFile, std::ios::binary);
  if (!file) return "unreadable";
  uint64_t hash = 0;
  for (std::string chunk(kChunkBytes, '\0'); file.read(chunk.data(), kChunkBytes).gcount() > 0;)
    hash = fold(hash, xxh3(as_bytes(chunk).first(static_cast<size_t>(file.gcount()))));
  return fmt::format("{:012x}", hash >> 16);
}

}  // namespace

std::string program_build() {
  if (program_is_mneme) return build_id();
  static const std::string kHash = hash_of_own_file();
  std::error_code ignored;
  std::string name = std::filesystem::read_symlink(kOwnFile, ignored).filename();
  if (!program_version().empty()) name += " " + program_version();
  return fmt::format("{}{}{} {}", build_id(), kBeforeProgram, safe_line(name), kHash);
}

std::string in_build(const std::string& build) {
  if (const size_t at = build.find(kBeforeProgram); at != std::string::npos)
    return "in build " + build.substr(at + kBeforeProgram.size());
  return "at commit " + (build.empty() ? "(unknown)" : build.substr(0, build.find(' ')));
}

}  // namespace mneme::cmd

void mneme::sim::set_program_version(std::string version) { cmd::program_version() = std::move(version); }
