// Fuzzes the decoders of the message layer: the input is read as frames, and as a struct.
#include "core/message/frame.h"
#include "tests/fuzz/target.h"
#include "tests/unit/message/sample.h"

using namespace mneme;
using namespace mneme::message;
using fuzz::require;

extern "C" int LLVMFuzzerTestOneInput(const uint8_t* data, size_t size) {
  const std::string_view bytes = as_text({data, size});
  std::string_view rest = bytes;
  if (const auto frame = take_frame(rest, 1000); frame && *frame)
    require(encode_frame(**frame).append(rest) == bytes, "a frame is what was sent");
  else
    require(rest == bytes, "only a whole frame is taken");
  if (const auto value = decode<testing::Sample>(bytes)) {
    const std::string again = encode(*value);  // may have another order of keys
    require(again.size() == size && encode(decode<testing::Sample>(again).value()) == again, "decoding loses nothing");
    require(!describe(*value).contains('\n'), "a description is one line");
  }
  return 0;
}

std::vector<std::string> fuzz_corpus() {
  std::vector<std::string> inputs{encode_frame({.id = 1, .name = "Name", .body = "body"}),
                                  encode_frame({.kind = Frame::kUnknown, .id = 2})};
  for (uint64_t seed = 1; seed <= 6; ++seed) inputs.push_back(encode(testing::sample(seed)));
  return inputs;
}
