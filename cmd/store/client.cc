// mneme client: sends commands to a node or cluster, and prints the replies.
//
//   mneme client '((Set (String k) (Num 1)))'   S-expressions: a list of commands, sent to the given node
//   mneme client SET k 1                        one Redis command, sent to the right node by the client library
#include "core/client/client.h"

#include <fmt/format.h>
#include <unistd.h>

#include "cmd/common/command_line.h"
#include "cmd/common/config_file.h"
#include "cmd/common/exit_code.h"
#include "cmd/common/flags.h"
#include "cmd/common/messages.h"
#include "cmd/common/safe_line.h"
#include "cmd/input/credentials.h"
#include "cmd/input/values.h"
#include "cmd/store/connect.h"
#include "cmd/store/sub_commands.h"
#include "cmd/store/tool_flags.h"
#include "core/fiber/scope.h"
#include "core/protocol/first_byte.h"
#include "core/protocol/sexp.h"
#include "net/event_loop.h"
#include "net/random.h"
#include "net/trace.h"

namespace mneme::cmd {

namespace {

struct ClientFlags {
  std::string host;
  uint16_t port = 0;
  std::vector<std::string> words;  // a list of S-expressions in one word, or one Redis command
  bool session = false;
  bool raw = false;
  int64_t timeout_ms = 10'000;
};

Result<std::string> read_frame(env::Stream& stream) {
  std::string buffer;
  for (;;) {
    if (buffer == protocol::kTlsNeeded) return fail(ErrorCode::kRefused, "the node accepts only TLS; give --tls");
    auto answer = protocol::next_sexp_frame(buffer);
    if (answer.progress == protocol::Progress::kError) return fail(ErrorCode::kCorrupt, std::string(answer.error));
    if (answer.progress == protocol::Progress::kDone) return std::string(answer.body);
    uint8_t chunk[16384];
    size_t got = TRY(stream.read(chunk));
    if (got == 0) return fail(ErrorCode::kClosed, "the node closed the connection without a reply");
    buffer.append(reinterpret_cast<char*>(chunk), got);
  }
}

Result<void> authenticate(env::Stream& stream) {
  using protocol::SexpCommand;
  std::string frame;
  const SexpCommand command{SexpCommand::Kind::kAuth, protocol::SexpValue::string(password()),
                            protocol::SexpValue::string(user())};
  TRY(protocol::put_sexp_commands(frame, {&command, 1}));
  TRY(stream.write(as_bytes(frame)));
  const auto replies = TRY(protocol::parse_sexp_replies(TRY(read_frame(stream))));
  if (replies.size() == 1 && replies[0].kind == protocol::SexpReply::Kind::kAccepted) return {};
  return fail(ErrorCode::kRefused,
              (replies.empty() ? "the node rejects the password" : replies[0].text) + hint_for_rejected(password()));
}

Result<std::string> ask(fiber::Scheduler& scheduler, net::EventLoop& loop, const ClientFlags& flags) {
  const std::string& commands = flags.words[0];
  ToolNetwork network(loop);
  return fiber::with_deadline(scheduler, loop.timers(), loop.now() + std::chrono::milliseconds(flags.timeout_ms),
                              [&]() -> Result<std::string> {
                                auto stream = TRY(network.connect({flags.host, flags.port}));
                                std::string frame;
                                for (int shift : {24, 16, 8, 0})
                                  frame += static_cast<char>(commands.size() >> shift & 0xff);
                                frame += commands;
                                if (!password().empty() || !user().empty()) TRY(authenticate(*stream));
                                TRY(stream->write(as_bytes(frame)));
                                return read_frame(*stream);
                              });
}

int run_list(const ClientFlags& flags) {
  const std::string& commands = flags.words[0];
  if (auto parsed = protocol::parse_commands(commands); !parsed)
    return complain(kUsage, fmt::format("{}; write a list such as '((Set (String k) (Num 1)) (Get (String k)))'",
                                        parsed.error().message));
  int exit = kOk;
  fiber::Scheduler scheduler;
  net::EventLoop loop(scheduler);
  scheduler.run(loop, nullptr, [&] {
    auto answer = ask(scheduler, loop, flags);
    if (!answer) {
      exit = complain(kUnavailable, fmt::format("{}:{}: {}", flags.host, flags.port, answer.error().message));
      return;
    }
    fmt::print("{}\n", flags.raw ? *answer : safe_line(*answer));
    auto replies = protocol::parse_sexp_replies(*answer);
    if (!replies) {
      exit = complain(kUnavailable, replies.error().message);
      return;
    }
    for (auto& reply : *replies)
      if (reply.kind == protocol::SexpReply::Kind::kError || reply.kind == protocol::SexpReply::Kind::kUnknown)
        exit = kViolated;
  });
  return exit;
}

// --- Redis commands, through the client library

// The disk of a program that stores nothing. All calls fail.
class NoDisk final : public env::Disk {
 public:
  Result<std::unique_ptr<env::File>> open(const std::string&, env::OpenMode) override { return none(); }
  Result<std::vector<std::string>> list(const std::string&) override { return none(); }
  Result<void> make_dir(const std::string&) override { return none(); }
  Result<void> rename(const std::string&, const std::string&) override { return none(); }
  Result<void> remove(const std::string&) override { return none(); }
  Result<void> sync_dir(const std::string&) override { return none(); }
  Result<std::unique_ptr<env::DirectoryLock>> lock(const std::string&) override { return none(); }

