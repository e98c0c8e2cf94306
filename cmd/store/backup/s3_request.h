// Finds the server of s3://BUCKET/PREFIX, and signs requests with AWS Signature Version 4. Pure.
//
// CURLOPT_AWS_SIGV4 cannot do this: libcurl 8.14.1 signs a query with %2B wrongly, as for a prefix or a continuation
// token with a plus sign.
#pragma once

#include <ctime>
#include <functional>
#include <map>
#include <string>
#include <vector>

#include "core/base/error.h"

namespace mneme::cmd {

inline constexpr std::string_view kS3Scheme = "s3://";

struct S3Place {
  std::string scheme;  // with "://"
  std::string host;    // with the port, if there is one
  std::string root;    // the path of the bucket; empty if the host names the bucket
  std::string prefix;  // empty, or with a slash at its end
  std::string region;
  std::string key_id;
  std::string secret;
  std::string token;

  // `variable` returns the value of an environment variable, or an empty string if it is not set. Fails with kInvalid;
  // the error message shows no credential.
  static Result<S3Place> of(std::string_view url, const std::function<std::string(const char*)>& variable);
};

struct S3Request {
  const char* method;
  std::string name;  // The object's name after the prefix; empty for the bucket itself.
  std::map<std::string, std::string> query;
  std::map<std::string, std::string> headers;  // in lower case
  std::string_view body;

  // Adds a checksum of the body. A bucket with Object Lock takes no object without one.
  void add_checksum();
  std::string url(const S3Place& place) const;
  std::vector<std::string> signed_headers(const S3Place& place, std::time_t now) const;
};

}  // namespace mneme::cmd
