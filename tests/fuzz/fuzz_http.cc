// Fuzzes the parser of the admin port's requests.
#include <array>

#include "cmd/store/admin/http/hosts.h"
#include "cmd/store/admin/http/message.h"
#include "core/base/bytes.h"
#include "tests/fuzz/target.h"

using namespace mneme;
using namespace mneme::cmd::http;
using fuzz::require;

extern "C" int LLVMFuzzerTestOneInput(const uint8_t* data, size_t size) {
  const std::string_view bytes = as_text({data, size});
  const auto parsed = parse_request(bytes);
  if (const auto* refusal = std::get_if<Response>(&parsed)) {
    require(refusal->status != Status::kOk && refusal->body.find('\n') + 1 == refusal->body.size(),
            "a refusal is one line");
  } else if (const auto* request = std::get_if<Request>(&parsed)) {
    require(bytes.starts_with((request->wants_body ? "GET " : "HEAD ") + request->path), "a request is what was sent");
    require(!may_be_foreign(request->host, std::array{request->host}), "an own name is never foreign");
    require(!std::holds_alternative<Response>(parse_request(bytes.substr(0, size / 2))),
            "a request may arrive in parts");
  } else {
    require(size < kMaxRequestBytes, "the wait for more bytes is bounded");
  }
  return 0;
}

std::vector<std::string> fuzz_corpus() {
  return {"GET /metrics?a=b HTTP/1.1\r\nHost: n1:9399\r\nAccept: */*\r\nConnection: close\r\n\r\n",
          "HEAD / HTTP/1.0\r\nFolded: a\r\n b\r\n\r\n", "POST / HTTP/1.1\r\nContent-Length: 2\r\n\r\nab",
          "GET / HTTP/1.1\r\nTransfer-Encoding: chunked\r\n\r\n1\r\na\r\n0\r\n\r\n",
          "GET / HTTP/1.1\r\nFolded: a\r\n " + std::string(kMaxRequestBytes / 2, 'b') + "\r\n\r\n"};
}
