// Blocking HTTP requests through libcurl.
//
// The library is loaded on demand, because linking it would bring two dozen others and 4 MB into every node.
#pragma once

#include <memory>
#include <string>
#include <vector>

#include "core/base/error.h"
#include "core/base/time.h"

namespace mneme::cmd {

class HttpClient {
 public:
  struct Options {
    std::string authorities;  // A file of CA certificates. If empty, the system's are used.
    Duration silence;         // A request fails after this time without progress.
    size_t max_reply_bytes;
  };
  static Result<HttpClient> open(Options options);

  struct Reply {
    long status = 0;
    std::string tag;     // the header ETag
    std::string region;  // the header x-amz-bucket-region
    std::string body;
  };
  // Each header has the form "name:value". Follows no redirection. Fails with kUnavailable if a retry may succeed,
  // otherwise with kIo.
  Result<Reply> send(const char* method, const std::string& url, const std::vector<std::string>& headers,
                     std::string_view body);

 private:
  struct Curl;
  HttpClient(Options options, std::shared_ptr<Curl> curl) : options_(std::move(options)), curl_(std::move(curl)) {}

  Options options_;
  std::shared_ptr<Curl> curl_;
};

}  // namespace mneme::cmd
