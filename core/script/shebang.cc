#include "core/script/shebang.h"

#include <algorithm>

namespace mneme::script {

namespace {

std::string_view take_until(std::string_view& text, std::string_view separators) {
  const std::string_view word = text.substr(0, text.find_first_of(separators));
  text.remove_prefix(std::min(text.size(), word.size() + 1));
  return word;
}

std::unexpected<std::string> bad_shebang(std::string_view what, std::string_view word = "") {
  return std::unexpected(std::string("ERR ").append(what).append(word));
}

}  // namespace

std::expected<Traits, std::string> take_shebang(std::string_view& source) {
  constexpr std::string_view kBlanks = " \t\r";
  constexpr std::string_view kFlags = "flags=";
  if (!source.starts_with("#!")) return Traits{};
  if (!source.contains('\n')) return bad_shebang("Invalid script shebang");
  std::string_view line = source.substr(0, source.find('\n'));
  source.remove_prefix(line.size());
  if (const std::string_view engine = take_until(line, kBlanks); engine != "#!lua") {
    return bad_shebang("Unexpected engine in script shebang: ", engine);
  }
  Traits traits{.has_shebang = true};
  while (!line.empty()) {
    std::string_view option = take_until(line, kBlanks);
    if (option.empty()) continue;
    if (!option.starts_with(kFlags)) return bad_shebang("Unknown lua shebang option: ", option);
    for (option.remove_prefix(kFlags.size()); !option.empty();) {
      const std::string_view flag = take_until(option, ",");
      if (flag == "no-writes") {
        traits.no_writes = true;
      } else if (flag != "allow-oom" && flag != "allow-stale" && flag != "no-cluster" &&
                 flag != "allow-cross-slot-keys") {
        return bad_shebang("Unexpected flag in script shebang: ", flag);
      }
    }
  }
  return traits;
}

}  // namespace mneme::script
