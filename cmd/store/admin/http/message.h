// The messages of a read-only HTTP/1.1 server (RFC 9112). Boost.Beast parses the requests.
#pragma once

#include <cstdint>
#include <string>
#include <string_view>
#include <variant>

#include "core/store/limits.h"

namespace mneme::cmd::http {

inline constexpr size_t kMaxRequestBytes = 16 * limits::kKiB;  // browsers send the cookies of all ports of a host

enum class Status : uint16_t {
  kOk = 200,
  kBadRequest = 400,
  kForbidden = 403,
  kNotFound = 404,
  kMethodNotAllowed = 405,
  kRequestTimeout = 408,
  kContentTooLarge = 413,
  kHeaderTooLarge = 431,
  kUnavailable = 503,
};

struct Request {
  std::string path;        // without the query
  bool wants_body = true;  // GET; false: HEAD
  std::string host;        // the header; empty: none
  bool is_of_browser = false;
};

struct Response {
  Status status = Status::kOk;
  std::string body;
  std::string_view type = "text/plain; charset=utf-8";
  std::string_view allowed;  // directives of the content security policy, which forbids everything else
};

struct Incomplete {};

// Parses all bytes that a connection has sent so far. A Response refuses them. Never Incomplete from kMaxRequestBytes
// on.
std::variant<Incomplete, Request, Response> parse_request(std::string_view bytes);

// The status line and header, which announces that the connection ends after the body.
std::string head_of(const Response& response);

}  // namespace mneme::cmd::http
