#include "cmd/store/backup/http_client.h"

#include <curl/curl.h>
#include <dlfcn.h>

#include <algorithm>

namespace mneme::cmd {

struct HttpClient::Curl {
  void* const library;
#define MNEME_CURL_FUNCTION(name) \
  decltype(&curl_##name) const name = reinterpret_cast<decltype(&curl_##name)>(::dlsym(library, "curl_" #name))
  MNEME_CURL_FUNCTION(easy_init);
  MNEME_CURL_FUNCTION(easy_cleanup);
  MNEME_CURL_FUNCTION(easy_reset);
  MNEME_CURL_FUNCTION(easy_setopt);
  MNEME_CURL_FUNCTION(easy_perform);
  MNEME_CURL_FUNCTION(easy_getinfo);
  MNEME_CURL_FUNCTION(easy_header);
  MNEME_CURL_FUNCTION(easy_strerror);
  MNEME_CURL_FUNCTION(slist_append);
  MNEME_CURL_FUNCTION(slist_free_all);
#undef MNEME_CURL_FUNCTION
  const std::unique_ptr<CURL, void (*)(CURL*)> handle{easy_init(), easy_cleanup};  // keeps the connection

  void set(CURLoption option, auto value) const { easy_setopt(handle.get(), option, value); }
  std::string header(const char* name) const {
    curl_header* found = nullptr;
    return easy_header(handle.get(), name, 0, CURLH_HEADER, -1, &found) == CURLHE_OK ? found->value : "";
  }
};

namespace {

struct ReceivedBody {
  std::string bytes;
  size_t max_bytes;

  static size_t add(char* data, size_t /*one*/, size_t size, void* self) {
    auto& [bytes, max_bytes] = *static_cast<ReceivedBody*>(self);
    bytes.append(data, size);
    return bytes.size() <= max_bytes ? size : 0;
  }
};

bool is_lasting(CURLcode code) {
  return code == CURLE_URL_MALFORMAT || code == CURLE_PEER_FAILED_VERIFICATION || code == CURLE_SSL_CACERT_BADFILE ||
         code == CURLE_WRITE_ERROR;
}

}  // namespace

Result<HttpClient> HttpClient::open(Options options) {
  void* const library = ::dlopen("libcurl.so.4", RTLD_NOW);
  if (library == nullptr || ::dlsym(library, "curl_easy_header") == nullptr)
    return fail(ErrorCode::kUnsupported, "S3 needs libcurl 7.84 or later; on Debian, install libcurl4");
  return HttpClient(std::move(options), std::make_shared<Curl>(library));
}

Result<HttpClient::Reply> HttpClient::send(const char* method, const std::string& url,
                                           const std::vector<std::string>& headers, std::string_view body) {
  const Curl& curl = *curl_;
  curl_slist* list = nullptr;
  for (const std::string& header : headers) list = curl.slist_append(list, header.c_str());
  ReceivedBody received{.max_bytes = options_.max_reply_bytes};
  char detail[CURL_ERROR_SIZE] = "";
  const long seconds = std::max<long>(options_.silence / 1s, 1);
  curl.set(CURLOPT_URL, url.c_str());
  curl.set(CURLOPT_CUSTOMREQUEST, method);
  curl.set(CURLOPT_HTTPHEADER, list);
  curl.set(CURLOPT_WRITEFUNCTION, &ReceivedBody::add);
  curl.set(CURLOPT_WRITEDATA, &received);
  curl.set(CURLOPT_ERRORBUFFER, detail);
  curl.set(CURLOPT_CONNECTTIMEOUT, seconds);
  curl.set(CURLOPT_LOW_SPEED_TIME, seconds);
  curl.set(CURLOPT_LOW_SPEED_LIMIT, 1L);
  if (!options_.authorities.empty()) curl.set(CURLOPT_CAINFO, options_.authorities.c_str());
  if (std::string_view(method) == "PUT") {
    curl.set(CURLOPT_POSTFIELDSIZE_LARGE, static_cast<curl_off_t>(body.size()));
    curl.set(CURLOPT_POSTFIELDS, body.empty() ? "" : &body.front());
  }
  const CURLcode code = curl.easy_perform(curl.handle.get());
  Reply reply{0, curl.header("etag"), curl.header("x-amz-bucket-region"), std::move(received.bytes)};
  curl.easy_getinfo(curl.handle.get(), CURLINFO_RESPONSE_CODE, &reply.status);
  curl.easy_reset(curl.handle.get());
  curl.slist_free_all(list);
  if (code == CURLE_OK) return reply;
  return fail(is_lasting(code) ? ErrorCode::kIo : ErrorCode::kUnavailable,
              *detail != '\0' ? detail : curl.easy_strerror(code));
}

}  // namespace mneme::cmd
