// Fuzz target for scripts. The input runs as a script, and is given to each parser of the libraries. Every run must end
// with one canonical reply, and with the same one in two interpreters that have different histories.
#include "core/protocol/reply.h"
#include "core/protocol/reply_reader.h"
#include "core/script/interpreter.h"
#include "tests/fuzz/target.h"

using namespace mneme;
using fuzz::require;

namespace {

constexpr uint64_t kWork = 100'000;

// A pattern or a format is separated from its subject by |.
constexpr std::string_view kParsers = R"(
  local input = ARGV[1]
  local bar = input:find('|', 1, true) or 0
  local head, tail = input:sub(1, bar - 1), input:sub(bar + 1)
  return {{pcall(function() return cjson.encode(cjson.decode(input)) end)},
          {pcall(function() return cmsgpack.pack(cmsgpack.unpack(input)) end)},
          {pcall(function() return struct.pack(head, struct.unpack(head, tail)) end)},
          {pcall(string.find, tail, head)}, {pcall(string.gsub, tail, head, tail)},
          {pcall(string.format, head, -1e308, tail, 7)}})";

struct EchoHost final : script::Host {
  bool call(std::span<const std::string_view> args, std::string& reply) override {
    protocol::put_array(reply, args.size());
    for (const std::string_view arg : args) protocol::put_bulk(reply, arg);
    return true;
  }
};

std::string eval(script::Interpreter& interpreter, std::string_view source, std::string_view argument) {
  EchoHost host;
  std::string reply;
  interpreter.run({script::sha1_hex(source), source, {}, {&argument, 1}}, host, reply);
  require(protocol::reply_length(reply).value_or(SIZE_MAX) == reply.size(), "a run gives one canonical reply");
  return reply;
}

}  // namespace

extern "C" int LLVMFuzzerTestOneInput(const uint8_t* data, size_t size) {
  static script::Interpreter first(kWork);
  static script::Interpreter second(kWork);
  const std::string_view input(reinterpret_cast<const char*>(data), size);
  const std::string ran = eval(first, input, "");
  const std::string parsed = eval(first, kParsers, input);
  require(eval(second, kParsers, input) == parsed, "parsers do not depend on earlier runs");
  require(eval(second, input, "") == ran, "a script does not depend on earlier runs");
  return 0;
}

std::vector<std::string> fuzz_corpus() {
  return {"return redis.call('set', ARGV[1], 2^0.5, tostring({}))",
          "#!lua flags=no-writes,allow-oom\nredis.setresp(3) return {map={[{}]={double=1/3},a={set={true}}}}",
          "local t={} for i=1,99 do t[{}]=('x'):rep(i) end collectgarbage() return {next(t)}",
          "local function f(...) return pcall(coroutine.wrap(f),1,...) end return {f(unpack({},1,9))}",
          "return {loadstring([==[return bit.tohex(-1,-4)]==])(),{big_number='12'},{err='a b'}}",
          R"({"a":[1,-2.5e3,true,null,{}],"b":"\u00e9\ud83d\ude00\n"})",
          "\x82\xa1k\x94\x01\xff\xc0\xc3\xd9\x01x\x93\xcd\x01\x02\xd1\x81\x02\xca\x3f\xc1\x01\x01",
          ">!4bc0i3<Hxdf|\x02ghijklmnopqrstuvwxyz0123456789",
          "^(%a+)()[^%d-z]-%b<>%f[%w]%1.?$|ab  <<%2>>ab",
          "%99.99f %q %5x|text"};
}
