#include "core/script/image_cache.h"
#include "tests/unit/script/rig.h"
//
#include "tests/test.h"

using namespace mneme::script;
using mneme::script::testing::Rig;

namespace {

constexpr uint64_t kWork = 3'000'000;

// Tells the host all that a script can see of its interpreter, and then measures the work that is left.
constexpr std::string_view kObserver = R"(
  local keys, weak, seen = {}, setmetatable({}, {__mode = 'v'}), {}
  for i = 1, 50 do keys[{}] = i; keys[function() end] = -i; keys[('k'):rep(2 * i)] = i / 3 end
  for key, value in pairs(keys) do seen[#seen + 1] = tostring(key) .. value end
  for i = 1, 9000 do weak[i] = {i} end
  local json = cjson.encode({next(weak), collectgarbage('count'), math.random(), tostring(pairs), 3^0.7})
  local packed = cmsgpack.pack(cmsgpack.unpack(cmsgpack.pack(cjson.decode(json)))) .. struct.pack('d', -(0/0))
  table.sort(seen, function(a, b) return #a < #b end)
  redis.call('_\r\n')
  local digest = redis.sha1hex(table.concat(seen):gsub('%d+', '<%0>') .. packed .. type(redis.call('_\r\n')))
  while true do redis.call('_\r\n', digest) end)";

std::string observe(Rig& rig) {
  CHECK_THAT(rig.eval(kObserver), Catch::Contains("units of work"));
  return rig.last_command.back() + " " + std::to_string(rig.calls);
}

}  // namespace

TEST_CASE("a run depends neither on earlier scripts nor on the address of the heap", "[script]") {
  Rig fresh(kWork);
  Rig used(kWork);
  const std::string expected = observe(fresh);
  for (const char* earlier :
       {"local t = {} for i = 1, 1e9 do t[i] = ('\\255'):rep(i) end", "local function f() f() end f()",
        "cjson.encode_number_precision(2) math.randomseed(5) redis.setresp(3) collectgarbage('stop')",
        "loadstring(('x = {} '):rep(1e5))", "coroutine.wrap(redis.call)('abandon')", "return (", "ARGV[1] = {}"}) {
    INFO(earlier);
    used.eval(earlier);
    CHECK(observe(used) == expected);
  }
  for (int i = 0; i < 400; ++i) used.eval("return " + std::to_string(i));  // displaces the observer from the cache
  CHECK(used.interpreter.cached_bytes() <= kMaxCompiledBytes);
  CHECK(observe(used) == expected);
}

// If this fails, this build disagrees with others: see "Changing the interpreter" in docs/reference/SCRIPTS.md.
TEST_CASE("every build has the same heap and the same prices", "[script]") {
  Rig rig(kWork);
  CHECK(observe(rig) == "484a5d4d8a4b023200115bd25e56de9707cc1b04 8797");
}

TEST_CASE("math.random follows the seed of the invocation", "[script]") {
  Rig rig;
  const auto draw = [&](uint64_t seed) { return rig.eval("return math.random(1e9)", {}, seed); };
  const std::string first = draw(1);
  CHECK(draw(2) != first);
  CHECK(draw(1) == first);
}

TEST_CASE("all NaNs look alike", "[script]") {
  Rig rig;
  for (const std::string nan : {"0/0", "-(0/0)", "tonumber('-nan(0x123)')"}) {
    CHECK(rig.value_of(nan) == "nan");
    CHECK(rig.value_of("('%f'):format(" + nan + ")") == "nan");
    CHECK(rig.value_of("bit.tobit(" + nan + ")") == "0");
    CHECK(rig.value_of("struct.pack('>d', " + nan + R"() == '\127\248\0\0\0\0\0\0')") == "true");
  }
}

TEST_CASE("powers and angles are rounded correctly", "[script]") {
  Rig rig;
  CHECK(rig.eval("for i = -300, 300 do if 10^i ~= tonumber('1e' .. i) then return i end end") == "_\r\n");
  CHECK(rig.value_of("10^23 == 1e23") == "true");  // computed by Lua's compiler
  CHECK(rig.value_of("math.sin(1e22) == -0.8522008497671888017727") == "true");
}