 private:
  static std::unexpected<Error> none() { return fail(ErrorCode::kUnsupported, "`mneme client` has no disk"); }
};

// Like safe_line(), but keeps tabs and line breaks, LF or CR LF: a value or the reply to INFO may be a document.
std::string safe_lines(std::string_view text) {
  std::string out;
  for (;;) {
    const size_t end = std::min(text.find_first_of("\t\n"), text.size());
    const size_t kept = end > 0 && text.substr(end - 1).starts_with("\r\n") ? end - 1 : end;
    out += safe_line(text.substr(0, kept));
    if (end == text.size()) return out;
    out += text.substr(kept, end + 1 - kept);
    text.remove_prefix(end + 1);
  }
}

// Prints a reply like redis-cli without a terminal: one line for each element of a list, and an empty line for null.
void print(const protocol::Reply& reply, bool raw, bool is_element = false) {
  using Kind = protocol::Reply::Kind;
  if (reply.kind == Kind::kInteger)
    fmt::print("{}\n", reply.integer);
  else if (reply.elements.empty() && !is_element && !::isatty(STDOUT_FILENO))
    fmt::print("{}\n", reply.text);  // a script or a file gets a single value exactly
  else if (reply.elements.empty())
    fmt::print("{}\n", raw ? reply.text : is_element ? safe_line(reply.text) : safe_lines(reply.text));
  for (const protocol::Reply& element : reply.elements) print(element, raw, true);
}

int show(const client::Answer& answer, bool raw) {
  switch (answer.outcome) {
    case client::Outcome::kNotDone:
      return complain(kUnavailable, fmt::format("the command was not executed: {}", answer.why));
    case client::Outcome::kUnknown:
      return complain(
          kViolated,
          fmt::format("the outcome is unknown; the command may have been executed, or may still be: {}", answer.why));
    case client::Outcome::kDone: break;
  }
  auto reply = answer.reply();
  if (!reply) return complain(kUnavailable, reply.error().message);
  if (answer.is_error()) {
    const bool needs_password = reply->text.starts_with("NOAUTH ");
    return complain(kViolated, reply->text + (needs_password ? " Give --password-file, or set MNEME_PASSWORD." : ""));
  }
  print(*reply, raw);
  return kOk;
}

int run_command(const ClientFlags& flags) {
  const std::vector<std::string_view> args(flags.words.begin(), flags.words.end());
  if (std::string why = client::why_refused(args); !why.empty())
    return complain(kUsage, fmt::format("{}; use redis-cli for such a command", why));
  int exit = kOk;
  fiber::Scheduler scheduler;
  net::EventLoop loop(scheduler);
  ToolNetwork network(loop);
  net::SystemRandom random;
  net::StderrTrace trace(loop, env::Level::kError);
  NoDisk disk;
  Env env{scheduler, loop, network, disk, random, trace};
  client::Options options{.seeds = {{flags.host, flags.port}},
                          .sessions = flags.session,
                          .timeout = std::chrono::milliseconds(flags.timeout_ms)};
  scheduler.run(loop, nullptr, [&] {
    // The client library retries until its time limit, also after a wrong password or certificate.
    if (!password().empty() || !user().empty() || uses_tls()) {
      const auto checked = fiber::with_deadline(scheduler, loop.timers(),
                                                loop.now() + std::min(options.timeout, options.connect_timeout),
                                                [&] { return connect(network, options.seeds.front()); });
      if (!checked && denies_access(checked.error())) {
        exit = complain(kUnavailable, fmt::format("the command was not executed: {}: {}",
                                                  env::to_string(options.seeds.front()), checked.error().message));
        return;
      }
    }
    options.password = password();
    options.user = user();
    auto ended = client::with_client(env, std::move(options),
                                     [&](client::Client& client) { exit = show(client.call(args), flags.raw); });
    CHECK(ended.has_value());
  });
  return exit;
}

int run_client(ClientFlags flags, const Result<env::Address>& address) {
  if (!address) return complain(kUsage, address.error().message);
  flags.host = address->host;
  flags.port = address->port;
  const std::string& first = flags.words[0];
  const size_t begin = first.find_first_not_of(" \t\r\n");
  const bool list = flags.words.size() == 1 && begin != std::string::npos && first[begin] == '(';
  return list ? run_list(flags) : run_command(flags);
}

}  // namespace

void add_client(CLI::App& app, Run& run) {
  auto flags = std::make_shared<ClientFlags>();
  CLI::App* client = app.add_subcommand("client", "Send commands to a node or cluster, and print the replies");
  const auto address = add_node_address(*client);
  client->add_option("--timeout", flags->timeout_ms, "time limit in milliseconds")
      ->transform(as_milliseconds())
      ->check(CLI::Range(1, 3'600'000))
      ->capture_default_str();
  add_password(*client);
  client->add_flag("--session", flags->session, "number the command, so that a retry never executes a write twice");
  client->add_flag("--raw", flags->raw, "print the exact bytes of replies, without escapes for control characters");
  client->add_option("COMMANDS", flags->words, "a list of S-expressions, or the name and arguments of one command")
      ->required();
  add_config(*client, "MNEME_CLIENT_", Configurable::kFlagsOnly);
  client->footer(
      "Examples:\n  mneme client '((Set (String city) (String Oslo)) (Get (String city)))'\n"
      "  mneme client -p 7001 SET city Oslo");
  client->callback([flags, address, &run] { run = [flags, address] { return run_client(*flags, address()); }; });
}

}  // namespace mneme::cmd
