// mneme import: its flags and output.
#include <fmt/format.h>

#include <nlohmann/json.hpp>

#include "cmd/common/common.h"
#include "cmd/common/flags.h"
#include "cmd/input/credentials.h"
#include "cmd/store/connect.h"
#include "cmd/store/directory_tools.h"
#include "cmd/store/import/import.h"
#include "cmd/store/tls/files.h"
#include "core/base/printable.h"
#include "core/base/text.h"
#include "net/event_loop.h"

namespace mneme::cmd::importing {

namespace {

constexpr Duration kNodeSilence = 10s;  // longer than node::Config::request_timeout

struct ImportFlags {
  std::vector<std::string> urls;  // a list, because CLI11 would print a second URL, with its password
  std::string source_password;
  net::TlsFiles source_tls;
  std::string node = "127.0.0.1:6399";
  int64_t timeout_ms = 60'000;
  bool replace = false;
  bool json = false;
};

Result<RedisUrl> source_url(const ImportFlags& flags) {
  if (flags.urls.size() != 1) return fail(ErrorCode::kInvalid, "give one URL, of the source; --node names the target");
  RedisUrl url = TRY(parse_redis_url(flags.urls[0]));
  if (url.password.empty()) url.password = without_file_marks(flags.source_password);
  const net::TlsFiles& files = flags.source_tls;
  if (!url.uses_tls && !(files.authority + files.certificate + files.key).empty())
    return fail(ErrorCode::kInvalid, "the options --source-tls-* need a URL that begins with rediss://");
  if (files.certificate.empty() && !files.key.empty())
    return fail(ErrorCode::kInvalid, "--source-tls-key needs --source-tls-cert");
  return url;
}

Result<ImportReport> connect_and_import(fiber::Scheduler& scheduler, net::EventLoop& loop, const ImportFlags& flags) {
  const RedisUrl url = TRY(source_url(flags));
  if (flags.node.contains('@')) return fail(ErrorCode::kInvalid, "--node takes HOST:PORT; use --user and --password");
  const env::Address node = TRY(parse_address_of("--node", flags.node));
  net::TcpNetwork tcp(loop);
  std::optional<net::TlsNetwork> tls;
  if (url.uses_tls) tls.emplace(tcp, TRY(load_tls(flags.source_tls)));
  ToolNetwork network(loop);
  const auto to_source = [&](const env::Address& address) {
    return tls ? tls->connect(address) : tcp.connect(address);
  };
  const auto to_node = [&](const env::Address& address) { return connect(network, address); };
  const Duration timeout = std::chrono::milliseconds(flags.timeout_ms);
  const Source source({scheduler, loop, to_source, timeout}, url);
  Target target({scheduler, loop, to_node, std::min(timeout, kNodeSilence)}, node, timeout);
  return import_keys(scheduler, loop, source, target, {.database = url.database, .replaces = flags.replace});
}

void print_as_json(const ImportReport& report, Duration took) {
  using Object = nlohmann::ordered_json;
  const Account& account = report.account;
  Object json{{"keys", account.keys},
              {"expiring_keys", account.expiring_keys},
              {"bytes", account.bytes},
              {"databases", Object::object()},
              {"masters", report.masters},
              {"source_changes", report.source_changes ? Object(*report.source_changes) : Object()},
              {"refused_keys", account.refused_keys},
              {"refused", Object::array()},
              {"took_ms", took / 1ms}};
  for (const auto& [database, keys] : account.keys_by_database) json["databases"][std::to_string(database)] = keys;
  for (const auto& [database, name, reason] : report.refused)
    json["refused"].push_back({{"database", database}, {"key", printable(name)}, {"reason", printable(reason)}});
  fmt::print("{}\n", json.dump());
}

void print_as_text(const ImportReport& report, Duration took) {
  const Account& account = report.account;
  fmt::print("imported {} of {} from {} in {}; {} with a time to live\n", number_of(account.keys, "key"),
             format_size(account.bytes), number_of(report.masters, "server"), format_seconds(took.count()),
             grouped(account.expiring_keys));
  for (const auto& [database, keys] : account.keys_by_database)
    fmt::print("  database {}: {}\n", database, number_of(keys, "key"));
  if (report.source_changes == 0) fmt::print("the source had no writes meanwhile\n");
}

int run_import(const ImportFlags& flags) {
  fiber::Scheduler scheduler;
  net::EventLoop loop(scheduler);
  const Instant began = loop.now();
  Result<ImportReport> report;
  scheduler.run(loop, nullptr, [&] { report = connect_and_import(scheduler, loop, flags); });
  show_progress("");
  if (!report)
    return complain(report.error().code == ErrorCode::kInvalid ? kUsage : kUnavailable, report.error().message);
  (flags.json ? print_as_json : print_as_text)(*report, loop.now() - began);
  if (!report->source_changes)
    warn("the source does not tell whether it had writes meanwhile, as after a save; the copy may lack such writes");
  else if (*report->source_changes > 0)
    warn(
        fmt::format("the source had {} meanwhile, which the copy may lack; for an exact copy, stop its writers and "
                    "import into an empty cluster",
                    number_of(*report->source_changes, "change")));
  if (report->account.refused_keys == 0) return kOk;
  return complain(kViolated, fmt::format("the copy lacks {} that the warnings name; all others are imported",
                                         number_of(report->account.refused_keys, "key")));
}

}  // namespace

}  // namespace mneme::cmd::importing

void mneme::cmd::add_import(CLI::App& app, Run& run) {
  auto flags = std::make_shared<importing::ImportFlags>();
  CLI::App* command = app.add_subcommand("import", "Copy the keys of a running Redis or Valkey into a cluster");
  command->add_option("URL", flags->urls, "redis://[USER:PASSWORD@]HOST[:PORT][/DATABASE]; rediss:// for TLS")
      ->required();
  command->add_option("--node", flags->node, "HOST:PORT of any node of the cluster")
      ->envname("MNEME_NODE")
      ->capture_default_str();
  command->add_flag("--replace", flags->replace, "accept a cluster with keys, and overwrite those of the same name");
  command->add_option("--source-password", flags->source_password, "password of the source, unless the URL has it")
      ->envname("MNEME_IMPORT_SOURCE_PASSWORD");
  command->add_option("--source-tls-ca", flags->source_tls.authority, "like --tls-ca, for the source");
  command->add_option("--source-tls-cert", flags->source_tls.certificate, "like --tls-cert, for the source");
  command->add_option("--source-tls-key", flags->source_tls.key, "like --tls-key, for the source");
  command->add_option("--timeout", flags->timeout_ms, "milliseconds to wait for the source or the cluster")
      ->transform(as_milliseconds())
      ->check(CLI::Range(1, 86'400'000))
      ->capture_default_str();
  command->add_flag("--json", flags->json, "print one JSON object");
  add_password(*command);
  command->footer(
      "Copies all types, databases and times to live; of a Redis Cluster, from all masters. The copy may\n"
      "lack writes that the source gets meanwhile. After an interruption, repeat it with --replace.\n"
      "Exit codes: 0 done, 1 done without some keys that Mneme cannot hold, 2 wrong arguments,\n"
      "69 a side is unavailable or refuses, or the cluster is not empty.\n\n"
      "Examples:\n  mneme import redis://127.0.0.1:6379\n"
      "  mneme import redis://127.0.0.1:6379/0 --node 127.0.0.1:6399 --replace");
  add_config(*command, "MNEME_IMPORT_", Configurable::kFlagsOnly);
  command->callback([flags, &run] { run = [flags] { return importing::run_import(*flags); }; });
}
