#include "cmd/store/import/follow/master_link.h"

#include <fmt/format.h>
#include <unistd.h>

#include <sstream>

#include "core/base/printable.h"

namespace mneme::cmd::importing {

bool has_sentinels(Connection& server) {
  const Result<protocol::Reply> reply = server.call({"PUBSUB", "NUMSUB", "__sentinel__:hello"});
  return reply && reply->elements.size() == 2 && reply->elements[1].integer > 0;
}

MasterLink::~MasterLink() {
  if (file_ >= 0) ::close(file_);
}

Result<Position> MasterLink::start(fiber::Scope& scope, const Position& from, Greeting asked) {
  Commands greeting;  // older masters refuse what they do not know
  greeting.add({"REPLCONF", "capa", "eof", "capa", "psync2"});
  greeting.add({"REPLCONF", "version", "9.0.0"});  // otherwise Valkey sends no fields that expire
  // Sentinel remembers each replica for ever, unless its port is invalid. But Lettuce fails on such a port in INFO.
  if (asked.is_under_sentinel) greeting.add({"REPLCONF", "listening-port", "-1"});
  if (asked.wants_only_snapshot) greeting.add({"REPLCONF", "rdb-only", "1"});
  TRY(master_->exchange(greeting));
  Commands psync;
  if (from.history.empty())
    psync.add({"PSYNC", "?", "-1"});
  else
    psync.add({"PSYNC", from.history, std::to_string(from.offset + 1)});
  TRY(master_->send(psync));
  scope.spawn_daemon("receive", [this] {
    receiving_ = fiber::with_scope(job_.scheduler, [this](fiber::Scope& inner) {
      inner.spawn_daemon("acknowledge", [this] { return keep_alive(); });
      return receive();
    });
    master_.reset();
    arrived_.notify_all();
  });
  const std::string line = TRY(next_line());
  std::istringstream words(line);
  std::string verb;
  Position next = from;
  words >> verb >> next.history;
  has_snapshot_ = verb == "+FULLRESYNC" && words >> next.offset;
  is_accepted_ = has_snapshot_ || verb == "+CONTINUE";
  if (is_accepted_) return next;
  const std::string answer = fmt::format("the source answers PSYNC with \"{}\"", printable(line.substr(1), 200));
  if (verb == "-LOADING" || verb == "-NOMASTERLINK" || verb == "-BUSY") return fail(ErrorCode::kUnavailable, answer);
  if (asked.wants_only_snapshot) return fail(ErrorCode::kRefused, answer);
  return fail(ErrorCode::kRefused,
              answer + "; allow +psync +replconf, or stop its writers and import without --follow");
}

// A master sends empty lines while it saves.
Result<std::string> MasterLink::next_line() {
  for (;;)
    if (const std::string_view line = TRY(in_.line()); !line.empty()) return std::string(line);
}

// The file follows "$" and its size, or stands between "$EOF:" with a mark and the same mark again.
Result<void> MasterLink::read_snapshot(const std::function<Result<void>()>& read) {
  constexpr std::string_view kMarked = "$EOF:";
  const std::string header = TRY(next_line());
  if (!header.starts_with('$')) return fail(ErrorCode::kRefused, "the source sends no copy: " + printable(header, 200));
  const uint64_t begin = in_.offset();
  TRY(read());
  if (header.starts_with(kMarked) ? header.ends_with(TRY(in_.take(header.size() - kMarked.size())))
                                  : header == fmt::format("${}", in_.offset() - begin))
    return {};
  return fail(ErrorCode::kCorrupt, "the source's copy does not end where it should");
}

Result<void> MasterLink::keep_alive() {
  Commands ack;
  ack.add({"REPLCONF", "ACK", "0"});
  for (; blocker_.empty(); job_.clock.sleep_for(job_.scheduler, 100ms))
    if (is_accepted_) (void)master_->send(ack);  // receive() notices a broken connection
  return fail(ErrorCode::kUnavailable, blocker_);
}

bool MasterLink::await_bytes(Duration timeout) {
  const auto wait = [this]() -> Result<void> {
    arrived_.wait_until([this] { return in_.has_buffered() || has_queued() || !receiving_; });
    return {};
  };
  return fiber::with_deadline(job_.scheduler, job_.clock.timers(), job_.clock.now() + timeout, wait).has_value();
}

Result<void> MasterLink::receive() {
  for (;;) {
    const std::string_view bytes = TRY(master_->receive_bytes());
    if (!has_queued() && write_at_ > Spool::kLeastBytes && ::ftruncate(file_, 0) == 0) read_at_ = write_at_ = 0;
    TRY(write_temporary(file_, write_at_, bytes));
    write_at_ += bytes.size();
    arrived_.notify_all();
  }
}

Result<size_t> MasterLink::pull(std::span<char> into) {
  arrived_.wait_until([this] { return has_queued() || !receiving_; });
  is_exhausted_ = !has_queued();
  if (is_exhausted_) return std::unexpected(receiving_.error());
  const ssize_t read =
      ::pread(file_, into.data(), std::min<uint64_t>(into.size(), write_at_ - read_at_), static_cast<off_t>(read_at_));
  if (read <= 0) return fail(ErrorCode::kIo, "a temporary file cannot be read");
  read_at_ += static_cast<uint64_t>(read);
  return read;
}

}  // namespace mneme::cmd::importing
