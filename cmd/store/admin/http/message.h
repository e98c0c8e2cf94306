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
  bool wants_body = true;  // True for GET, false for HEAD.
  std::string host;        // The Host header; empty if there is none.
  bool is_of_browser = false;
};

struct Response {
  Status status = Status::kOk;
  std::string body;
  std::string_view type = "text/plain; charset=utf-8";
  std::string_view allowed;  // directives of the content security policy, which forbids everything else
};

struct Incomplete {};

// Parses all bytes that a connection has sent so far. Returns a Response if the request is refused. Never returns
// Incomplete for kMaxRequestBytes or more.
std::variant<Incomplete, Request, Response> parse_request(std::string_view bytes);

// Returns the status line and the header. The header announces that the connection ends after the body.
std::string head_of(const Response& response);

}  // namespace mneme::cmd::http
