// Tests the table of all commands, and COMMAND, which describes them.
#include <algorithm>
#include <cstdlib>

#include "core/service/admin/commands.h"
#include "core/store/limits.h"
#include "tests/test.h"
#include "tests/unit/kv/support.h"
#include "tests/unit/node/one_server.h"

using namespace mneme;
using namespace mneme::kv;
using kv::testing::integer;
using kv::testing::views;
using kv::testing::Words;
using node::commands;

namespace {

std::string check_error(const Words& words) {
  std::string out;
  const CommandSpec* spec = commands().check(views(words), out);
  return spec == nullptr ? out : "accepted as " + std::string(spec->name);
}

std::string command_reply(const Words& words) {
  std::string reply;
  node::testing::on_server(nullptr, [&](const node::testing::Ask& ask) { reply = ask(words); });
  return reply;
}

bool contains(const std::string& text, std::string_view part) { return text.find(part) != std::string::npos; }

}  // namespace

TEST_CASE("the table finds every command by its name in any case, and nothing else") {
  for (const CommandSpec* row : commands().all()) {
    const CommandSpec& spec = *row;
    std::string upper(spec.name);
    for (char& c : upper) c = static_cast<char>(c >= 'a' && c <= 'z' ? c - 32 : c);
    CHECK(commands().find(spec.name) == &spec);
    CHECK(commands().find(upper) == &spec);
    CHECK(commands().find(upper + "q") == nullptr);
  }
  CHECK(commands().find("") == nullptr);
  CHECK(commands().find(std::string(1000, 'g')) == nullptr);
}

TEST_CASE("every command is a read, a write or local, and its other flags fit") {
  for (const CommandSpec* row : commands().all()) {
    const CommandSpec& spec = *row;
    INFO(spec.name);
    // These only read, but through the log.
    const bool is_logged_read = spec.name == "eval_ro" || spec.name == "evalsha_ro" || spec.name == "script|exists" ||
                                spec.name == "mneme.restore|state" || spec.name == "script|show" ||
                                spec.name == "fcall_ro" || spec.name == "function|dump" ||
                                spec.name == "function|list" || spec.name == "function|stats" ||
                                spec.name == "ft._list";
    // The node asks the shards for these, so they read or write, too.
    const bool is_local = spec.is(kLocal) && spec.group != "search";
    CHECK(int(spec.is(kRead)) + int(spec.is(kWrite)) + int(is_local) + int(is_logged_read) == 1);
    CHECK((!spec.is(kInternal) || (!spec.is(kLocal) && spec.is(kNoMulti) == (spec.first_key == 0))));
    CHECK((spec.first_key == 0) == (spec.key_step == 0));
    CHECK((!spec.is(kDenyOom) || spec.is(kWrite)));
  }
}

TEST_CASE("the traits of every command fit its flags") {
  for (const CommandSpec* row : commands().all()) {
    const CommandSpec& spec = *row;
    INFO(spec.name);
    CHECK(int(spec.traits.needs.has_value()) + int(spec.traits.find_needs != nullptr) <= int(spec.first_key != 0));
    CHECK((spec.traits.channels == ChannelUse::kNone || spec.group == "pubsub"));
    CHECK((!spec.is(kPops) || spec.is(kWrite)));
    CHECK((!spec.is(kBlockOption) || spec.is(kBlocking)));
    CHECK((!spec.is(kNamesScript) || spec.is(kScript)));
    CHECK((!spec.is(kAfterEarlier) || std::holds_alternative<LocalFunction>(spec.execute)));
    if (spec.group == "mneme" && spec.first_key == 0 && spec.is(kLongReply)) CHECK(spec.is(kReturnsAnyValue));
  }
}

// Nodes of the last release would skip a new command whose row names no version.
TEST_CASE("each new command on data names its cluster version") {
  const auto names_no_version = [](const CommandSpec& spec) { return version_of_command(spec) == 2; };
  CHECK(std::ranges::count_if(data_commands(), names_no_version) == 201);
}

