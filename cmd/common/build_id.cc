// build_id() has its own file, because MNEME_REVISION changes with every commit and only this file is compiled again.
#include "cmd/common/build_id.h"

namespace mneme::cmd {

std::string build_id() {
#if defined(__clang__)
  const std::string compiler = "clang-" + std::to_string(__clang_major__);
#else
  const std::string compiler = "gcc-" + std::to_string(__GNUC__);
#endif
#ifdef NDEBUG
  return MNEME_REVISION " " + compiler + " release";
#else
  return MNEME_REVISION " " + compiler + " debug";
#endif
}

}  // namespace mneme::cmd
