// Writes and reads over HTTP/1.1, as a scenario describes them (docs/reference/SCENARIOS.md).
#pragma once

#include <map>
#include <vector>

#include "sim/guest/protocols/protocol.h"

namespace mneme::sim::guest {

// In path, body and headers, {key}, {value}, {key.base64} and {value.base64} are replaced. `error` and `value` are JSON
// pointers (RFC 6901) into the reply, such as "/kvs/0/value".
struct HttpCall {
  std::string method;
  std::string path;
  std::string body = {};
  std::map<std::string, std::string> headers = {};
  std::vector<int64_t> refused = {};  // statuses that mean "certainly not done"
  std::string error = {};             // If the reply has something here, the call has failed in spite of its status.
  // The remaining fields are only for reads.
  std::vector<int64_t> absent = {};  // statuses that mean "no such key"
  // Where the reply has the value; it has nothing there if the key is absent. If unset, the whole body is the value.
  std::optional<std::string> value = {};
  bool base64 = false;  // the value is encoded
};

struct HttpApi {
  HttpCall put;
  HttpCall get;
};

bool is_json_pointer(const std::string& text);

// Suspends. After an error, the outcome is unknown.
Result<KeyReply> ask_by_http(env::Stream& stream, const KeyRequest& request, const HttpApi& api);

}  // namespace mneme::sim::guest
