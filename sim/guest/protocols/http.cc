#include "sim/guest/protocols/http.h"

#include <fmt/format.h>
#include <openssl/evp.h>

#include <algorithm>
#include <boost/beast/http/parser.hpp>
#include <boost/beast/http/string_body.hpp>
#include <nlohmann/json.hpp>

#include "core/base/text.h"
#include "core/base/units.h"

namespace mneme::sim::guest {

namespace {

namespace beast = boost::beast::http;
using HttpResponse = beast::response<beast::string_body>;

constexpr size_t kMaxResponseBytes = limits::kMiB;
constexpr size_t kShownBodyBytes = 200;

std::string to_base64(std::string_view text) {
  Bytes out(text.size() / 3 * 4 + 5);
  out.resize(EVP_EncodeBlock(out.data(), as_bytes(text).data(), static_cast<int>(text.size())));
  return std::string(as_text(out));
}

// Text that is not base64 stays as it is, so the checker reports a value that nobody wrote.
std::string from_base64(const std::string& text) {
  Bytes out(text.size() + 3);
  const int64_t size =
      EVP_DecodeBlock(out.data(), as_bytes(text).data(), static_cast<int>(text.size())) - std::ranges::count(text, '=');
  return size < 0 ? text : std::string(as_text(out).substr(0, size));
}

std::string with_operands(std::string text, const KeyRequest& request) {
  const std::string value = request.value.value_or("");
  const std::pair<std::string_view, std::string> operands[] = {{"{key}", request.key},
                                                               {"{value}", value},
                                                               {"{key.base64}", to_base64(request.key)},
                                                               {"{value.base64}", to_base64(value)}};
  for (const auto& [name, operand] : operands)
    for (size_t at = 0; (at = text.find(name, at)) != text.npos; at += operand.size())
      text.replace(at, name.size(), operand);
  return text;
}

std::string http_request(const HttpCall& call, const KeyRequest& request) {
  const std::string body = with_operands(call.body, request);
  std::string head = fmt::format("{} {} HTTP/1.1\r\n", call.method,
                                 request.redirection.empty() ? with_operands(call.path, request) : request.redirection);
  const auto lacks = [&](std::string_view name) {
    return std::ranges::none_of(call.headers, [&](const auto& one) { return equals_ignoring_case(one.first, name); });
  };
  for (const auto& [name, text] : call.headers) head += fmt::format("{}: {}\r\n", name, with_operands(text, request));
  if (lacks("host")) head += fmt::format("Host: {}\r\n", env::to_string(request.node));
  if (lacks("content-type") && nlohmann::json::accept(body)) head += "Content-Type: application/json\r\n";
  if (!body.empty() || call.method != "GET") head += fmt::format("Content-Length: {}\r\n", body.size());
  return head + "\r\n" + body;
}

Result<HttpResponse> read_response(env::Stream& stream) {
  beast::response_parser<beast::string_body> parser;
  parser.header_limit(kMaxResponseBytes);
  parser.body_limit(kMaxResponseBytes);
  std::string unparsed;
  boost::beast::error_code error;
  for (size_t received = 0; !parser.is_done();) {
    const bool needs_more = unparsed.empty() || error == beast::error::need_more;
    const size_t got = needs_more ? TRY(env::read_more(stream, unparsed)) : 0;
    received += got;
    if (received > kMaxResponseBytes) return fail(ErrorCode::kTooLarge, "the response is larger than 1 MiB");
    if (!needs_more || got > 0)
      unparsed.erase(0, parser.put(boost::asio::buffer(unparsed), error));
    else if (parser.is_header_done())
      parser.put_eof(error);
    else
      return fail(ErrorCode::kClosed, "the connection was closed");
    if (error && error != beast::error::need_more)
      return fail(ErrorCode::kInvalid, "the response is not HTTP: " + error.message());
  }
  HttpResponse response = parser.release();
  if (!parser.keep_alive()) response.keep_alive(false);
  return response;
}

// `location`: "http://n2:8080/path", or "/path".
Result<KeyReply> redirection_to(std::string_view location, const env::Address& node) {
  constexpr std::string_view kScheme = "http://";
  KeyReply reply{.kind = KeyReply::Kind::kRedirected, .text = fmt::format("redirected to {}", location), .next = node};
  if (location.starts_with(kScheme)) {
    location.remove_prefix(kScheme.size());
    const std::string host(location.substr(0, location.find('/')));
    reply.next = TRY(env::parse_address(host.contains(':') && !host.ends_with(']') ? host : host + ":80"));
    location.remove_prefix(host.size());
  } else if (!location.starts_with('/')) {
    return fail(ErrorCode::kUnsupported, reply.text + ", which this client cannot follow");
  }
  reply.redirection = location.empty() ? "/" : location;
  return reply;
}

// Returns the text at the JSON pointer `place`, or nullopt if that is missing, null or false. A list or an object gives
// the whole body.
Result<std::optional<std::string>> text_at(const std::string& body, const std::string& place) try {
  const nlohmann::json document = nlohmann::json::parse(body);
  const nlohmann::json::json_pointer pointer(place);
  if (!document.contains(pointer)) return std::nullopt;
  const nlohmann::json& found = document[pointer];
  if (found.empty() || found == false) return std::nullopt;
  if (found.is_structured()) return body;
  return found.is_string() ? found.get<std::string>() : found.dump();
} catch (const nlohmann::json::exception&) {
  return fail(ErrorCode::kInvalid, "the response is not JSON: " + body.substr(0, kShownBodyBytes));
}

Result<KeyReply> meaning_of(const HttpResponse& response, const HttpCall& call, const KeyRequest& request) {
  const int64_t status = response.result_int();
  const std::string& body = response.body();
  const std::string text = fmt::format("status {} {}", status, body.substr(0, kShownBodyBytes));
  if (std::ranges::count(call.refused, status) > 0) return KeyReply{KeyReply::Kind::kRefused, text};
  if (std::ranges::count(call.absent, status) > 0) return KeyReply{KeyReply::Kind::kDone};
  if (status == 301 || status == 302 || status == 307 || status == 308)
    return redirection_to(std::string(response[beast::field::location]), request.node);
  if (status / 100 != 2 || (!call.error.empty() && !TRY(text_at(body, call.error)).value_or("").empty()))
    return KeyReply{KeyReply::Kind::kUnknown, text};
  KeyReply done{.kind = KeyReply::Kind::kDone, .value = body.substr(0, body.find_last_not_of("\r\n") + 1)};
  if (call.value) done.value = TRY(text_at(body, *call.value));
  if (done.value && call.base64) done.value = from_base64(*done.value);
  if (done.value == "") done.value.reset();  // no client writes an empty value
  return done;
}

}  // namespace

bool is_json_pointer(const std::string& text) try {
  return nlohmann::json::json_pointer(text).to_string() == text;
} catch (const nlohmann::json::exception&) {
  return false;
}

Result<KeyReply> ask_by_http(env::Stream& stream, const KeyRequest& request, const HttpApi& api) {
  const HttpCall& call = request.value ? api.put : api.get;
  const std::string bytes = http_request(call, request);
  TRY(stream.write(as_bytes(bytes)));
  const HttpResponse response = TRY(read_response(stream));
  KeyReply reply = TRY(meaning_of(response, call, request));
  reply.closes = !response.keep_alive();
  return reply;
}

}  // namespace mneme::sim::guest
