// mneme import: its flags, and which way of importing they choose.
#include <fmt/format.h>

#include "cmd/common/command_line.h"
#include "cmd/common/config_file.h"
#include "cmd/common/exit_code.h"
#include "cmd/common/flags.h"
#include "cmd/common/messages.h"
#include "cmd/input/values.h"
#include "cmd/store/connect.h"
#include "cmd/store/import/compare.h"
#include "cmd/store/import/finish.h"
#include "cmd/store/import/follow/follow.h"
#include "cmd/store/import/from_files.h"
#include "cmd/store/import/from_server.h"
#include "cmd/store/import/report.h"
#include "cmd/store/import/source_files.h"
#include "cmd/store/import/users.h"
#include "cmd/store/sub_commands.h"
#include "cmd/store/tls/files.h"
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
  std::string acl_file;
  bool no_users = false;
  bool follow = false;
  bool finish = false;
  bool verify = false;
  bool dry_run = false;
  bool replace = false;
  bool skip_unknown = false;
  bool scan = false;
  bool json = false;
};

Result<RedisUrl> source_url(const ImportFlags& flags) {
  RedisUrl url = TRY(parse_redis_url(flags.urls[0]));
  if (url.password.empty()) url.password = flags.source_password;
  const net::TlsFiles& files = flags.source_tls;
  if (!url.uses_tls && !(files.authority + files.certificate + files.key).empty())
    return fail(ErrorCode::kInvalid, "the options --source-tls-* need a URL that begins with rediss://");
  if (files.certificate.empty() && !files.key.empty())
    return fail(ErrorCode::kInvalid, "--source-tls-key needs --source-tls-cert");
  return url;
}

Result<void> check_modes(const ImportFlags& flags) {
  const auto refuse = [](const char* text) { return fail(ErrorCode::kInvalid, text); };
  if (flags.finish && (flags.verify || flags.dry_run))
    return refuse("--finish goes with neither --verify nor --dry-run");
  if (flags.finish) return {};
  if (flags.urls.size() != 1) return refuse("give one URL or file, of the source; --node names the target");
  if (flags.dry_run && flags.verify)
    return refuse("--dry-run comes before an import, and --verify after it; give one of them");
  if (flags.follow && flags.replace)
    return refuse("--follow needs an empty cluster, or continues its own import; leave out --replace");
  if (flags.scan && (flags.follow || names_files(flags.urls[0])))
    return refuse("--scan is for the copy of a server without --follow");
  if (flags.follow && names_files(flags.urls[0])) return refuse("--follow needs the URL of a server, not a file");
  return {};
}

Result<void> work_on_server(const Job& job, net::EventLoop& loop, const ImportFlags& flags, UserCopier& users,
                            Report& report) {
  const RedisUrl url = TRY(source_url(flags));
  if (flags.follow && url.database)
    return fail(ErrorCode::kInvalid, "--follow copies all databases; leave the number out of the URL");
  net::TcpNetwork tcp(loop);
  std::optional<net::TlsNetwork> tls;
  if (url.uses_tls) tls.emplace(tcp, TRY(load_tls(flags.source_tls)));
  const auto to_source = [&](const env::Address& address) {
    return tls ? tls->connect(address) : tcp.connect(address);
  };
  Source source({job.scheduler, loop, to_source, job.timeout}, url);
  SourceState state = TRY(survey_source(source));
  report.masters = state.masters.size();
  job.account.source_evicts =
      std::ranges::any_of(state.masters, [](const Master& one) { return !one.eviction_policy.empty(); });
  TRY(flags.dry_run ? find_missing_commands(source, state, job.account) : job.open_target());
  if (report.has_followed) {
    // Otherwise a missing right would show only when the writers have stopped.
    if (flags.verify) TRY(with_advice(TRY(source.log_in(url.address)).call({"SCAN", "0"}), "--verify needs +scan"));
    const auto tell = [&](std::string_view text) {
      show_progress("");
      fmt::print(flags.json ? stderr : stdout, "{}\n", text);
      (void)std::fflush(stdout);
    };
    TRY(follow_source(job, source, state, users, tell));
    if (!flags.verify) TRY(users.restrict_default(job.target));
    if (job.account.late_changes == 0)
      tell(flags.verify ? "keep the clients away until the comparison has ended"
                        : "point the clients at the cluster now");
    if (flags.verify) state = TRY(survey_source(source));
  } else if (!flags.verify) {
    const Result<Exactness> copied = import_keys(job, source, state);
    TRY(job.end_copy(copied ? Result<void>() : std::unexpected(copied.error())));
    report.exactness = *copied;
    std::vector<env::Address> masters;
    std::ranges::transform(state.masters, std::back_inserter(masters), &Master::address);
    if (!flags.dry_run) TRY(users.copy(job.target, source, masters));
  }
  if (!flags.verify) return {};
  for (const Master& master : state.masters)
    if (master.function_libraries > 0)
      TRY(compare_libraries(job, TRY(libraries_in(TRY(source.dump_libraries(master.address))))));
  return compare_keys(job, [&](const TakePage& take) { return read_all_pages(source, state, take); }, url.database);
}

