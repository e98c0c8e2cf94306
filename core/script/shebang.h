// Reads the optional first line of a script: `#!lua flags=no-writes,allow-stale`.
#pragma once

#include <expected>

#include "core/script/interpreter.h"

namespace mneme::script {

// Removes the line from `source`, except its end, so line numbers stay the same. An error is the text of a reply.
std::expected<Traits, std::string> take_shebang(std::string_view& source);

}  // namespace mneme::script
