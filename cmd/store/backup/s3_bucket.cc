#include "cmd/store/backup/s3_bucket.h"

#include <fmt/format.h>

#include <boost/property_tree/xml_parser.hpp>
#include <cstdlib>
#include <sstream>
#include <thread>

#include "cmd/common/messages.h"
#include "cmd/store/backup/http_client.h"
#include "cmd/store/backup/s3_request.h"
#include "core/base/printable.h"

namespace mneme::cmd {

namespace {

using XmlTree = boost::property_tree::ptree;

// Returns an empty tree if the text is not XML, such as the error page of a proxy.
XmlTree parsed_xml(const std::string& text) {
  std::istringstream in(text);
  try {
    XmlTree tree;
    boost::property_tree::read_xml(in, tree);
    return tree;
  } catch (const boost::property_tree::ptree_error&) {
    return {};
  }
}

std::string advice_for(const HttpClient::Reply& reply, std::string_view code, const S3Place& place) {
  if (!reply.region.empty() && reply.region != place.region) return "; set AWS_REGION=" + printable(reply.region, 64);
  if (code.contains("Quota")) return "";
  if (code == "NoSuchBucket") return "; create the bucket first";
  if (code == "RequestTimeTooSkewed") return "; correct the clock of this machine";
  if (code == "AccessDenied") return "; a backup needs s3:ListBucket, GetObject, PutObject and DeleteObject";
  if (code == "ExpiredToken") return "; run the command again with new credentials";
  if (reply.status == 403 || code.contains("Token"))
    return "; check AWS_ACCESS_KEY_ID, AWS_SECRET_ACCESS_KEY and AWS_SESSION_TOKEN";
  return reply.status <= 400 ? "; check AWS_REGION and AWS_ENDPOINT_URL" : "";
}

class S3Bucket final : public backup::Bucket {
 public:
  S3Bucket(S3Place place, HttpClient http, Duration retry_timeout)
      : place_(std::move(place)), http_(std::move(http)), retry_timeout_(retry_timeout) {}

  Result<Object> get(const std::string& name) override {
    HttpClient::Reply reply = TRY(send({"GET", name}));
    return Object{std::move(reply.body), std::move(reply.tag)};
  }

  Result<void> put(const std::string& name, std::string_view bytes,
                   std::optional<std::string_view> expected_tag) override {
    S3Request request{.method = "PUT", .name = name, .body = bytes};
    request.headers["content-type"] = "application/octet-stream";
    request.add_checksum();
    if (expected_tag && expected_tag->empty())
      request.headers["if-none-match"] = "*";
    else if (expected_tag)
      request.headers["if-match"] = *expected_tag;
    TRY(send(request));
    return {};
  }

  Result<void> remove(const std::string& name) override {
    const auto removed = send({"DELETE", name});
    if (removed || removed.error().code == ErrorCode::kNotFound) return {};
    return std::unexpected(removed.error());
  }

  Result<Sizes> list(const std::string& folder) override {
    const std::string prefix = place_.prefix + folder + "/";
    Sizes sizes;
    for (S3Request request{"GET", "", {{"list-type", "2"}, {"prefix", prefix}}};;) {
      const XmlTree tree = parsed_xml(TRY(send(request)).body);
      const auto page = tree.get_child_optional("ListBucketResult");
      if (!page) break;
      for (const auto& [element, object] : *page)
        if (const std::string key = object.get("Key", ""); element == "Contents" && key.starts_with(prefix))
          sizes[key.substr(prefix.size())] = object.get("Size", uint64_t{0});
      if (page->get("IsTruncated", "") != "true") return sizes;
      const std::string token = page->get("NextContinuationToken", "");
      std::string& sent_token = request.query["continuation-token"];
      if (token == sent_token || token.empty()) break;
      sent_token = token;
    }
    return fail(ErrorCode::kIo, place_.host + " does not list objects as S3 does; check AWS_ENDPOINT_URL");
  }

 private:
  // Errors show only the S3 error code, because the rest of the reply may repeat the request with its token.
  Result<HttpClient::Reply> attempt(const S3Request& request) {
    HttpClient::Reply reply = TRY(http_.send(request.method, request.url(place_),
                                             request.signed_headers(place_, std::time(nullptr)), request.body));
    const long status = reply.status;
    if (status / 100 == 2) return reply;
    const std::string code = parsed_xml(reply.body).get("Error.Code", "");
    const bool is_passing = (status >= 500 && status != 501) || status == 408 || status == 409 || status == 429 ||
                            code == "RequestTimeout" || code == "BadDigest";
    const bool refuses_condition =
        (request.headers.contains("if-match") || request.headers.contains("if-none-match")) &&
        (status == 501 || status == 400);
    const bool is_denied = status == 401 || status == 403 || code.contains("Token") || code == "NoSuchBucket";
    const bool is_full = status == 507 || code.contains("Quota");
    return fail(is_full               ? ErrorCode::kNoSpace
                : is_passing          ? ErrorCode::kUnavailable
                : is_denied           ? ErrorCode::kClosed
                : refuses_condition   ? ErrorCode::kUnsupported
                : status == 412       ? ErrorCode::kBusy
                : code == "NoSuchKey" ? ErrorCode::kNotFound
                                      : ErrorCode::kIo,
                fmt::format("HTTP {} {}{}", status, printable(code, 64), advice_for(reply, code, place_)));
  }

  Result<HttpClient::Reply> send(const S3Request& request) {
    using Clock = std::chrono::steady_clock;
    auto deadline = Clock::time_point::max();
    for (Duration pause = 20ms;; pause = std::min<Duration>(2 * pause, 5s)) {
      Result<HttpClient::Reply> reply = attempt(request);
      if (reply) return reply;
      const auto& [code, message] = reply.error();
      if (code != ErrorCode::kUnavailable || Clock::now() >= deadline)
        return fail(code == ErrorCode::kUnavailable ? ErrorCode::kIo : code,
                    fmt::format("{} {}: {}", request.method, request.url(place_), message));
      deadline = std::min(deadline, Clock::now() + retry_timeout_);
      log_progress("trying again: " + printable(message, 62));
      std::this_thread::sleep_for(pause);
    }
  }

  const S3Place place_;
  HttpClient http_;
  const Duration retry_timeout_;
};

}  // namespace

Result<std::unique_ptr<backup::Bucket>> open_s3_bucket(std::string_view url, Duration retry_timeout) {
  const auto variable = [](const char* name) {
    const char* value = std::getenv(name);
    return std::string(value != nullptr ? value : "");
  };
  S3Place place = TRY(S3Place::of(url, variable));
  HttpClient http = TRY(HttpClient::open(
      {variable("AWS_CA_BUNDLE"), std::min<Duration>(retry_timeout, 30s), backup::kMaxCatalogueBytes}));
  return std::make_unique<S3Bucket>(std::move(place), std::move(http), retry_timeout);
}

}  // namespace mneme::cmd
