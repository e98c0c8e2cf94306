// The contract of Interpreter. tests/real/scripts.py compares the libraries and the error texts with Redis's.
#include "core/protocol/reply_reader.h"
#include "core/script/image_cache.h"
#include "tests/unit/script/rig.h"
//
#include "tests/test.h"

using namespace mneme;
using namespace mneme::script;
using script::testing::Rig;

TEST_CASE("a reply passes through a script as RESP2, or after setresp(3) as RESP3", "[script]") {
  Rig rig;
  const std::pair<std::string, std::string> replies[] = {{"+OK\r\n", "+OK\r\n"},
                                                         {"-ERR no\r\n", "-ERR no\r\n"},
                                                         {":-7\r\n", ":-7\r\n"},
                                                         {"_\r\n", "_\r\n"},
                                                         {"#f\r\n", ":0\r\n"},
                                                         {",1.5\r\n", "$3\r\n1.5\r\n"},
                                                         {"(12\r\n", "$2\r\n12\r\n"},
                                                         {"=5\r\ntxt:a\r\n", "$1\r\na\r\n"},
                                                         {"~1\r\n:1\r\n", "*1\r\n:1\r\n"},
                                                         {"%1\r\n:1\r\n*0\r\n", "*2\r\n:1\r\n*0\r\n"}};
  for (const auto& [reply, in_resp2] : replies) {
    CHECK(rig.eval("redis.setresp(3) return redis.pcall(ARGV[1])", {reply}) == reply);
    CHECK(rig.eval("return redis.pcall(ARGV[1])", {reply}) == in_resp2);
  }
}

TEST_CASE("numbers reach a command with all their digits", "[script]") {
  Rig rig;
  rig.eval("redis.call(ARGV[1], 2^53 - 1, 0.1, 1e17)", {"_\r\n"});
  CHECK(rig.last_command == std::vector<std::string>{"_\r\n", "9007199254740991", "0.10000000000000001", "1e+17"});
}

TEST_CASE("other nodes accept whatever a script returns, also inside the reply of EXEC", "[script]") {
  Rig rig;
  for (const char* source :
       {"local t = {} t[1] = t return t", "local t = {} t.map = {a = t} return t", "return {ok = ('\\r\\n'):rep(1e5)}",
        "error(('x'):rep(1e5))", "error({})", "return {big_number = 'x\\n'}", "return {big_number = ('1'):rep(1e5)}",
        "return {double = 0/0}", "return {verbatim_string = {format = '', string = ''}}", "return '\n"}) {
    INFO(source);
    const std::string reply = "*1\r\n" + rig.eval(source);
    CHECK(protocol::reply_length(reply).value_or(0) == reply.size());
  }
}

TEST_CASE("a script cannot catch that the host abandons it", "[script]") {
  Rig rig;
  CHECK(rig.eval("for i = 1, 9 do pcall(coroutine.wrap(function() redis.pcall('abandon') end)) end").empty());
  CHECK(rig.ending == Ending::kAbandoned);
  CHECK(rig.calls == 1);
  CHECK(rig.eval("return 1") == ":1\r\n");
}

TEST_CASE("a script reaches no file, finalizer or bytecode, and changes no library", "[script]") {
  Rig rig;
  for (const char* name : {"io", "os", "debug", "package", "require", "dofile", "loadfile", "print", "newproxy"}) {
    CHECK_THAT(rig.value_of(name), Catch::Contains("nonexistent global variable"));
  }
  CHECK(rig.value_of("loadstring(string.dump(function() end))") == "nil");
  CHECK(rig.value_of("load(string.dump(function() end):gmatch('.'))") == "nil");
  CHECK_THAT(rig.eval("\x1bLuaQ"), Catch::Contains("unexpected symbol"));
  for (const char* source : {"x = 1", "redis.call = nil", "rawset(_G, 1, 1)", "table.insert(math, 1)",
                             "setmetatable(_G, nil)", "getmetatable('').__index = nil"}) {
    CHECK_THAT(rig.eval(source), Catch::Contains("Attempt to modify a readonly table"));
  }
}

TEST_CASE("the cache drops the least recently used scripts", "[script]") {
  ImageCache cache;
  const std::string half(kMaxCompiledBytes / 2, 'x');
  cache.add({"a", {}, half});
  cache.add({"b", {}, half});
  CHECK(cache.find("a") != nullptr);
  cache.add({"c", {}, "x"});
  CHECK(cache.find("a") != nullptr);
  CHECK(cache.find("b") == nullptr);
  CHECK(cache.bytes() == half.size() + 1);
}
