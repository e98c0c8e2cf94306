#include "cmd/input/argument_secrets.h"

#include <algorithm>
#include <array>
#include <string>
#include <string_view>
#include <vector>

#include "cmd/input/url.h"
#include "core/base/text.h"

namespace mneme::cmd {

namespace {

// Also matches flags that the command does not have, because the process is visible until it has rejected them.
bool takes_password(std::string_view flag) {
  return flag == "-a" || (flag.starts_with("--") && (flag.ends_with("password") || flag.ends_with("pass")));
}

bool precedes_passwords(std::string_view word) {
  return std::ranges::any_of(std::array{"auth", "auth2", "setuser", "requirepass"},
                             [word](std::string_view known) { return equals_ignoring_case(word, known); });
}

// Returns the part of the argument that contains a password, or an empty view.
std::string_view password_within(std::string_view argument, bool may_lack_scheme) {
  constexpr size_t kNone = std::string_view::npos;
  if (const size_t equals = argument.find('='); equals != kNone && takes_password(argument.substr(0, equals)))
    return argument.substr(equals + 1);
  if (argument.starts_with("-a")) return argument.substr(2);
  if (const size_t login = argument.find("(Auth"); login != kNone) return argument.substr(login);
  const UrlParts url = split_url(argument);
  return url.login && (url.scheme || may_lack_scheme) ? *url.login : std::string_view();
}

}  // namespace

void hide_passwords(std::span<char* const> arguments) {
  const std::vector<std::string> given(arguments.begin(), arguments.end());
  bool is_import = false;
  bool is_client = false;
  bool hides_rest = false;
  for (size_t nth = 1; nth < given.size(); ++nth) {
    const std::string_view argument = given[nth];
    const std::string_view hidden =
        hides_rest || takes_password(given[nth - 1]) ? argument : password_within(argument, is_import);
    if (!hidden.empty()) std::fill_n(arguments[nth] + (hidden.data() - argument.data()), hidden.size(), '*');
    hides_rest = hides_rest || (is_client && precedes_passwords(argument));
    is_import = is_import || argument == "import";
    is_client = is_client || argument == "client";
  }
}

}  // namespace mneme::cmd
