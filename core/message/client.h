// Sends requests to servers (server.h) and waits for their answers.
//
//   message::Client client(env);
//   const message::Answer<int64_t> sum = client.call(address, Add{"k", 5}, 500ms);
//   if (sum) use(*sum);
//   else if (sum.outcome() == message::Outcome::kNotDone) ...   // it is safe to send the request again
//
// Any number of fibers may call at a time. Their requests to one address share a connection, which the client makes
// when it needs one, and replaces after an error or a timeout. A request is never sent twice. Requests that overlap, or
// that follow one of unknown outcome, may be handled in any order.
#pragma once

#include <map>
#include <memory>
#include <span>
#include <vector>

#include "core/env/env.h"
#include "core/fiber/scope.h"
#include "core/message/answer.h"
#include "core/message/codec.h"
#include "core/message/frame.h"
#include "core/message/limits.h"

namespace mneme::message {

class Client {
 public:
  // `env` must outlive the client, and the client its calls.
  explicit Client(Env& env, const Limits& limits = {}) : env_(env), limits_(limits) {}

  // Suspends for at most `timeout`, which includes the time to connect. Cancellable; the outcome is unknown then.
  template <class Request>
  Answer<ReplyTo<Request>> call(const env::Address& server, const Request& request, Duration timeout) {
    Frame frame{.name = std::string(request_name<Request>()), .body = message::encode(request)};
    if (env_.trace.wants(env::Level::kDebug)) frame.description = message::describe(request);
    const Answer<std::string> answer = exchange(server, std::move(frame), timeout);
    if (!answer) return answer.no_reply();
    auto reply = decode<ReplyTo<Request>>(*answer);
    if (!reply) return unknown(fmt::format("the reply of {}: {}", to_string(server), reply.error().message));
    return std::move(*reply);
  }

  // Calls the servers in turn, each with this timeout, as long as the request is not done. So at most one executes it.
  template <class Request>
  Answer<ReplyTo<Request>> call_any(std::span<const env::Address> servers, const Request& request, Duration timeout) {
    std::string reasons;
    for (const env::Address& server : servers) {
      auto answer = call(server, request, timeout);
      if (answer.outcome() != Outcome::kNotDone) return answer;
      reasons += (reasons.empty() ? "" : "; ") + answer.no_reply().why;
    }
    return not_done(servers.empty() ? "there is no server" : reasons);
  }

  // Calls all servers at the same time, and returns their answers in the same order. Stops waiting when `enough` of
  // them are done, such as a majority; the outcomes of the calls that are left are unknown.
  template <class Request>
  std::vector<Answer<ReplyTo<Request>>> call_all(std::span<const env::Address> servers, const Request& request,
                                                 Duration timeout, size_t enough = SIZE_MAX) {
    std::vector<Answer<ReplyTo<Request>>> answers(servers.size(), unknown("enough other servers have replied"));
    size_t done = 0;
    (void)fiber::with_scope(env_.scheduler, [&](fiber::Scope& scope) {
      for (size_t i = 0; i < servers.size(); ++i)
        scope.spawn("call", [&, i] {
          answers[i] = call(servers[i], request, timeout);
          done += answers[i] ? 1 : 0;
          if (done >= enough) scope.cancel();
        });
    });
    return answers;
  }

 private:
  class Peer;
  Answer<std::string> exchange(const env::Address& server, Frame request, Duration timeout);
  std::shared_ptr<Peer> peer_at(const env::Address& server);

  Env& env_;
  Limits limits_;
  std::map<env::Address, std::shared_ptr<Peer>> peers_;  // shared with the calls that use them
};

// The replies of the requests that are done.
template <class Reply>
std::vector<Reply> replies_of(const std::vector<Answer<Reply>>& answers) {
  std::vector<Reply> replies;
  for (const Answer<Reply>& answer : answers)
    if (answer) replies.push_back(*answer);
  return replies;
}

}  // namespace mneme::message
