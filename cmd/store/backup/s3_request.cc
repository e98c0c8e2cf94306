#include "cmd/store/backup/s3_request.h"

#include <fmt/format.h>
#include <fmt/ranges.h>
#include <openssl/err.h>
#include <openssl/evp.h>
#include <openssl/hmac.h>
#include <openssl/sha.h>

#include <algorithm>

#include "cmd/input/url.h"
#include "core/base/bytes.h"
#include "core/base/text.h"
#include "net/utc_text.h"

namespace mneme::cmd {

namespace {

bool is_unreserved(char c) {
  return is_digit(c) || (to_lower(c) >= 'a' && to_lower(c) <= 'z') || std::string_view("-_.~").contains(c);
}

std::string uri_encoded(std::string_view text, bool keeps_slashes) {
  std::string out;
  for (const char c : text)
    out += is_unreserved(c) || (keeps_slashes && c == '/') ? std::string(1, c)
                                                           : fmt::format("%{:02X}", static_cast<uint8_t>(c));
  return out;
}

std::string canonical_path(const S3Request& request, const S3Place& place) {
  if (request.name.empty()) return place.root.empty() ? "/" : place.root;
  return place.root + "/" + uri_encoded(place.prefix + request.name, /*keeps_slashes=*/true);
}

std::string canonical_query(const S3Request& request) {
  std::string query;
  for (const auto& [name, value] : request.query)
    query += fmt::format("{}{}={}", query.empty() ? "" : "&", name, uri_encoded(value, /*keeps_slashes=*/false));
  return query;
}

std::string sha256_hex(std::string_view bytes) {
  uint8_t digest[SHA256_DIGEST_LENGTH];
  ::SHA256(as_bytes(bytes).data(), bytes.size(), digest);
  return fmt::format("{:02x}", fmt::join(digest, ""));
}

// Returns an empty string if OpenSSL forbids the algorithm.
std::string digest_in_base64(const EVP_MD* algorithm, std::string_view bytes) {
  uint8_t digest[EVP_MAX_MD_SIZE];
  unsigned size = 0;
  if (::EVP_Digest(bytes.data(), bytes.size(), digest, &size, algorithm, nullptr) != 1) {
    ::ERR_clear_error();
    return {};
  }
  uint8_t text[2 * EVP_MAX_MD_SIZE];
  return {text, text + ::EVP_EncodeBlock(text, digest, static_cast<int>(size))};
}

std::string hmac_sha256(const std::string& key, std::string_view text) {
  uint8_t code[SHA256_DIGEST_LENGTH];
  ::HMAC(EVP_sha256(), key.data(), static_cast<int>(key.size()), as_bytes(text).data(), text.size(), code, nullptr);
  return {std::begin(code), std::end(code)};
}

std::string_view without_last_slashes(std::string_view text) { return text.substr(0, text.find_last_not_of('/') + 1); }

Result<void> choose_server(S3Place& place, const std::string& bucket, std::string_view endpoint) {
  place.root = "/" + bucket;
  if (endpoint.empty()) {
    place.scheme = "https://";
    place.host = fmt::format("s3.{}.amazonaws.com{}", place.region, place.region.starts_with("cn-") ? ".cn" : "");
    if (bucket.contains('.')) return {};  // AWS's certificate covers no such host, so use the path.
    place.host = bucket + "." + place.host;
    place.root.clear();
    return {};
  }
  const UrlParts url = split_url(endpoint);
  if ((url.scheme != "http" && url.scheme != "https") || endpoint.find_first_of("@?#") != std::string_view::npos)
    return fail(ErrorCode::kInvalid, "AWS_ENDPOINT_URL must be https://HOST[:PORT], or the same with http://");
  place.scheme = url.scheme == "http" ? "http://" : "https://";
  place.host = url.host;
  place.root.insert(0, without_last_slashes(url.path));
  return {};
}

}  // namespace

Result<S3Place> S3Place::of(std::string_view url, const std::function<std::string(const char*)>& variable) {
  constexpr size_t kLongestPrefix = 900;  // a key has at most 1,024 bytes
  // A value from a file may end with a line break, which must not reach a header.
  const auto first_of = [&](std::initializer_list<const char*> names) {
    std::string value;
    for (const char* name : names)
      if (value.empty()) value = variable(name);
    std::erase_if(value, [](char c) { return c == '\r' || c == '\n'; });
    return value;
  };
  const std::string path = std::string(without_last_slashes(url.substr(kS3Scheme.size()))) + "/";
  const std::string bucket = path.substr(0, path.find('/'));
  S3Place place{.prefix = path.substr(bucket.size() + 1),
                .region = first_of({"AWS_REGION", "AWS_DEFAULT_REGION"}),
                .key_id = first_of({"AWS_ACCESS_KEY_ID"}),
                .secret = first_of({"AWS_SECRET_ACCESS_KEY"}),
                .token = first_of({"AWS_SESSION_TOKEN"})};
  if (bucket.empty() || !std::ranges::all_of(bucket, is_unreserved))
    return fail(ErrorCode::kInvalid,
                "write s3://BUCKET/PREFIX; a server belongs into AWS_ENDPOINT_URL, and a key into AWS_ACCESS_KEY_ID");
  if (path.contains("//") || path.contains("/./") || path.contains("/../") || place.prefix.size() > kLongestPrefix)
    return fail(ErrorCode::kInvalid,
                fmt::format("a prefix in S3 has at most {} bytes, and no part that is empty, . or ..", kLongestPrefix));
  if (place.key_id.empty() || place.secret.empty())
    return fail(ErrorCode::kInvalid,
                "S3 needs AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY; for a profile or a role, `aws configure "
                "export-credentials --format env` prints them");
  if (place.region.empty()) place.region = "us-east-1";
  if (!std::ranges::all_of(place.region, is_unreserved))
    return fail(ErrorCode::kInvalid, "AWS_REGION must be a name such as eu-west-1");
  TRY(choose_server(place, bucket, first_of({"AWS_ENDPOINT_URL_S3", "AWS_ENDPOINT_URL"})));
  return place;
}

// Some servers refuse x-amz-checksum-*, so that header is only for machines without MD5, as under FIPS.
void S3Request::add_checksum() {
  if (std::string md5 = digest_in_base64(::EVP_md5(), body); !md5.empty())
    headers["content-md5"] = std::move(md5);
  else
    headers["x-amz-checksum-sha256"] = digest_in_base64(::EVP_sha256(), body);
}

std::string S3Request::url(const S3Place& place) const {
  return place.scheme + place.host + canonical_path(*this, place) + (query.empty() ? "" : "?") + canonical_query(*this);
}

std::vector<std::string> S3Request::signed_headers(const S3Place& place, std::time_t now) const {
  const std::string stamp = net::utc_text(1000 * now, "%Y%m%dT%H%M%SZ");
  const std::string body_hash = sha256_hex(body);
  std::map<std::string, std::string> all = headers;
  all.insert({{"host", place.host}, {"x-amz-content-sha256", body_hash}, {"x-amz-date", stamp}});
  if (!place.token.empty()) all["x-amz-security-token"] = place.token;
  std::vector<std::string> lines;
  std::vector<std::string> names;
  for (const auto& [header, value] : all) {
    lines.push_back(fmt::format("{}:{}", header, value));
    names.push_back(header);
  }
  const std::string canonical =
      fmt::format("{}\n{}\n{}\n{}\n\n{}\n{}", method, canonical_path(*this, place), canonical_query(*this),
                  fmt::join(lines, "\n"), fmt::join(names, ";"), body_hash);
  const std::string scope[] = {stamp.substr(0, stamp.find('T')), place.region, "s3", "aws4_request"};
  std::string key = "AWS4" + place.secret;
  for (const std::string& part : scope) key = hmac_sha256(key, part);
  const std::string signature = hmac_sha256(
      key, fmt::format("AWS4-HMAC-SHA256\n{}\n{}\n{}", stamp, fmt::join(scope, "/"), sha256_hex(canonical)));
  lines.push_back(fmt::format("authorization:AWS4-HMAC-SHA256 Credential={}/{},SignedHeaders={},Signature={:02x}",
                              place.key_id, fmt::join(scope, "/"), fmt::join(names, ";"),
                              fmt::join(as_bytes(signature), "")));
  return lines;
}

}  // namespace mneme::cmd
