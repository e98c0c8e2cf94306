// Finds the cluster secrets and the password in the bytes of their files (text_file.h).
//
// A secret file has one or two secrets, one per line. These are no secrets, and no part of one:
//   - blank lines, and blanks around a secret;
//   - lines that begin with '#', "; " or "// ", rulers such as "-----", and " # ..." behind a secret of one word.
// A secret that begins with '#' is written \#... Without the backslash it counts only if the file has no other secret
// and the line looks generated, because release 764077c accepts such a file. Any other text with blanks or beyond ASCII
// may be a title, and is an error.
//
// A password file has the password in its only line that is neither blank nor a comment. Passwords may begin with '#'
// and may have blanks at their ends, so only '#' with a blank behind it begins a comment.
#pragma once

#include <string>
#include <string_view>
#include <vector>

#include "core/base/error.h"

namespace mneme::cmd {

// The sentences of errors and warnings lack their subject, the file: "has no secret". They never show a credential.

struct FoundSecrets {
  // One or two. Release 764077c takes a byte order mark or an indentation for a part of the secret. If the file has one
  // secret in such a line, the second is that whole line, so that nodes can be upgraded one by one.
  std::vector<std::string> secrets;
  std::vector<std::string> warnings;
};
// kInvalid: no secret, more than two, or one that is too short, too long or may be a title.
Result<FoundSecrets> find_secrets(std::string_view bytes);

struct FoundPassword {
  std::string password;
  std::string warning;  // empty: none
};
// kInvalid: the file has no password, or several lines that could be one.
Result<FoundPassword> find_password(std::string_view bytes);
// True if a whole line with a password has arrived, so a pipe or terminal need not be read to its end.
bool has_whole_password(std::string_view bytes);

// Says why people cannot type this password as they see it: "ends with a line break". Empty: they can.
std::string_view invisible_part_of(std::string_view password);
// Removes what `$(cat FILE)` or a file of variables may add to a password: a byte order mark and a last line break.
std::string_view without_file_marks(std::string_view password);

}  // namespace mneme::cmd
