#include "cmd/input/redis_url.h"

#include <fmt/format.h>

#include "cmd/input/url.h"
#include "cmd/input/values.h"
#include "core/base/text.h"

namespace mneme::cmd {

namespace {

std::unexpected<Error> wrong_url(std::string_view what) {
  return fail(
      ErrorCode::kInvalid,
      fmt::format("the URL has {}; write redis://[USER:PASSWORD@]HOST[:PORT][/DATABASE], or rediss:// for TLS", what));
}

Result<std::string> without_percent_escapes(std::string_view text) {
  std::string bytes;
  for (; !text.empty(); text.remove_prefix(text[0] == '%' ? 3 : 1)) {
    if (text[0] == '%' && (text.size() < 3 || hex_value(text[1]) < 0 || hex_value(text[2]) < 0))
      return fail(ErrorCode::kInvalid,
                  "the user or password in the URL has a % that begins no escape; write it as %25");
    bytes += text[0] == '%' ? static_cast<char>(16 * hex_value(text[1]) + hex_value(text[2])) : text[0];
  }
  return bytes;
}

Result<bool> scheme_uses_tls(std::string_view scheme) {
  if (equals_ignoring_case(scheme, "redis") || equals_ignoring_case(scheme, "valkey")) return false;
  if (equals_ignoring_case(scheme, "rediss") || equals_ignoring_case(scheme, "valkeys")) return true;
  return wrong_url("an unknown scheme");
}

}  // namespace

Result<RedisUrl> parse_redis_url(std::string_view text) {
  const UrlParts parts = split_url(without_blanks(text));
  RedisUrl url;
  if (parts.scheme) url.uses_tls = TRY(scheme_uses_tls(*parts.scheme));
  if (const auto& login = parts.login) {
    const size_t colon = login->find(':');
    const bool has_user = colon != std::string_view::npos;
    if (has_user) url.user = TRY(without_percent_escapes(login->substr(0, colon)));
    url.password = TRY(without_percent_escapes(login->substr(has_user ? colon + 1 : 0)));
  }
  if (parts.host.contains('?') || parts.path.contains('?')) return wrong_url("options behind a '?'");
  if (parts.path.size() > 1) {
    url.database = whole_number<uint32_t>(parts.path.substr(1));
    if (!url.database) return wrong_url("a path that is not the number of a database");
  }
  const bool has_port = parts.host.contains(':') && !parts.host.ends_with(']');
  const auto address = parse_address_of("", fmt::format("{}{}", parts.host, has_port ? "" : ":6379"));
  if (!address) return wrong_url("no valid host and port");
  url.address = *address;
  return url;
}

std::string without_url_logins(std::string message) {
  if (const UrlParts url = split_url(message); url.scheme && url.login)
    message.replace(static_cast<size_t>(url.login->data() - message.data()), url.login->size(), "...");
  return message;
}

}  // namespace mneme::cmd
