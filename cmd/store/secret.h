// Reads the cluster secrets and the password of a node, and implements `mneme cluster secret`. credentials.h has the
// formats of the files.
//
// The secret file has one secret per line: normally one, and two while an operator replaces the secret. Nodes accept
// either of the two, so the cluster keeps running:
//   1. Add the new secret to the file of every node, and restart the nodes one by one.
//   2. Remove the old secret from every file, and restart the nodes one by one.
#pragma once

#include <string>
#include <vector>

#include "cmd/common/command_line.h"
#include "core/base/error.h"

namespace mneme::cmd {

// Reads the secrets from `file` or, if `file` is empty, from the variable MNEME_SECRET. Returns no secrets if neither
// is given. Warns on stderr if all users can read the file. kInvalid: the file cannot be read, or has no secret, more
// than two, or one that is too short or too long.
Result<std::vector<std::string>> take_secrets(const std::string& file);

// Returns the password that clients must give: `given`, which is --requirepass, or the one in `file`. Empty: none.
// Warns on stderr if the password has a part that people do not see. kInvalid: both are given, the file cannot be read
// or has no password, or the password is too long.
Result<std::string> take_password(const std::string& given, const std::string& file);

// Defines the sub-command `secret` of `mneme cluster`.
void add_secret(CLI::App& cluster, Run& run);

}  // namespace mneme::cmd
