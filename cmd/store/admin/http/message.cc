#include "cmd/store/admin/http/message.h"

#include <fmt/format.h>

#include <boost/beast/http/empty_body.hpp>
#include <boost/beast/http/parser.hpp>

#include "cmd/input/url.h"
#include "core/base/text.h"

namespace mneme::cmd::http {

namespace beast = boost::beast::http;

namespace {

// Takes "/metrics?x" and also the absolute form "http://host:9399/metrics?x" (RFC 9112, 3.2.2).
std::string path_of(std::string_view target) {
  target = target.substr(0, target.find('?'));
  const UrlParts url = split_url(target);
  const std::string_view scheme = url.scheme.value_or("");
  if (url.login || !(equals_ignoring_case(scheme, "http") || equals_ignoring_case(scheme, "https")))
    return std::string(target);
  return url.path.empty() ? "/" : std::string(url.path);
}

// A script in a page can replace User-Agent and the value of Accept-Language, but cannot remove that header.
bool is_of_browser(const beast::fields& header) {
  return header.count(beast::field::accept_language) > 0 || header.count(beast::field::origin) > 0 ||
         header.count(beast::field::referer) > 0 || header[beast::field::user_agent].starts_with("Mozilla/");
}

}  // namespace

std::variant<Incomplete, Request, Response> parse_request(std::string_view bytes) {
  bytes = bytes.substr(0, kMaxRequestBytes);
  if (bytes.empty()) return Incomplete();
  beast::request_parser<beast::empty_body> parser;
  parser.header_limit(UINT32_MAX);
  parser.body_limit(UINT64_MAX);
  boost::beast::error_code error;
  parser.put(boost::asio::buffer(bytes.data(), bytes.size()), error);  // stops after the header
  if (error && error != beast::error::need_more)
    return Response{Status::kBadRequest,
                    fmt::format("this port takes only HTTP/1, without TLS: {}\n", error.message())};
  if (!parser.is_header_done()) {
    if (bytes.size() < kMaxRequestBytes) return Incomplete();
    return Response{Status::kHeaderTooLarge, fmt::format("a request may have at most {} bytes\n", kMaxRequestBytes)};
  }
  const beast::verb method = parser.get().method();
  if (method != beast::verb::get && method != beast::verb::head)
    return Response{Status::kMethodNotAllowed, "this port is read-only; use GET or HEAD\n"};
  if (!parser.is_done()) return Response{Status::kContentTooLarge, "a request must not have a body\n"};
  const auto target = parser.get().target();
  return Request{path_of({target.data(), target.size()}), method == beast::verb::get,
                 std::string(parser.get()[beast::field::host]), is_of_browser(parser.get())};
}

std::string head_of(const Response& response) {
  const auto code = static_cast<unsigned>(response.status);
  return fmt::format(
      "HTTP/1.1 {} {}\r\n"
      "Content-Type: {}\r\n"
      "Content-Length: {}\r\n"
      "Content-Security-Policy: default-src 'none'; base-uri 'none'; form-action 'none'; frame-ancestors 'none'; {}\r\n"
      "X-Content-Type-Options: nosniff\r\n"
      "Cache-Control: no-store\r\n"
      "Allow: GET, HEAD\r\n"
      "Connection: close\r\n\r\n",
      code, std::string(beast::obsolete_reason(beast::int_to_status(code))), response.type, response.body.size(),
      response.allowed);
}

}  // namespace mneme::cmd::http
