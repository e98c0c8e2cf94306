// Decides whether output has colours.
#pragma once

#include <string>
#include <string_view>

namespace mneme::cmd {

// Escape sequences for colours. All are empty if output to the descriptor has no colour: by default, if it is not a
// terminal, if NO_COLOR is set or if TERM is "dumb".
struct Colors {
  std::string_view red, green, yellow, bold, reset;
};
extern std::string color_mode;  // the argument of --color
Colors colors_for(int fd);

}  // namespace mneme::cmd
