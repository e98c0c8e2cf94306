// Finds the cluster secrets and the password in the bytes of their files. Both are UTF-8 without control characters.
//
// A secret file has one or two secrets, one per line. A secret is one word of ASCII with a letter or digit. A word that
// begins with '#' begins a comment, so a secret that begins with '#' is written \#... Any other text is an error.
//
// A password file has the password in its only line that is neither blank nor a comment. Passwords may begin with '#'
// and may have blanks at their ends, so only '#' followed by a blank begins a comment.
#pragma once

#include <string>
#include <string_view>
#include <vector>

#include "core/base/error.h"

namespace mneme::cmd {

// A cluster secret must be long, because an eavesdropper can try guesses offline.
inline constexpr size_t kMinSecretBytes = 32;
inline constexpr size_t kMaxSecretBytes = 1024;

// Error messages and warnings read like "has no secret", so the caller puts the file's name in front. They never show a
// credential.

struct FoundSecrets {
  std::vector<std::string> secrets;  // one or two
  std::string warning;               // Empty if there is no warning.
};
// kInvalid: no secret, more than two, or a line that is neither a secret nor a comment.
Result<FoundSecrets> find_secrets(std::string_view bytes);

struct FoundPassword {
  std::string password;
  std::string warning;  // Empty if there is no warning.
};
// kInvalid: the file has no password, or several lines that could be one.
Result<FoundPassword> find_password(std::string_view bytes);
// True if a whole line with a password has arrived, so a pipe or terminal need not be read to its end.
bool has_whole_password(std::string_view bytes);

// Says why people cannot type this password as they see it, such as "ends with a line break". Returns an empty view if
// they can.
std::string_view invisible_part_of(std::string_view password);
// Returns invisible_part_of() as a suffix for an error message, or an empty string if nothing is invisible.
std::string hint_for_rejected(std::string_view password);

}  // namespace mneme::cmd