TEST_CASE("internal commands are known to nodes and unknown to clients") {
  size_t internal = 0;
  for (const CommandSpec* row : commands().all()) {
    const CommandSpec& spec = *row;
    if (!spec.is(kInternal)) continue;
    ++internal;
    INFO(spec.name);
    Words words(static_cast<size_t>(std::abs(spec.arity)), "x");
    words[0] = spec.name;
    CHECK(check_error(words).starts_with("-ERR unknown command '" + words[0] + "'"));
    std::string error;
    CHECK(commands().check(views(words), error, Sender::kNode) == &spec);
    CHECK(command_reply({"COMMAND", "INFO", words[0]}) == "*1\r\n_\r\n");
    CHECK(command_reply({"COMMAND", "DOCS", words[0]}) == "%0\r\n");
    CHECK(command_reply({"COMMAND", "GETKEYS", words[0], "x"}) == "-ERR Invalid command specified\r\n");
    CHECK(command_reply({"COMMAND", "LIST", "FILTERBY", "PATTERN", words[0]}) == "*0\r\n");
    CHECK(!contains(command_reply({"COMMAND"}), words[0] + "\r\n"));
    CHECK(!contains(command_reply({"COMMAND", "DOCS"}), words[0] + "\r\n"));
  }
  CHECK(internal > 0);
}

TEST_CASE("deliberately unsupported commands reply with the reason or an alternative, and are not listed") {
  constexpr std::string_view kTopology = "-ERR topology is managed by consensus; use `mneme cluster ...`\r\n";
  for (const Words& words : {Words{"CLUSTER", "MEET", "h", "1"}, Words{"cluster", "SetSlot"},
                             Words{"REPLICAOF", "h", "1"}, Words{"MIGRATE"}, Words{"CLUSTER", "SET-CONFIG-EPOCH", "1"}})
    CHECK(check_error(words) == kTopology);
  CHECK(contains(check_error({"PSYNC", "?", "-1"}), "mneme node --join"));
  CHECK(contains(check_error({"MODULE", "LOAD", "m"}), "no modules"));
  CHECK(contains(check_error({"DEBUG", "SLEEP", "1"}), "no DEBUG"));
  for (const char* name : {"psync", "migrate", "debug"}) {
    CHECK(commands().find(name) == nullptr);
    CHECK(command_reply({"COMMAND", "INFO", name}) == "*1\r\n_\r\n");
  }
  // A sub-command is recognised only after the name of its container command.
  CHECK(check_error({"cluster|meet"}).starts_with("-ERR unknown command"));
  CHECK(check_error({"CLUSTER", "MEET" + std::string(100, 'x')}).starts_with("-ERR unknown subcommand"));
}

TEST_CASE("errors for unknown commands are those of Redis, with quoted input shortened and without line breaks") {
  CHECK(check_error({"foo"}) == "-ERR unknown command 'foo', with args beginning with: \r\n");
  CHECK(check_error({"X", "y"}) == "-ERR unknown command 'X', with args beginning with: 'y' \r\n");
  CHECK(check_error({"f\r\no", "a\nb"}) == "-ERR unknown command 'f  o', with args beginning with: 'a b' \r\n");
  CHECK(check_error({std::string(200, 'x')}) ==
        "-ERR unknown command '" + std::string(128, 'x') + "', with args beginning with: \r\n");
  std::string long_args = check_error({"x", std::string(120, 'y'), std::string(120, 'z'), "w"});
  CHECK(long_args ==
        "-ERR unknown command 'x', with args beginning with: '" + std::string(120, 'y') + "' 'zzzzz' \r\n");
  CHECK(check_error({"client|id"}) == "-ERR unknown command 'client|id', with args beginning with: \r\n");
}

