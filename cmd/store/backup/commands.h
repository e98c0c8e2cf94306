// The part of `mneme verify` for backups. common.h declares the sub-commands `backup` and `restore`.
#pragma once

#include <string>

namespace mneme::cmd {

// Prints the result, and returns the exit code.
int verify_backup(const std::string& place);

}  // namespace mneme::cmd
