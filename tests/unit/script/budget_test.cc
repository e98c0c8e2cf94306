#include "tests/unit/script/rig.h"
//
#include "tests/test.h"

using namespace mneme::script;
using mneme::script::testing::Rig;

TEST_CASE("no handler and no coroutine outlives the budget", "[script]") {
  Rig rig(100'000);
  for (const std::string call : {"spin()", "pcall(spin)", "xpcall(error, spin)", "xpcall(spin, spin)", "load(spin)",
                                 "coroutine.resume(coroutine.create(spin))", "table.sort({1, 2}, spin)"}) {
    INFO(call);
    CHECK(rig.eval("local function spin() while true do end end " + call) ==
          "-ERR Script exceeded the limit of 100000 units of work and had no effect\r\n");
    CHECK(rig.ending == Ending::kOverBudget);
  }
}

TEST_CASE("work inside one instruction or library function counts", "[script]") {
  Rig rig(500'000);
  const auto repeated = [&](const std::string& statement) {
    return rig.eval(R"(local s, t, emptied, x = (' '):rep(50000), {}, {}
                       local json, reply = s .. '1', '+' .. s .. '\r\n'
                       for i = 1, 5000 do t[i] = i; emptied[i] = i end
                       for i = 1, 5000 do emptied[i] = nil end
                       for i = 1, 1000 do )" +
                    statement + " end");
  };
  CHECK(repeated("x = (''):rep(2^31 - 1)") == "_\r\n");
  for (const char* statement : {"x = s .. 'x'",
                                "x = s < json",
                                "x = json + 1",
                                "tonumber(s, 2)",
                                "s:upper()",
                                "s:rep(2)",
                                "s:byte(1, 5000)",
                                "s:find('x')",
                                "s:find('.-.-.-x')",
                                "s:gsub('', '')",
                                "s:match('%b x')",
                                "next(emptied)",
                                "unpack(t)",
                                "t.a, t.b, t.c, t[-i] = 1, 1, 1, 1 t[-i] = nil",
                                "table.sort(t)",
                                "table.concat(t)",
                                "table.insert(t, 1, 1)",
                                "table.maxn(t)",
                                "cjson.encode(t)",
                                "cjson.decode(json)",
                                "cmsgpack.pack(t)",
                                "struct.size(s)",
                                "redis.sha1hex(s)",
                                "redis.call(reply)",
                                "loadstring(s)",
                                "collectgarbage()",
                                "x = i^0.3",
                                "t[2^52 + i * 2^32 - i] = 1"}) {
    INFO(statement);
    CHECK_THAT(repeated(statement), Catch::Contains("units of work"));
  }
}

TEST_CASE("memory, replies and compilation have named limits", "[script]") {
  Rig rig;
  CHECK_THAT(rig.eval("pcall(string.rep, 'x', 2^40)"), Catch::Contains("64 MiB of memory"));
  CHECK_THAT(rig.eval("local t, s = {}, ('x'):rep(2^20) for i = 1, 64 do t[i] = s .. i end"),
             Catch::Contains("64 MiB of memory"));
  CHECK(rig.eval("local t = {('x'):rep(2^20)} t[2] = t t[3] = t return t") ==
        "-ERR Script exceeded the limit of 32 MiB for its reply and had no effect\r\n");
  std::string chain = "return a";
  for (int i = 0; i < 20'000; ++i) chain += " or a";
  CHECK_THAT(rig.eval(chain), Catch::StartsWith("-ERR Error compiling script (new function): exceeded the limit"));
}

TEST_CASE("garbage and similar strings exhaust no budget", "[script]") {
  Rig rig;
  CHECK(rig.eval("local s = '' for i = 1, 2000 do s = s .. ('x'):rep(100) end return #s") == ":200000\r\n");
  CHECK(rig.eval("for i = 1, 20000 do loadstring('') end return gcinfo() < 1024") == ":1\r\n");
  CHECK(rig.eval("local t, s = {}, ('x'):rep(200) for i = 1, 20000 do t[i] = s .. i .. s end return #t") ==
        ":20000\r\n");
}

TEST_CASE("deep recursion is an error of the script", "[script]") {
  Rig rig;
  const std::pair<const char*, const char*> cases[] = {
      {"local function f() f() end f()", "stack overflow"},
      {"local function f() ('x'):gsub('.', f) end f()", "C stack overflow"},
      {"local function f() coroutine.wrap(f)() end f()", "C stack overflow"},
      {"assert(loadstring('return ' .. ('('):rep(1e4)))", "too many syntax levels"},
      {"('a'):rep(1e4):find(('a?'):rep(1e4))", "pattern too complex"},
      {"cjson.decode_max_depth(1e9) cjson.decode(('['):rep(1e5))", "too many nested data structures (1001)"},
      {"cjson.encode_max_depth(1e9) local t = {} t[1] = t cjson.encode(t)", "excessive nesting (1001)"},
      {"cmsgpack.unpack(('\\145'):rep(1e5))", "nested deeper than 1000"},
      {"local n = 0 local function f() n = n + 1 if n == 195 then cjson.decode(('{\"\":'):rep(2000)) end "
       "string.gsub('x', '.', f) end f()",
       "too many nested data structures"},
      {"unpack({}, 0, 2^31 - 1)", "too many results"},
      {"unpack({}, -2^31, 2^31 - 1)", "too many results"}};
  for (const auto& [source, error] : cases) {
    CHECK_THAT(rig.eval(source), Catch::Contains(error));
    CHECK(rig.ending == Ending::kReturned);
  }
}
