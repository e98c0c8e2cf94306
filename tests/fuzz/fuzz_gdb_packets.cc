// Fuzz target for gdb's remote protocol: no bytes crash the reader or the parser, both stay within their bounds, and a
// packet that follows any bytes arrives whole.
#include "sim/guest/inspection/gdb/packets.h"
#include "tests/fuzz/target.h"

using namespace mneme;
using namespace mneme::sim::guest::gdb;
using fuzz::require;

namespace {

void check_request(std::string_view data) {
  const Request request = parse_request(data);
  require(request.thread >= 0 && request.only_thread >= 0, "threads are not negative");
  require(request.type <= Request::kAccessWatch && request.text.size() <= data.size(), "fields are within bounds");
}

}  // namespace

extern "C" int LLVMFuzzerTestOneInput(const uint8_t* data, size_t size) {
  const std::string bytes(data, data + std::min(size, kMaxPacketBytes));
  check_request(bytes);
  PacketReader reader;
  std::optional<Packet> last;
  for (const char byte : bytes + frame(bytes)) {
    last = reader.take(byte);
    if (last) check_request(last->data);
  }
  require(last == Packet{Packet::Kind::kData, bytes}, "the last packet arrives whole");
  return 0;
}

std::vector<std::string> fuzz_corpus() {
  std::vector<std::string> inputs{"+\x03-"};
  for (const std::string request :
       {"m401000,40", "Z2,7ffe0,8", "z0,401000,1", "vCont;S0b:3;c", "vCont;c:-1", "Hg2", "T3",
        "qXfer:threads:read::0,fff", "qGetTLSAddr:2,10,7ff0", "qRcmd,74696d65", "X10,1:}"}) {
    require(parse_request(request).kind > Request::Kind::kMalformed, "the corpus is valid");
    inputs.push_back(request);
    inputs.push_back(frame(request));
  }
  return inputs;
}
