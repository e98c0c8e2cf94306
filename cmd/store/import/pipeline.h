// A connection to a server that speaks RESP2, on which many commands travel at once.
//
//   Pipeline pipeline = TRY(Pipeline::open(dialer, address));
//   Commands commands;
//   commands.add({"DUMP", "a"});
//   commands.add({"DUMP", "b"});
//   const std::vector<protocol::Reply> replies = TRY(pipeline.exchange(commands));
//
// client::Client cannot serve an import, which needs SELECT, MULTI, and bulk strings beyond limits::kMaxReplyBytes.
// All functions that return a Result suspend. Their errors name the server. After kUnavailable, destroy the pipeline.
#pragma once

#include <functional>
#include <map>
#include <memory>
#include <string>
#include <vector>

#include "cmd/store/import/follow/spool.h"
#include "cmd/store/import/replica/server_state.h"
#include "core/env/clock.h"
#include "core/env/network.h"
#include "core/fiber/fiber.h"
#include "core/protocol/reply_reader.h"
#include "core/protocol/request.h"

namespace mneme::cmd::importing {

struct Commands {
  std::string bytes;
  size_t count = 0;

  void add(std::span<const std::string_view> words) {
    protocol::put_command(bytes, words);
    ++count;
  }
  void add(std::initializer_list<std::string_view> words) { add(std::span(words.begin(), words.size())); }
};

struct Dialer {
  fiber::Scheduler& scheduler;
  env::Clock& clock;
  std::function<Result<std::unique_ptr<env::Stream>>(const env::Address&)> connect;
  Duration silence;  // after which a server counts as unavailable
};

inline bool is_error(const protocol::Reply& reply) { return reply.kind == protocol::Reply::Kind::kError; }

class Pipeline {
 public:
  // `dialer` must outlive the pipeline.
  static Result<Pipeline> open(const Dialer& dialer, const env::Address& address);

  // Returns one reply for each command, also error replies. With `spools`, a long bulk string is there under the
  // number of its command, and its reply has no text.
  using Spools = std::map<size_t, std::unique_ptr<Spool>>;
  Result<std::vector<protocol::Reply>> exchange(const Commands& commands, Spools* spools = nullptr);
  // Makes a refusal() of an error reply.
  Result<protocol::Reply> call(std::initializer_list<std::string_view> words);
  Result<InfoFields> info(std::string_view section = {});
  // For a connection on which replies do not follow commands. One fiber may send while another one receives.
  Result<void> send(const Commands& commands);
  Result<std::string_view> receive_bytes();  // at least one; valid until the next call
  // The first refusal() with kUnavailable among these replies, if any.
  Result<void> check_available(std::span<const protocol::Reply> replies) const;
  // kUnavailable if a later attempt may succeed, as after CLUSTERDOWN; otherwise kRefused.
  std::unexpected<Error> refusal(std::string_view error) const;

 private:
  Pipeline(const Dialer& dialer, const env::Address& address) : dialer_(&dialer), name_(env::to_string(address)) {}
  template <class Fn>
  auto in_time(Fn fn) -> decltype(fn());
  Result<protocol::Reply> receive(Spools* spools, size_t number);
  Result<protocol::Reply> receive_into(Spool& spool, size_t size);
  Result<protocol::Reply> receive_long_bulk(size_t size);
  Result<void> fill();
  std::string_view unread() const { return std::string_view(buffer_).substr(consumed_); }

  const Dialer* dialer_;
  std::string name_;
  std::unique_ptr<env::Stream> stream_;
  std::string buffer_;
  size_t consumed_ = 0;  // of buffer_
};

}  // namespace mneme::cmd::importing
