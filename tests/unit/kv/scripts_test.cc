// Scripts as units of the state machine. tests/unit/script tests the interpreter.
#include "core/kv/replies/errors.h"
#include "tests/test.h"
#include "tests/unit/kv/support.h"

using namespace mneme;
using namespace mneme::kv;
using namespace mneme::kv::testing;

namespace {

Words eval(const std::string& source) { return {"EVAL", source, "0"}; }
Words eval_sha(const std::string& source) { return {"EVALSHA", script::sha1_hex(source), "0"}; }

}  // namespace

TEST_CASE("a script over its budget is undone, and the rest of its transaction stays", "[kv][scripts]") {
  const std::string effects = "redis.call('incr', 'n') redis.call('publish', 'c', 'lost') redis.call('flushall') ";
  for (const char* rest : {"while true do end", "for i = 1, 1e9 do redis.call('setrange', i, 4e6, 'x') end",
                           "while true do redis.call('dbsize') end"}) {
    Driver d(Tuning{.script_work = 1'000'000});
    const Collected done = d.apply(
        d.batch().transaction({{"INCR", "n"}, {"PUBLISH", "c", "sent"}, eval(effects + rest), {"INCR", "n"}}).finish());
    CHECK(done.replies.at(2).starts_with("-ERR"));
    CHECK(done.replies.at(3) == integer(2));
    CHECK(done.messages == Words{"sent"});
    CHECK(d.read({"DBSIZE"}) == integer(1));
    CHECK(verify(d.machine()).has_value());
  }
}

TEST_CASE("a pipeline of endless scripts is cut short", "[kv][scripts]") {
  Driver d(Tuning{.script_work = 100'000});
  const Words endless = eval("while true do end");
  CHECK(d.apply(d.batch().add(endless).add(endless).add(endless).finish()).replies.at(2).contains("not executed"));
  CHECK(d.run(eval("return 1")) == integer(1));
}

TEST_CASE("a script over many cold keys runs a few times, and has its effects once", "[kv][scripts]") {
  Driver d;
  for (int i = 1; i <= 1000; ++i) d.run({"SET", fmt::format("k{}", i), "1"});
  d.replace(load(checkpoint_of(d.machine())).value());
  const std::string sum =
      "redis.call('publish', 'c', 'once') local n = 0 for i = 1, 1000 do n = n + redis.call('incr', 'k' .. i) end "
      "return n";
  const std::string payload = d.batch().transaction({eval_sha(sum), eval(sum)}).finish();
  Collected done;
  int attempts = 1;
  for (; d.machine().apply(d.machine().applied().next(), payload, done) && d.machine().waiting(); ++attempts)
    run_jobs(*d.machine().waiting(), d.machine());
  CHECK(attempts > 1);
  CHECK(attempts < 10);
  CHECK(done.replies.at(0).starts_with("-NOSCRIPT"));  // although earlier attempts have seen the script
  CHECK(done.replies.at(1) == integer(2000));
  CHECK(done.messages == Words{"once"});
}

TEST_CASE("listings in and after a script see its writes", "[kv][scripts]") {
  Driver d;
  const Words script = eval(
      "redis.call('set', 'a', 1) local page = redis.call('scan', 0) redis.call('set', 'b', 1) return page[1] .. "
      "page[2][1] .. #redis.call('keys', '*')");
  CHECK(d.apply(d.batch().transaction({script, {"DBSIZE"}}).finish()).replies == Words{bulk("0a2"), integer(2)});
}

TEST_CASE("a loaded script outlasts FLUSHALL, other scripts, a split and a restart", "[kv][scripts]") {
  Driver d;
  d.run({"SCRIPT", "LOAD", "return 1"});
  d.run(eval("return 2"));
  d.flush();
  d.run({"FLUSHALL"});
  CHECK(d.run(eval_sha("return 2")) == integer(2));
  for (size_t i = 0; i < 64; ++i) d.run(eval("--" + std::string(limits::kMaxEvalScriptBytes / 64 + i, 'x')));
  Collected split = d.apply(d.batch().add(split_command({Epoch(1), 8000, GroupId(9)})).finish());
  for (StateMachine* half : {&d.machine(), split.splits.at(0).second.get()}) {
    Driver restarted(load(checkpoint_of(*half)).value());
    CHECK(restarted.run(eval_sha("return 1")) == integer(1));
    CHECK(restarted.run(eval_sha("return 2")).starts_with("-NOSCRIPT"));
    CHECK(restarted.run(eval("return redis.call('mget', 'a', 'b')")).contains("non local key"));
  }
}

TEST_CASE("a script may try every command", "[kv][scripts]") {
  Driver d;
  for (const CommandSpec* spec : store_commands().all()) {
    Words words = eval("redis.pcall(unpack(ARGV)) return 1");
    const size_t bar = spec->name.find('|');
    words.emplace_back(spec->name.substr(0, bar));
    if (bar != std::string_view::npos) words.emplace_back(spec->name.substr(bar + 1));
    words.resize(3 + static_cast<size_t>(std::abs(spec->arity)), "1");
    CHECK(d.run(words) == integer(1));
  }
}

TEST_CASE("a script pays for commands that work long and reply with an error", "[kv][scripts]") {
  Driver d;
  d.run({"SADD", "s", std::string(60'000, 'a')});
  CHECK(d.read({"SSCAN", "s", "0", "MATCH", "*" + std::string(30'000, 'a') + "b"}) == error(kPatternTooSlow));
  for (const std::string call :
       {"'srandmember', 's', -100000", "'sscan', 's', 0, 'match', '*' .. ('a'):rep(9999) .. 'b'"})
    CHECK(d.run(eval("for i = 1, 20 do redis.pcall(" + call + ") end")).contains("budget"));
}

TEST_CASE("a script may count more collections than fit into memory, but not use them", "[kv][scripts]") {
  Driver d;
  for (int i = 1; i <= 20; ++i) d.run({"RPUSH", std::to_string(i), std::string(5000, 'v')});
  auto for_all = [&](const std::string& call) {
    std::string payload = d.batch().add(eval("for i = 1, 20 do redis.call(" + call + ") end")).finish();
    set_limits(payload, {.collection_kib = 10});
    return d.apply(payload).replies.at(0);
  };
  CHECK(for_all("'llen', i") == kNull);
  CHECK(for_all("'lindex', 1, 0") == kNull);
  CHECK(for_all("'lindex', i, 0").contains("budget"));
}

TEST_CASE("the replies of a transaction of scripts are bounded", "[kv][scripts]") {
  Driver d;
  d.run({"SETRANGE", "long", "8000000", "x"});
  const std::vector<Words> scripts(20, eval("redis.call('incr', 'n') return redis.call('get', 'long')"));
  CHECK((d.apply(d.batch().transaction(scripts).finish()).replies.back() == error(kReplyDropped)));
  CHECK(d.read({"GET", "n"}) == bulk("20"));
}
