// Refuses a URL in place of a folder. The kernel would read s3://bucket/x as the local folder "s3:/bucket/x".
#pragma once

#include <CLI/CLI.hpp>
#include <string>

#include "core/base/printable.h"

namespace mneme::cmd {

// For CLI::Option::check(): refuses "s3://bucket/x" and "host:/x", and accepts "./s3:/bucket/x".
inline CLI::Validator local_path(const char* and_others = "") {
  const auto complaint = [=](const std::string& path) -> std::string {
    const size_t slash = path.find('/');
    if (slash == 0 || slash == std::string::npos || path[slash - 1] != ':') return {};
    return "'" + printable(path.substr(0, slash + 1)) + "' begins a URL or a remote path, but only local folders" +
           and_others + " work; for a local one, put ./ before it";
  };
  return {complaint, ""};
}

}  // namespace mneme::cmd
