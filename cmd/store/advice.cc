#include "cmd/store/advice.h"

#include <fnmatch.h>

#include <CLI/CLI.hpp>
#include <algorithm>
#include <ranges>

#include "cmd/input/redis_conf.h"

namespace mneme::cmd {

namespace {

// `commands` and `words` are patterns of the shell, separated by '|'. The word "(missing)" stands for a required
// argument that is missing. Words other than options match in any case.
struct Hint {
  std::string_view commands;
  std::string_view words;
  std::string_view advice;
};

constexpr std::string_view kTools =
    "mneme status|mneme cluster*|mneme backup|mneme restore|mneme import|mneme export|mneme client|mneme bench";

// The first row that matches counts.
constexpr Hint kHints[] = {
    {"mneme", "server|serve|start|run|--port|--bind|--dir|--listen|--data|--config", "`mneme node` runs a server"},
    {"mneme", "*.conf|*.toml", "write `mneme node --config FILE`"},
    {"mneme", "cli|shell|connect", "use redis-cli -p 6399, or `mneme client` for one command"},
    {"mneme", "-h|-p|-a|ping|get|set|del|keys|scan|info|dbsize|config|flushall",
     "`mneme client` sends a command, as in `mneme client -p 6399 PING`"},
    {"mneme", "-v", "write --version"},
    {"mneme", "benchmark", "write 'bench'"},
    {"mneme", "stop|shutdown", "SIGTERM or Ctrl-C stops a node in order"},
    {"mneme", "save|bgsave|dump", "`mneme backup` makes a backup, and `mneme export` an RDB file"},
    {"mneme", "migrate|load", "`mneme import` copies the keys of Redis, or of an RDB file"},
    {"mneme", "--cluster", "`mneme cluster` shows and changes a cluster"},
    {"mneme", "sentinel", "every node answers as a Sentinel, too"},

    {"mneme node", "--port|-p|--bind|--host|-h|[0-9]*", "write --listen HOST:PORT, such as --listen 127.0.0.1:7000"},
    {"mneme node", "--tls-port", "--tls-cert turns on TLS at the port of --listen"},
    {"mneme node", "--dir", "write --data"},
    {"mneme node", "*.conf|*.toml", "write --config in front of the file"},
    {"mneme node", "--password|--pass|-a", "write --password-file FILE, or --requirepass"},
    {"mneme node", "--masterauth|--primaryauth", "nodes recognise each other by --secret-file"},
    {"mneme node", "--protected-mode", "--no-auth allows clients on other machines without a password"},
    {"mneme node", "--daemonize|--pidfile|--logfile|-d",
     "a node stays in the foreground and logs to stderr; the package has a service for systemd"},
    {"mneme node", "--loglevel", "write --log"},
    {"mneme node", "--io-threads", "write --threads"},
    {"mneme node", "--appendfsync", "every write is durable without options"},
    {"mneme node", "--dbfilename|--appendfilename|*.rdb|*.aof", "`mneme import FILE` loads a file into a running node"},
    {"mneme node", "--replicaof|--slaveof", kHowToJoin},
    {"mneme node", "--cluster-enabled|--cluster-config-file", kHowToFound},

    {"mneme cluster", "create", kHowToFound},
    {"mneme cluster", "add-node|meet|join|replicate", kHowToJoin},
    {"mneme cluster", "info|nodes|slots|shards|check", "write 'status'"},
    {"mneme cluster", "del-node|forget", "write 'remove', or 'replace' for a dead node"},
    {"mneme cluster", "failover", "failovers are automatic, and 'transfer' chooses a leader"},
    {"mneme cluster", "fix", "write 'rebalance', or 'recover' if a majority is lost"},
    {"mneme cluster init", "--cluster*|--replicas|--copies|--shards|--nodes|--id|*:[0-9]*", kHowToFound},
    {"mneme cluster add", "(missing)|--cluster-*|--join|*:[0-9]*", kHowToJoin},

    {"mneme client", "(missing)", "this tool has no prompt; for one, use redis-cli -p 6399"},
    {"mneme client", "-c", "leave it out, because every node serves all keys"},
    {"mneme client", "--rdb", "`mneme export FILE` writes an RDB file"},
    {"mneme client", "--cluster", "`mneme cluster` shows and changes a cluster"},
    {"mneme client", "-n|-s|-x|-r|-i|-3|--scan|--pipe|--eval|--bigkeys|--memkeys|--stat|--latency|--csv|--json",
     "use redis-cli for that"},

    {"mneme bench", "-c", "write --clients"},
    {"mneme bench", "-n", "write --requests"},
    {"mneme bench", "-d", "write --size"},
    {"mneme bench", "-P", "write --pipeline"},
    {"mneme bench", "-r", "write --keys"},
    {"mneme bench", "-t", "write --mix, or use redis-benchmark for other commands than SET and GET"},
    {"mneme bench", "-q|--csv", "--json prints the result for programs"},

    {"mneme import", "-h|-p|--host|--port", "the source is redis://HOST:PORT, and the target is --node HOST:PORT"},
    {kTools, "-h|-p|--host|--port|-u|--url|--uri|redis*://*", "write --node HOST:PORT"},
    {kTools, "*:[0-9]*", "write --node in front of the address"},
    {kTools, "--pass|--requirepass|--askpass", "write --password-file FILE, or --password"},
    {kTools, "--cacert", "write --tls-ca"},
    {kTools, "--cert", "write --tls-cert"},
    {kTools, "--key", "write --tls-key"},
    {"mneme client", "-[!-]*", "if it is an argument, write -- in front of the command"},
};

bool matches_one_of(std::string_view patterns, const std::string& text) {
  const int flags = text.starts_with('-') ? 0 : FNM_CASEFOLD;
  return std::ranges::any_of(std::views::split(patterns, '|'), [&](const auto& pattern) {
    return ::fnmatch(std::string(pattern.begin(), pattern.end()).c_str(), text.c_str(), flags) == 0;
  });
}

// Returns "mneme cluster add", under whichever name the program was called.
std::string path_of(const CLI::App& command) {
  return command.get_parent() != nullptr ? path_of(*command.get_parent()) + " " + command.get_name() : "mneme";
}

}  // namespace

std::string advice_for_redis_users(const CLI::App& command, std::string_view word) {
  const std::string path = path_of(command);
  const std::string text(word.empty() ? "(missing)" : word);
  for (const Hint& hint : kHints)
    if (matches_one_of(hint.commands, path) && matches_one_of(hint.words, text)) return std::string(hint.advice);
  return path == "mneme node" && word.starts_with("--") ? advice_on_directive(word.substr(2)) : "";
}

}  // namespace mneme::cmd
