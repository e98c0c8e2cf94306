#include "cmd/store/import/pipeline.h"

#include <fmt/format.h>

#include <utility>

#include "core/base/limits.h"
#include "core/base/printable.h"
#include "core/client/outcome.h"
#include "core/fiber/scope.h"
#include "core/kv/text.h"

namespace mneme::cmd::importing {

using protocol::Reply;

namespace {

constexpr size_t kMaxBulkHeaderBytes = 24;
constexpr size_t kMaxBulkBytes = size_t{1} << 32;

// 0 unless `bytes` begin with the whole first line of a bulk string.
size_t announced_bulk_size(std::string_view bytes) {
  const size_t end = bytes.substr(0, kMaxBulkHeaderBytes).find("\r\n");
  if (!bytes.starts_with('$') || end == std::string_view::npos) return 0;
  return std::max<int64_t>(kv::parse_integer(bytes.substr(1, end - 1)).value_or(0), 0);
}

}  // namespace

template <class Fn>
auto Pipeline::in_time(Fn fn) -> decltype(fn()) {
  env::Clock& clock = dialer_->clock;
  auto result = fiber::with_deadline(dialer_->scheduler, clock.timers(), clock.now() + dialer_->silence, fn);
  if (result) return result;
  const auto& [code, message] = result.error();
  if (code == ErrorCode::kTimeout) return fail(ErrorCode::kUnavailable, name_ + " does not answer");
  return fail(ErrorCode::kUnavailable, message.contains(name_) ? message : name_ + ": " + message);
}

Result<Pipeline> Pipeline::open(const Dialer& dialer, const env::Address& address) {
  Pipeline pipeline(dialer, address);
  pipeline.stream_ = TRY(pipeline.in_time([&] { return dialer.connect(address); }));
  return pipeline;
}

Result<void> Pipeline::send(const Commands& commands) {
  const std::string_view bytes = commands.bytes;
  // In chunks, so that the timeout is for silence and not for a slow network.
  for (size_t at = 0; at < bytes.size(); at += limits::kReadChunkBytes)
    TRY(in_time([&] { return stream_->write(as_bytes(bytes.substr(at, limits::kReadChunkBytes))); }));
  return {};
}

Result<std::string_view> Pipeline::receive_bytes() {
  if (unread().empty()) TRY(fill());
  return std::string_view(buffer_).substr(std::exchange(consumed_, buffer_.size()));
}

Result<void> Pipeline::check_available(std::span<const Reply> replies) const {
  for (const Reply& reply : replies)
    if (is_error(reply) && refusal(reply.text).error().code == ErrorCode::kUnavailable) return refusal(reply.text);
  return {};
}

Result<std::vector<Reply>> Pipeline::exchange(const Commands& commands, Spools* spools) {
  TRY(send(commands));
  std::vector<Reply> replies(commands.count);
  for (size_t number = 0; number < replies.size(); ++number) replies[number] = TRY(receive(spools, number));
  return replies;
}

Result<Reply> Pipeline::call(std::initializer_list<std::string_view> words) {
  Commands command;
  command.add(words);
  std::vector<Reply> replies = TRY(exchange(command));
  if (is_error(replies[0])) return refusal(replies[0].text);
  return std::move(replies[0]);
}

Result<InfoFields> Pipeline::info(std::string_view section) {
  return parse_info(TRY(section.empty() ? call({"INFO"}) : call({"INFO", section})).text);
}

std::unexpected<Error> Pipeline::refusal(std::string_view error) const {
  const client::Verdict verdict = client::judge(fmt::format("-{}", error));
  const bool is_final =
      verdict == client::Verdict::kDone || verdict == client::Verdict::kExpired || error.starts_with("NOPERM");
  return fail(is_final ? ErrorCode::kRefused : ErrorCode::kUnavailable,
              fmt::format("{} answers \"{}\"", name_, printable(error, limits::kMaxReasonBytes)));
}

Result<Reply> Pipeline::receive(Spools* spools, size_t number) {
  for (protocol::ReplyParser parser;;) {
    const size_t size = announced_bulk_size(unread());
    if (spools != nullptr && size > Spool::kLeastBytes)
      return receive_into(*((*spools)[number] = std::make_unique<Spool>()), size);
    if (size > limits::kReadChunkBytes) return receive_long_bulk(size);
    const auto step = parser.next(unread());
    if (step.progress == protocol::Progress::kError)
      return fail(ErrorCode::kUnavailable, name_ + " does not speak the protocol of Redis");
    if (step.progress == protocol::Progress::kDone) {
      const std::string_view bytes = unread().substr(0, step.length);
      consumed_ += step.length;
      return protocol::parse_reply(bytes);
    }
    TRY(fill());
  }
}

Result<Reply> Pipeline::receive_into(Spool& spool, size_t size) {
  consumed_ += unread().find('\n') + 1;
  for (;;) {
    const std::string_view bytes = unread().substr(0, size);
    TRY(spool.append(bytes));
    consumed_ += bytes.size();
    size -= bytes.size();
    if (unread().size() >= 2) break;
    TRY(fill());
  }
  consumed_ += 2;
  TRY(spool.finish());
  return Reply{.kind = Reply::Kind::kBulk};
}

// The buffer becomes the reply, which saves a copy.
Result<Reply> Pipeline::receive_long_bulk(size_t size) {
  if (size > kMaxBulkBytes)
    return fail(ErrorCode::kUnavailable,
                fmt::format("{} sends a value of {} bytes, and the limit is {}", name_, size, kMaxBulkBytes));
  consumed_ += unread().find('\n') + 1;
  while (unread().size() < size + 2) TRY(fill());
  buffer_.erase(0, std::exchange(consumed_, 0));
  Reply reply{.kind = Reply::Kind::kBulk, .text = std::exchange(buffer_, buffer_.substr(size + 2))};
  reply.text.resize(size);
  return reply;
}

Result<void> Pipeline::fill() {
  buffer_.erase(0, std::exchange(consumed_, 0));
  if (TRY(in_time([&] { return env::read_more(*stream_, buffer_, limits::kReadChunkBytes); })) == 0)
    return fail(ErrorCode::kUnavailable, name_ + " has closed the connection");
  return {};
}

}  // namespace mneme::cmd::importing
