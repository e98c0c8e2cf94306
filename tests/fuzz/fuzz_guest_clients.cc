// Fuzz target for what the clients of stock programs read: replies in HTTP and RESP, and printed histories. A reply
// means the same however it is cut into chunks, and a linearizable history has no lost write.
#include <sstream>

#include "sim/check/formats.h"
#include "sim/guest/clients/history.h"
#include "sim/guest/clients/lost_writes.h"
#include "sim/guest/protocols/http.h"
#include "sim/guest/protocols/resp.h"
#include "tests/fuzz/target.h"

using namespace mneme;
using namespace mneme::sim::guest;
using fuzz::require;

namespace {

// Answers with fixed bytes, in chunks of a fixed size.
class CannedStream final : public env::Stream {
 public:
  CannedStream(std::string_view bytes, size_t chunk_bytes) : bytes_(bytes), chunk_bytes_(chunk_bytes) {}

  Result<size_t> read(std::span<uint8_t> into) override {
    const size_t got = bytes_.copy(reinterpret_cast<char*>(into.data()), std::min(into.size(), chunk_bytes_));
    bytes_.remove_prefix(got);
    return got;
  }
  Result<void> write(ByteView) override { return {}; }
  Result<size_t> write_some(ByteView data) override { return data.size(); }
  void close() override {}
  const env::Address& peer() const override { return peer_; }
  uint64_t id() const override { return 0; }

 private:
  std::string_view bytes_;
  size_t chunk_bytes_;
  env::Address peer_;
};

void read_as_reply(std::string_view input) {
  const KeyRequest request{.key = "k", .node = {"n1", 80}};
  const HttpApi api{.get = {.method = "GET", .path = "/", .error = "/error", .value = "/kvs/0", .base64 = true}};
  const auto ask = [&](size_t chunk_bytes) {
    CannedStream stream(input, chunk_bytes);
    return input.starts_with('H') ? ask_by_http(stream, request, api) : ask_by_resp(stream, request);
  };
  const Result<KeyReply> whole = ask(input.size()), cut = ask(1 + input.size() % 7);
  if (!whole) return;
  require(cut && cut->kind == whole->kind && cut->value == whole->value && cut->next == whole->next,
          "the pieces of a reply do not matter");
  PrintedHistory printed;
  require(printed.add(1, R"({"op": "get", "key": "k"})", 0) && printed.add(1, result_line(whole->value), 1),
          "any value can be recorded");
  const check::History history = check::parse_jsonl(printed.jsonl()).value();
  require(!whole->value || history.values.text(history.operations[0].reply_value) == *whole->value,
          "the history has the bytes of the value");
}

// The first byte of each line names the client.
void read_as_history(const std::string& input) {
  PrintedHistory printed;
  std::istringstream lines(input);
  sim::WorldTime now = 0;
  for (std::string line; std::getline(lines, line);)
    if (!line.empty()) (void)printed.add(1 + (line[0] & 1), line.substr(1), ++now);
  const Result<check::History> history = check::parse_jsonl(printed.jsonl());
  if (history && writes_survive(*history).verdict == sim::RunVerdict::kFailed)
    require(sim::linearizable(*history).verdict != sim::RunVerdict::kPassed, "a lost write is not linearizable");
}

}  // namespace

extern "C" int LLVMFuzzerTestOneInput(const uint8_t* data, size_t size) {
  const std::string input(data, data + size);
  read_as_reply(input);
  read_as_history(input);
  return 0;
}

std::vector<std::string> fuzz_corpus() {
  return {"HTTP/1.1 200 OK\r\nContent-Length: 16\r\n\r\n{\"kvs\":[\"/3Y=\"]}",
          "HTTP/1.1 200 OK\r\nTransfer-Encoding: chunked\r\n\r\n1\r\n{\r\n9\r\n\"kvs\":[]}\r\n0\r\n\r\n",
          "HTTP/1.0 200 OK\r\n\r\n{\"error\": {\"code\": 3}}",
          "HTTP/1.1 307 Elsewhere\r\nLocation: http://[fd00::2]:81/k\r\nContent-Length: 0\r\n\r\n",
          "-MOVED 3999 10.0.0.2:6379\r\n",
          "-ASK 1 :7000\r\n",
          "$4\r\nc1.7\r\n",
          R"(0{"op":"set","key":"k","value":"a"}
1{"op":"set","key":"k","value":"b"}
0{}
1{}
0{"op":"get","key":"k"}
1{"op":"cas","key":"k","expected":"a","value":"c"}
0{"result":"a"}
1{"result":true}
0{"op":"delete","key":"k"}
1{"op":"get","key":"k"}
1{"result":null})"};
}