Result<void> connect_and_import(fiber::Scheduler& scheduler, net::EventLoop& loop, const ImportFlags& flags,
                                Report& report) {
  TRY(check_modes(flags));
  if (flags.node.contains('@')) return fail(ErrorCode::kInvalid, "--node takes HOST:PORT; use --user and --password");
  const env::Address node = TRY(parse_address_of("--node", flags.node));
  std::optional<UserLines> given_users;
  if (flags.no_users) given_users.emplace();
  if (!flags.acl_file.empty()) given_users = TRY(read_acl_file(flags.acl_file));
  UserCopier users(report.account, std::move(given_users));
  ToolNetwork network(loop);
  const auto to_node = [&](const env::Address& address) { return connect(network, address); };
  const Duration timeout = std::chrono::milliseconds(flags.timeout_ms);
  Target target({scheduler, loop, to_node, std::min(timeout, kNodeSilence)}, node, timeout);
  const Job job{scheduler,          loop,      target, report.account, timeout, flags.replace, flags.dry_run,
                flags.skip_unknown, flags.scan};
  if (flags.finish) {
    TRY(job.open_target());
    return finish_interrupted_import(job);
  }
  if (!names_files(flags.urls[0])) {
    TRY(work_on_server(job, loop, flags, users, report));
    return users.restrict_default(target);
  }
  const std::vector<std::string> paths = TRY(find_source_files(flags.urls[0]));
  report.files = paths.size();
  if (flags.verify) return compare_file(job, paths);
  TRY(import_files(job, paths));
  if (flags.dry_run) return {};
  TRY(users.copy_given(target));
  return users.restrict_default(target);
}

int exit_of_import(ErrorCode code, bool reads_files) {
  if (code == ErrorCode::kInvalid) return kUsage;
  if (code == ErrorCode::kClosed) return kInterrupted;
  const bool is_of_file = code == ErrorCode::kCorrupt || code == ErrorCode::kUnsupported ||
                          code == ErrorCode::kTooLarge || code == ErrorCode::kIo;
  return reads_files && is_of_file ? kIo : kUnavailable;
}

int run_import(const ImportFlags& flags) {
  fiber::Scheduler scheduler;
  net::EventLoop loop(scheduler);
  const Instant began = loop.now();
  Report report{
      .is_dry_run = flags.dry_run, .has_followed = flags.follow && !flags.dry_run, .has_compared = flags.verify};
  Result<void> done;
  scheduler.run(loop, nullptr, [&] { done = connect_and_import(scheduler, loop, flags, report); });
  show_progress("");
  if (!done) return complain(exit_of_import(done.error().code, report.files > 0), done.error().message);
  report.took = loop.now() - began;
  if (!flags.finish) return print_report(report, flags.json);
  fmt::print("{}\n", flags.json ? R"({"finished":true})" : "the import is finished, and clients can write");
  (void)std::fflush(stdout);
  if (report.account.gaps() == 0)
    return report.account.lacks_default_rules ? complain(kViolated, kLacksDefaultRules) : kOk;
  return complain(kViolated,
                  "the cluster lacks keys or writes of the source; --verify names them while the source runs");
}

}  // namespace

}  // namespace mneme::cmd::importing

void mneme::cmd::add_import(CLI::App& app, Run& run) {
  auto flags = std::make_shared<importing::ImportFlags>();
  CLI::App* command =
      app.add_subcommand("import", "Copy the keys of Redis or Valkey, or of their files, into a cluster");
  command->add_option("URL", flags->urls,
                      "redis://[USER:PASSWORD@]HOST[:PORT][/DATABASE]; rediss:// for TLS.\n"
                      "Or an RDB file, an append-only file or its folder; - for standard input");
  command->add_flag("--follow", flags->follow, "go on as a replica of the source, and say when the switch is safe");
  command->add_flag("--finish", flags->finish, "only end an interrupted --follow, so that clients can write");
  command->add_flag("--verify", flags->verify, "write nothing, and compare both sides; with --follow, at its end");
  command->add_flag("--dry-run", flags->dry_run, "only tell what would not work; needs no cluster");
  command->add_flag("--scan", flags->scan,
                    "ask for no snapshot, so the source does not fork; its writers must be stopped");
  command->add_flag("--skip-unknown", flags->skip_unknown, "leave out keys of types that Mneme lacks, such as JSON");
  command->add_option("--acl-file", flags->acl_file, "take the users from this file instead of the server");
  command->add_flag("--no-users", flags->no_users, "copy no users of the server");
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
      "Copies all types, databases and times to live; of a Redis Cluster, from all masters. Without\n"
      "--follow, the copy is a snapshot. If the source gives none, it must get no writes meanwhile.\n"
      "Exit codes: 0 done, 1 keys, writes or users may be missing or differ, 2 wrong arguments, 69 a side\n"
      "is unavailable or refuses, the cluster is not empty, or there is nothing to finish, 74 a file is\n"
      "damaged, 130 interrupted.\n\n"
      "Examples:\n  mneme import redis://127.0.0.1:6379\n"
      "  mneme import redis://127.0.0.1:6379/0 --node 127.0.0.1:6399 --replace");
  add_config(*command, "MNEME_IMPORT_", Configurable::kFlagsOnly);
  command->callback([flags, &run] { run = [flags] { return importing::run_import(*flags); }; });
}
