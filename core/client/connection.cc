#include "core/client/connection.h"

#include <fmt/format.h>

#include <utility>

#include "core/base/printable.h"
#include "core/client/outcome.h"
#include "core/fiber/scope.h"
#include "core/store/limits.h"

namespace mneme::client {

using protocol::Reply;

namespace {

constexpr size_t kMaxBulkHeaderBytes = 24;
constexpr size_t kMaxBulkBytes = size_t{1} << 32;

// Returns 0 unless `bytes` begin with the whole first line of a bulk string.
size_t announced_bulk_size(std::string_view bytes) {
  const size_t end = bytes.substr(0, kMaxBulkHeaderBytes).find("\r\n");
  if (!bytes.starts_with('$') || end == std::string_view::npos) return 0;
  return std::max<int64_t>(parse_integer(bytes.substr(1, end - 1)).value_or(0), 0);
}

// Fails with kClosed if the stream ends before the reply, and with kInvalid if the reply is malformed.
Result<Reply> ask(env::Stream& stream, const std::vector<std::string_view>& words) {
  TRY(stream.write(as_bytes(Commands().add(words).bytes)));
  std::string buffer;
  for (protocol::ReplyParser parser;;) {
    auto step = parser.next(buffer);
    if (step.progress == protocol::Progress::kError) return std::unexpected(std::move(step.error));
    if (step.progress == protocol::Progress::kDone) return protocol::parse_reply({buffer.data(), step.length});
    if (TRY(env::read_more(stream, buffer, step.need)) == 0)
      return fail(ErrorCode::kClosed, "the node closed the connection without a reply");
  }
}

}  // namespace

std::vector<std::string_view> auth_command(std::string_view password, std::string_view user) {
  if (user.empty()) return {"AUTH", password};
  return {"AUTH", user, password};
}

Result<void> give_password(env::Stream& stream, std::string_view password, std::string_view user) {
  const Result<Reply> reply = ask(stream, auth_command(password, user));
  if (!reply && reply.error().code != ErrorCode::kInvalid) return std::unexpected(reply.error());
  if (reply && reply->kind == Reply::Kind::kSimple) return {};
  const std::string& why = reply ? reply->text : reply.error().message;
  if (why.starts_with("DENIED ")) return fail(ErrorCode::kUnsupported, why);
  if (is_transient(why)) return fail(ErrorCode::kUnavailable, why);
  return fail(ErrorCode::kRefused, "the node rejects the password: " + why);
}

template <class Fn>
auto Connection::in_time(Fn fn) -> decltype(fn()) {
  env::Clock& clock = dialer_->clock;
  auto result = fiber::with_deadline(dialer_->scheduler, clock.timers(), clock.now() + dialer_->silence, fn);
  if (result || dialer_->keeps_errors) return result;
  const auto& [code, message] = result.error();
  if (code == ErrorCode::kTimeout) return fail(ErrorCode::kUnavailable, name_ + " does not answer");
  return fail(ErrorCode::kUnavailable, message.contains(name_) ? message : name_ + ": " + message);
}

Result<Connection> Connection::open(const Dialer& dialer, const env::Address& address) {
  Connection connection(dialer, address);
  connection.stream_ = TRY(connection.in_time([&] { return dialer.connect(address); }));
  return connection;
}

Result<void> Connection::send(const Commands& commands) {
  const std::string_view bytes = commands.bytes;
  // In chunks, so that the timeout is for silence and not for a slow network.
  for (size_t at = 0; at < bytes.size(); at += limits::kReadChunkBytes)
    TRY(in_time([&] { return stream_->write(as_bytes(bytes.substr(at, limits::kReadChunkBytes))); }));
  return {};
}

Result<std::string_view> Connection::receive_bytes() {
  if (unread().empty()) TRY(fill());
  return std::string_view(buffer_).substr(std::exchange(consumed_, buffer_.size()));
}

Result<void> Connection::check_available(std::span<const Reply> replies) const {
  for (const Reply& reply : replies)
    if (is_error(reply) && is_transient(reply.text)) return refusal(reply.text);
  return {};
}

Result<std::vector<Reply>> Connection::exchange(const Commands& commands, const ChooseSink& choose_sink) {
  TRY(send(commands));
  std::vector<Reply> replies(commands.count);
  for (size_t number = 0; number < replies.size(); ++number) replies[number] = TRY(next_reply(choose_sink, number));
  return replies;
}

Result<void> Connection::give_up_order() {
  TRY(send(Commands().add({"CLIENT", "NO-ORDER", "ON"})));
  TRY(receive_any());
  return {};
}

Result<Reply> Connection::receive() {
  Reply reply = TRY(receive_any());
  if (is_error(reply)) return refusal(reply.text);
  return reply;
}

Result<Reply> Connection::call(std::initializer_list<std::string_view> words) {
  TRY(send(Commands().add(words)));
  return receive();
}

std::unexpected<Error> Connection::refusal(std::string_view error) const {
  return fail(is_transient(error) ? ErrorCode::kUnavailable : ErrorCode::kRefused,
              fmt::format("{} answers \"{}\"{}", name_, printable(error, limits::kMaxReasonBytes),
                          dialer_->advice_for != nullptr ? dialer_->advice_for(error) : ""));
}

std::unexpected<Error> Connection::wrong_reply() const {
  if (!dialer_->is_strict) return fail(ErrorCode::kUnavailable, name_ + " does not speak the protocol of Redis");
  return fail(ErrorCode::kRefused, name_ + " does not answer like a node of this release of Mneme");
}

Result<Reply> Connection::next_reply(const ChooseSink& choose_sink, size_t number) {
  for (protocol::ReplyParser parser;;) {
    if (const size_t size = announced_bulk_size(unread()); size > limits::kReadChunkBytes && !dialer_->is_strict)
      return next_long_bulk(size, choose_sink ? choose_sink(number, size) : Sink());
    const auto step = parser.next(unread());
    if (step.progress == protocol::Progress::kError) return wrong_reply();
    if (step.progress == protocol::Progress::kDone) {
      Result<Reply> reply = protocol::parse_reply(unread().substr(0, step.length));
      consumed_ += step.length;
      if (!reply && dialer_->is_strict) return wrong_reply();
      return reply;
    }
    TRY(fill());
  }
}

// Bypasses ReplyParser, which needs the whole reply in the buffer and accepts only limits::kMaxScriptReplyBytes.
Result<Reply> Connection::next_long_bulk(size_t size, const Sink& sink) {
  if (!sink && size > kMaxBulkBytes)
    return fail(ErrorCode::kUnavailable,
                fmt::format("{} sends a value of {} bytes, and the limit is {}", name_, size, kMaxBulkBytes));
  Reply reply{.kind = Reply::Kind::kBulk};
  consumed_ += unread().find('\n') + 1;
  for (;;) {
    const std::string_view chunk = unread().substr(0, size);
    if (sink)
      TRY(sink(chunk));
    else
      reply.text += chunk;
    consumed_ += chunk.size();
    size -= chunk.size();
    if (unread().size() >= 2) break;  // the final CR LF
    TRY(fill());
  }
  consumed_ += 2;
  return reply;
}

Result<void> Connection::fill() {
  buffer_.erase(0, std::exchange(consumed_, 0));
  return in_time([&]() -> Result<void> {
    if (TRY(env::read_more(*stream_, buffer_, limits::kReadChunkBytes)) > 0) return {};
    return fail(ErrorCode::kClosed, name_ + " has closed the connection");
  });
}

}  // namespace mneme::client
