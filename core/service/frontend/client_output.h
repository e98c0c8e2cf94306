// The output of a Redis client, in order and in its RESP version: replies, and the messages of subscriptions,
// client-side caching and MONITOR.
//
//   const bool is_wanted = output.expect_reply();   // for each command of a batch; messages wait from now on
//   if (is_wanted) output.append(reply, version);   // when the batch is executed
//   output.end_replies();                           // appends the messages
//   if (!output.send(scope)) ...                    // the connection is closed
#pragma once

#include <string>
#include <utility>

#include "core/service/clients/clients.h"
#include "core/service/frontend/reply_sender.h"

namespace mneme::node {

class ClientOutput {
 public:
  // Sets Client::subscriber for its own lifetime.
  ClientOutput(Clients& clients, Subscriptions& subscriptions, Client& client, env::Stream& stream);
  ~ClientOutput() { client_.subscriber = nullptr; }
  ClientOutput(const ClientOutput&) = delete;
  ClientOutput& operator=(const ClientOutput&) = delete;

  // While this object exists, messages are also sent between the client's commands, by a fiber in `scope`.
  class Pushing {
   public:
    Pushing(ClientOutput& output, fiber::Scope& scope);
    ~Pushing() { output_.subscriber_.on_push = nullptr; }
    Pushing(const Pushing&) = delete;
    Pushing& operator=(const Pushing&) = delete;

   private:
    ClientOutput& output_;
  };

  // The modes of CLIENT REPLY.
  void turn_replies_on() { silent_ = skip_next_ = false; }
  void turn_replies_off() { silent_ = true; }
  void skip_next_reply() { skip_next_ = true; }

  bool wants_next_reply() const { return !skip_next_ && !silent_; }
  // Returns false if the client has turned this reply off.
  bool expect_reply() {
    expects_replies_ = true;
    return !std::exchange(skip_next_, false) && !silent_;
  }
  void append(std::string_view canonical, int version);
  void take(std::string& canonical, int version);  // Like append(), but may move the bytes.
  void end_replies();
  bool is_empty() const { return out_.empty(); }  // nothing waits for send()

  // Suspends like ReplySender::send(). The fibers that send later run in `scope`, which the ClientOutput outlives.
  bool send(fiber::Scope& scope);
  // Ends the subscriptions, and suspends until everything is sent or the connection is closed.
  void finish();

 private:
  void append_messages();
  void keep_sending_messages(fiber::Scope& scope);

  const Tuning& tuning_;
  Client& client_;
  std::string out_;  // not given to `sender_` yet
  ReplySender sender_;
  Subscriber subscriber_;
  bool expects_replies_ = false;  // between expect_reply() and end_replies()
  bool sends_messages_ = false;   // the fiber of keep_sending_messages() was started
  bool silent_ = false;           // CLIENT REPLY OFF
  bool skip_next_ = false;        // CLIENT REPLY SKIP
};

}  // namespace mneme::node
