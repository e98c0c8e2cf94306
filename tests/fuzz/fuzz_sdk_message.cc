// Fuzz target for the messages of the SDKs of Antithesis: no input crashes the parser, and an assertion that it accepts
// has a name of one short line and counts at most once.
#include "sim/guest/antithesis/messages.h"
#include "tests/fuzz/target.h"

using namespace mneme;
using fuzz::require;
using sim::guest::SdkMessage;

extern "C" int LLVMFuzzerTestOneInput(const uint8_t* data, size_t size) {
  const Result<SdkMessage> message = sim::guest::parse_sdk_message(std::string(data, data + size));
  if (!message) return 0;
  const sim::AssertionCount& count = message->assertion;
  require((message->kind == SdkMessage::Kind::kAssertion) != count.message.empty(), "only assertions have a name");
  require(count.message.size() < 600 && !(count.message + message->place + message->details).contains('\n'),
          "texts are short lines");
  require(count.times_true + count.times_false <= 1, "a message counts once");
  return 0;
}

std::vector<std::string> fuzz_corpus() {
  std::vector<std::string> inputs{R"({"antithesis_setup": {"status": "complete", "details": null}})",
                                  R"({"event": [[1]]})"};
  for (const std::string type : {"always", "sometimes", "reachability"})
    inputs.push_back(R"({"antithesis_assert": {"assert_type": ")" + type +
                     R"(", "message": "a\né", "id": "a", "hit": true,)"
                     R"( "must_hit": false, "condition": false, "details": {"k": [1]},)"
                     R"( "location": {"file": "f.go", "begin_line": 7, "function": "main"}}})");
  for (const std::string& input : inputs)
    require(sim::guest::parse_sdk_message(input).has_value(), "the corpus is valid");
  return inputs;
}
