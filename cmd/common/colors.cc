#include "cmd/common/colors.h"

#include <unistd.h>

#include <cstdlib>

namespace mneme::cmd {

std::string color_mode = "auto";

Colors colors_for(int fd) {
  const bool forced = color_mode == "always";
  const char* terminal = std::getenv("TERM");
  const bool dumb = terminal && std::string_view(terminal) == "dumb";
  if (!forced && (color_mode == "never" || std::getenv("NO_COLOR") || dumb || !::isatty(fd))) return {};
  return {"\033[31m", "\033[32m", "\033[33m", "\033[1m", "\033[0m"};
}

}  // namespace mneme::cmd
