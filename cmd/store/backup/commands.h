// The part of `mneme verify` for backups. sub_commands.h declares `backup` and `restore`.
#pragma once

#include <string>

namespace mneme::cmd {

// Prints the result, and returns the exit code.
int verify_backup(const std::string& place);

}  // namespace mneme::cmd
