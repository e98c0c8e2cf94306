#include "cmd/input/redis_url.h"

#include <fmt/format.h>

#include <charconv>
#include <memory>

#include "cmd/input/credentials.h"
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

Result<uint32_t> parse_url_database(std::string_view text) {
  uint32_t database = 0;
  const char* end = std::to_address(text.end());
  const auto parsed = std::from_chars(std::to_address(text.begin()), end, database);
  if (parsed.ec != std::errc() || parsed.ptr != end) return wrong_url("a path that is not the number of a database");
  return database;
}

}  // namespace

Result<RedisUrl> parse_redis_url(std::string_view text) {
  constexpr size_t kNone = std::string_view::npos;
  RedisUrl url;
  text = without_blanks(without_file_marks(text));
  if (const size_t end = text.find("://"); end != kNone) {
    url.uses_tls = TRY(scheme_uses_tls(text.substr(0, end)));
    text.remove_prefix(end + 3);
  }
  if (const size_t at = text.rfind('@'); at != kNone) {
    const std::string_view login = text.substr(0, at);
    const size_t colon = login.find(':');
    if (colon != kNone) url.user = TRY(without_percent_escapes(login.substr(0, colon)));
    url.password = TRY(without_percent_escapes(colon != kNone ? login.substr(colon + 1) : login));
    text.remove_prefix(at + 1);
  }
  if (text.contains('?')) return wrong_url("options behind a '?'");
  if (const size_t slash = text.find('/'); slash != kNone) {
    if (slash + 1 < text.size()) url.database = TRY(parse_url_database(text.substr(slash + 1)));
    text = text.substr(0, slash);
  }
  const bool has_port = text.contains(':') && !text.ends_with(']');
  const auto address = parse_address_of("", fmt::format("{}{}", text, has_port ? "" : ":6379"));
  if (!address) return wrong_url("no valid host and port");
  url.address = *address;
  return url;
}

std::string without_url_logins(std::string message) {
  const size_t scheme_end = message.find("://");
  const size_t at = message.rfind('@');
  if (at != std::string::npos && scheme_end < at) message.replace(scheme_end, at - scheme_end, "://...");
  return message;
}

}  // namespace mneme::cmd
