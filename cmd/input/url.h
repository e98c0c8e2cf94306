// Splits [SCHEME://][LOGIN@]HOST[/PATH] into views of its parts, and decodes nothing.
//
// The last '@' ends the login, so a password needs no escape for '/', '?', '#' or '@'. A parser that follows RFC 3986
// refuses such a URL, or takes a part of the password for the host.
#pragma once

#include <optional>
#include <string_view>

namespace mneme::cmd {

struct UrlParts {
  std::optional<std::string_view> scheme;
  std::optional<std::string_view> login;
  std::string_view host;  // with the port
  std::string_view path;  // empty, or from the first '/' to the end
};

inline UrlParts split_url(std::string_view text) {
  UrlParts url;
  if (const size_t end = text.find("://"); end < text.rfind('@')) {
    url.scheme = text.substr(0, end);
    text.remove_prefix(end + 3);
  }
  if (const size_t at = text.rfind('@'); at != std::string_view::npos) {
    url.login = text.substr(0, at);
    text.remove_prefix(at + 1);
  }
  url.host = text.substr(0, text.find('/'));
  url.path = text.substr(url.host.size());
  return url;
}

}  // namespace mneme::cmd