TEST_CASE("errors for wrong numbers of arguments and unknown sub-commands are those of Redis") {
  CHECK(check_error({"GET"}) == "-ERR wrong number of arguments for 'get' command\r\n");
  CHECK(check_error({"get", "a", "b"}) == "-ERR wrong number of arguments for 'get' command\r\n");
  CHECK(check_error({"SET", "a"}) == "-ERR wrong number of arguments for 'set' command\r\n");
  CHECK(check_error({"client"}) == "-ERR wrong number of arguments for 'client' command\r\n");
  CHECK(check_error({"CLIENT", "ID", "x"}) == "-ERR wrong number of arguments for 'client|id' command\r\n");
  CHECK(check_error({"client", "Foo"}) == "-ERR unknown subcommand 'Foo'. Try CLIENT HELP.\r\n");
  CHECK(check_error({"client", std::string(60, 'f')}) ==
        "-ERR unknown subcommand '" + std::string(60, 'f') + "'. Try CLIENT HELP.\r\n");
  CHECK(check_error({"set", "a", "b"}) == "accepted as set");
  CHECK(check_error({"Memory", "Usage", "k"}) == "accepted as memory|usage");
  CHECK(check_error({"COMMAND"}) == "accepted as command");
}

TEST_CASE("check refuses keys, values and commands over their size limits") {
  std::string key(limits::kMaxKeyBytes, 'k');
  std::string value(limits::kMaxValueBytes, 'v');
  CHECK(check_error({"set", key, value}) == "accepted as set");
  CHECK(check_error({"set", key + "k", "v"}) == "-ERR key exceeds maximum allowed size of 65535 bytes\r\n");
  CHECK(check_error({"mset", "a", "1", key + "k", "v"}) == "-ERR key exceeds maximum allowed size of 65535 bytes\r\n");
  std::string longest(limits::kMaxArgumentBytes, 'v');
  for (const std::string name : {"set", "rpush", "publish"}) {
    CHECK(check_error({name, "k", longest}) == "accepted as " + name);
    CHECK(check_error({name, "k", longest + "v"}) ==
          "-ERR string exceeds maximum allowed size (proto-max-bulk-len) of 67108864 bytes\r\n");
  }
  CHECK(check_error({"mset", "a", value, "b", value}) == "accepted as mset");
  CHECK(check_error({"mset", "a", value, "b", longest}).starts_with("-ERR command exceeds maximum allowed size of"));
  CHECK(check_error({"subscribe", value, value}) == "-ERR command exceeds maximum allowed size of 12582912 bytes\r\n");
  CHECK(check_error(Words(limits::kMaxLargeCommandArgs + 1, "del")) ==
        "-ERR command exceeds maximum allowed size of 1048576 arguments; send several smaller ones\r\n");
  CHECK(check_error(Words(limits::kMaxCommandArgs + 1, "subscribe")) ==
        "-ERR command exceeds maximum allowed size of 65536 arguments\r\n");
}

TEST_CASE("for_each_key finds the keys by first position, last position and step") {
  auto keys = [](const Words& words) {
    Words found;
    auto args = views(words);
    for_each_key(*commands().find(args[0]), args, [&](std::string_view key) { found.emplace_back(key); });
    return found;
  };
  CHECK(keys({"get", "a"}) == Words{"a"});
  CHECK(keys({"mget", "a", "b", "c"}) == Words{"a", "b", "c"});
  CHECK(keys({"mset", "a", "1", "b", "2"}) == Words{"a", "b"});
  CHECK(keys({"copy", "a", "b", "replace"}) == Words{"a", "b"});
  CHECK(keys({"dbsize"}).empty());
  CHECK(slot_of_command(*commands().find("mget"), views({"mget", "foo", "b"}), {}) == 12182);
  CHECK(slot_of_command(*commands().find("dbsize"), views({"dbsize"}), {}) == kNoSlot);
}

