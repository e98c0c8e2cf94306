#include "core/service/frontend/sexp_session.h"

#include <fmt/format.h>

#include <algorithm>
#include <deque>

#include "core/kv/replies/errors.h"
#include "core/kv/rows/command.h"
#include "core/protocol/reply_reader.h"
#include "core/protocol/request.h"
#include "core/protocol/sexp.h"
#include "core/service/admin/access/logins.h"
#include "core/service/admin/access/replication.h"
#include "core/service/admin/observe/batch_meter.h"
#include "core/service/clients/open_import.h"
#include "core/service/clients/write_admission.h"
#include "core/service/frontend/linger.h"
#include "core/transport/peers.h"

namespace mneme::node {

using protocol::Progress;
using protocol::SexpCommand;
using protocol::SexpValue;
using replica::Outcome;
using replica::Request;

namespace {

constexpr std::string_view kTooLongBeforeAuth =
    "the frame is too long before (Auth (String password)); the limit is 16384 bytes";
static_assert(limits::kMaxUnauthenticatedBytes == 16384);
constexpr std::string_view kFrameCommandsTooLong =
    "the commands of one frame exceed the maximum allowed size of 12582912 bytes";
static_assert(limits::kMaxCommandBytes == 12582912);

// The text of an error reply without '-' and line end.
std::string_view sentence(std::string_view reply) { return reply.substr(1, reply.size() - 3); }

void answer_get(protocol::SexpReplyWriter& writer, const SexpCommand& command, std::string_view reply) {
  auto parsed = protocol::parse_reply(reply);
  CHECK(parsed.has_value());
  if (parsed->elements.size() != 2) return writer.missing(command.key);
  const protocol::Reply& value = parsed->elements[1];
  if (parsed->elements[0].text == "num")
    writer.got(command.key, SexpValue::number(static_cast<int32_t>(value.integer)));
  else
    writer.got(command.key, SexpValue::string(value.text));
}

// The command of the store that does what the client wants.
Request request_for(const SexpCommand& command) {
  std::vector<std::string> words;
  switch (command.kind) {
    case SexpCommand::Kind::kSet:
      words.push_back(command.value.kind == SexpValue::Kind::kNum ? "MNEME.SETNUM" : "SET");
      break;
    case SexpCommand::Kind::kGet: words.push_back("MNEME.GETTYPED"); break;
    case SexpCommand::Kind::kDelete: words.push_back("DEL"); break;
    case SexpCommand::Kind::kAuth: return {};
  }
  words.push_back(command.key.plain());
  if (command.kind == SexpCommand::Kind::kSet) words.push_back(command.value.plain());
  return Request(words);
}

// The command whose permissions count.
const kv::CommandSpec& redis_equivalent(const kv::CommandSpec& spec) {
  return spec.group == "mneme" ? *kv::store_commands().find(spec.is(kv::kRead) ? "get" : "set") : spec;
}

// The error reply to a command that must not be sent to a shard; otherwise empty.
std::string refusal_of(Server& server, const Client& client, const Request& request) {
  std::string error;
  const kv::CommandSpec* spec = kv::store_commands().check(request.args(), error, kv::Sender::kClient, {});
  if (spec) slow_down_deletion(server.clients, *spec, request.args(), client.last_active);
  if (const auto refusal = spec ? refusal_for_room(server.clients, *spec, request.args()) : std::nullopt)
    error = fmt::format("-{}\r\n", *refusal);
  if (const auto refusal =
          spec ? refusal_for_import(server.local.map.map(), client, *spec, request.args()) : std::nullopt)
    error = fmt::format("-{}\r\n", *refusal);
  if (const auto refusal =
          spec ? refusal_for_user(server.clients, client, redis_equivalent(*spec), request.args()) : std::nullopt)
    error = fmt::format("-{}\r\n", *refusal);
  return error;
}

void put_reply(protocol::SexpReplyWriter& writer, const SexpCommand& command, const Request& request) {
  if (request.outcome == Outcome::kUnknown) return writer.unknown(request.text);
  if (request.outcome == Outcome::kNotDone) return writer.error(request.text);
  if (request.text[0] == '-') return writer.error(sentence(request.text));
  switch (command.kind) {
    case SexpCommand::Kind::kSet: return writer.saved();
    case SexpCommand::Kind::kGet: return answer_get(writer, command, request.text);
    case SexpCommand::Kind::kDelete:
      return request.text == ":1\r\n" ? writer.deleted(command.key) : writer.missing(command.key);
    case SexpCommand::Kind::kAuth: return writer.accepted();
  }
}

void execute(Server& server, Client& client, const std::vector<SexpCommand>& commands, std::string& out) {
  client.last_active = server.local.env.clock.now();
  server.clients.stats.command_rate.add(client.last_active, commands.size());
  const bool is_ready = server.local.ready && wait_for_users(server.clients, client);
  std::deque<Request> requests;
  std::vector<Request*> pending;
  size_t bytes = 0;
  for (const SexpCommand& command : commands) {
    Request& request = requests.emplace_back(request_for(command));
    if (command.kind == SexpCommand::Kind::kAuth) {
      const std::string user = command.value.plain();
      const auto refusal = log_in(server.clients, client, user.empty() ? acl::kDefaultUser : user, command.key.plain());
      request.settle(Outcome::kDone, refusal ? fmt::format("-{}\r\n", *refusal) : "+OK\r\n");
      continue;
    }
    ++client.commands;
    ++server.clients.stats.commands;
    if (const std::string refusal = refusal_of(server, client, request); !refusal.empty()) {
      request.settle(Outcome::kDone, refusal);
      continue;
    }
    pending.push_back(&request);
    bytes += kv::BatchBuilder::encoded_size(request.args());
  }
  std::string_view refusal;
  if (bytes > server.local.env.tuning.command_bytes)
    refusal = kFrameCommandsTooLong;
  else if (!is_ready)
    refusal = "the node is starting, or its cluster is being formed";
  if (!refusal.empty())
    for (Request* request : pending) request->settle(Outcome::kNotDone, refusal);
  else if (!pending.empty())
    server.router.execute(pending, {.reads = Router::Reads::kJoined, .keeps_order = true});
  BatchMeter meter(server.monitoring.latency, server.clients.stats.by_command, client,
                   server.local.env.clock.now() - client.last_active, /*bytes=*/0);
  for (const Request* request : pending) meter.add(*request->spec, *request);
  meter.finish();
  protocol::SexpReplyWriter writer(out, commands.size(), server.local.env.tuning.sexp_answer_bytes);
  for (size_t i = 0; i < commands.size(); ++i) put_reply(writer, commands[i], requests[i]);
  writer.finish();
}

}  // namespace

void serve_sexp(Server& server, Client& client, env::Stream& stream, std::string buffer) {
  std::string out;
  Buffers::Share held(server.clients.memory.buffers, stream);
  Intake::Ticket ticket(server.clients.memory.intake);
  client.last_command = "sexp";
  for (;;) {
    auto frame = protocol::next_sexp_frame(buffer);
    const size_t frame_bytes = frame.progress == Progress::kMore ? buffer.size() + frame.need : frame.consumed;
    if (server.clients.must_authenticate(client) && frame_bytes > limits::kMaxUnauthenticatedBytes)
      frame = {.progress = Progress::kError, .error = kTooLongBeforeAuth};
    if (frame.progress == Progress::kMore) {
      held.hold(buffer.size());
      held.awaits_client = false;
      ticket.wait_for_room(frame_bytes);
      held.awaits_client = true;
      held.hold(buffer.empty() ? 0 : buffer.size() + std::min(frame.need, limits::kReadChunkBytes));
      ticket.begin_read(buffer.size());
      auto got = env::read_more(stream, buffer, frame.need);
      ticket.end_read(buffer.size());
      held.awaits_client = false;
      if (!got || *got == 0) return;
      server.clients.stats.received.add(*got);
      continue;
    }
    out.clear();
    if (frame.progress == Progress::kError) {
      protocol::put_sexp_error_frame(out, frame.error);
      reuse(buffer, 0);
      held.hold(0);
      if (stream.write(as_bytes(out))) linger(server.local.env, stream);
      return;
    }
    auto commands = protocol::parse_commands(frame.body, server.local.env.tuning.sexp_answer_bytes);
    if (commands)
      execute(server, client, *commands, out);
    else
      protocol::put_sexp_error_frame(out, commands.error().message);
    ticket.leave();
    drop_consumed(buffer, frame.consumed);
    held.awaits_client = true;
    held.hold(buffer.size() + out.size());  // the answer counts until it is written
    server.clients.stats.sent.add(out.size());
    if (!stream.write(as_bytes(out))) return;
    reuse(out, limits::kKeptClientBufferBytes);
  }
}

}  // namespace mneme::node