TEST_CASE("COMMAND INFO describes a command as Redis 7.0 does, and an unknown one with null") {
  CHECK(command_reply({"COMMAND", "INFO", "get", "nope"}) ==
        "*2\r\n*10\r\n$3\r\nget\r\n:2\r\n*2\r\n+readonly\r\n+fast\r\n:1\r\n:1\r\n:1\r\n*3\r\n+@read\r\n+@string\r\n+@"
        "fast\r\n"
        "*0\r\n*1\r\n%3\r\n$5\r\nflags\r\n*2\r\n+RO\r\n+access\r\n$12\r\nbegin_search\r\n%2\r\n$4\r\ntype\r\n$"
        "5\r\nindex\r\n"
        "$4\r\nspec\r\n%1\r\n$5\r\nindex\r\n:1\r\n$9\r\nfind_keys\r\n%2\r\n$4\r\ntype\r\n$5\r\nrange\r\n$4\r\nspec\r\n%"
        "3\r\n"
        "$7\r\nlastkey\r\n:0\r\n$7\r\nkeystep\r\n:1\r\n$5\r\nlimit\r\n:0\r\n*0\r\n_\r\n");
  CHECK(contains(command_reply({"COMMAND", "INFO", "memory"}), "$12\r\nmemory|usage\r\n:-3\r\n"));
}

TEST_CASE("COMMAND and its sub-commands count, list and document commands, and extract keys") {
  size_t top_level = 0;
  for (const CommandSpec* spec : commands().all())
    top_level += spec->name.find('|') == std::string_view::npos && !spec->is(kInternal);
  CHECK(command_reply({"COMMAND", "COUNT"}) == integer(static_cast<int64_t>(top_level)));
  CHECK(command_reply({"COMMAND"}).starts_with("*" + std::to_string(top_level) + "\r\n*10\r\n$3\r\nacl\r\n"));
  CHECK(command_reply({"COMMAND", "LIST", "FILTERBY", "PATTERN", "msetn*"}) == "*1\r\n$6\r\nmsetnx\r\n");
  CHECK(command_reply({"COMMAND", "LIST", "x"}) == "-ERR syntax error\r\n");
  CHECK(contains(command_reply({"COMMAND", "DOCS", "get", "nope"}), "%1\r\n$3\r\nget\r\n%3\r\n$7\r\nsummary\r\n"));
  CHECK(command_reply({"COMMAND", "GETKEYS", "mset", "a", "1", "b", "2"}) == "*2\r\n$1\r\na\r\n$1\r\nb\r\n");
  CHECK(command_reply({"COMMAND", "GETKEYS", "memory", "usage", "k"}) == "*1\r\n$1\r\nk\r\n");
  CHECK(command_reply({"COMMAND", "GETKEYS", "ping", "x"}) == "-ERR The command has no key arguments\r\n");
  CHECK(command_reply({"COMMAND", "GETKEYS", "nope", "x"}) == "-ERR Invalid command specified\r\n");
  CHECK(command_reply({"COMMAND", "GETKEYS", "get", "x", "y"}) ==
        "-ERR Invalid number of arguments specified for command\r\n");
  CHECK(command_reply({"COMMAND", "NOPE"}) == "-ERR unknown subcommand 'NOPE'. Try COMMAND HELP.\r\n");
}

TEST_CASE("COMMAND tells cluster clients which keys have no fixed positions") {
  CHECK(contains(command_reply({"COMMAND", "INFO", "eval"}), "+movablekeys\r\n:0\r\n:0\r\n:0\r\n"));
  CHECK(contains(command_reply({"COMMAND", "INFO", "xread"}), "+blocking\r\n+movablekeys\r\n:0\r\n:0\r\n:0\r\n"));
  CHECK(contains(command_reply({"COMMAND", "INFO", "zunionstore"}), "+movablekeys\r\n:1\r\n:1\r\n:1\r\n"));
  CHECK(command_reply({"COMMAND", "GETKEYS", "xread", "streams", "s", "0"}) == "*1\r\n$1\r\ns\r\n");
  CHECK(command_reply({"COMMAND", "GETKEYS", "eval", "return", "0"}) == "*0\r\n");
}
