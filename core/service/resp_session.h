// Serves one Redis client: reads its commands, executes them in order, and sends the replies in order.
//
// One fiber reads the commands that have arrived, up to a bound, and executes them as one batch. Until the batch is
// done it reads nothing more, which slows down clients that send too fast. Each shard gets its part of the batch
// (router.h). If a part only reads, a replica answers from its state: the leader or, after READONLY, a follower on this
// node. Any other part is one entry in the shard's log, including its reads, so that each command sees the effects of
// the ones before it. Replies that the client does not read yet are queued, up to a bound (reply_sender.h).
//
// The commands of a transaction are queued here until EXEC, and then travel in one batch, marked as a transaction. A
// session (SESSION RESUME) and the sequence number of the next command or transaction (SESSION SEQ) belong to the
// connection.
#pragma once

#include <optional>
#include <span>
#include <string>
#include <vector>

#include "core/protocol/request.h"
#include "core/replica/request.h"
#include "core/service/reply_sender.h"
#include "core/service/server.h"
#include "core/service/session/transaction.h"

namespace mneme::node {

class RespSession {
 public:
  // `first`: the bytes already read from the stream.
  RespSession(Server& server, Client& client, env::Stream& stream, std::string first)
      : server_(server),
        client_(client),
        stream_(stream),
        buffer_(std::move(first)),
        memory_share_(server.buffers, stream) {
    client_.subscriber = &subscriber_;
  }
  ~RespSession() { client_.subscriber = nullptr; }

  // The rows of the commands that change how the session treats later ones.
  static std::span<const kv::CommandSpec> commands();

  // Suspends until the client leaves or its connection is closed.
  void run();

 private:
  // What follows the replies of a batch. kLingerAndClose: after an error, so the client may still be writing.
  enum class AfterBatch : uint8_t { kContinue, kClose, kLingerAndClose };

  // Functions that take only `args` are those of commands(). refuse_*() and others with an optional text return the
  // error if the command must be refused.

  // resp_session.cc
  void report_memory();
  void serve();
  AfterBatch fill_batch();  // parses commands from `buffer_`
  // Each of these either answers the command or adds it to the batch.
  void handle(kv::Args args);
  void dispatch(kv::Args args);
  void refuse_oversized(std::string_view error);
  void add_data_command(const kv::CommandSpec& spec, kv::Args args);  // for commands that a shard executes
  void quit(kv::Args args);
  void reset(kv::Args args);
  void client_reply(kv::Args args);
  ClientRequest request_for(const kv::CommandSpec& spec, kv::Args args);
  ClientRequest& add_request(ClientRequest request);
  void keep_args_outside_buffer(ClientRequest& request) const;
  std::optional<std::string> refuse_command(const kv::CommandSpec& spec, kv::Args args);
  std::optional<std::string> redirect(const kv::CommandSpec& spec, kv::Args args) const;
  template <class F>
  void answer(F&& fn);  // fn(std::string&) appends one canonical reply (core/protocol/reply.h)
  void answer_error(std::string_view text);
  // Returns the session and the sequence number for the next command, and marks the number as used.
  kv::CommandMeta take_session_fields();
  void execute_batch();
  void let_others_run(const kv::CommandSpec& spec);  // before a local command
  bool send_replies();                               // false: the connection is closed

  // session/replies.cc
  void complete_replies();  // gives each request of the executed batch its text
  void append_replies();    // moves these texts to `out_`
  void append_reply(std::string_view canonical, int version);
  // The reply to a request, as the client gets it: an error if it was not executed, or if that is unknown.
  std::string_view reply_to(ClientRequest& request);
  void count_error(std::string_view reply);
  void measure_batch();  // between these two
  void explain_cross_slot();

  // session/transaction.cc
  void watch(kv::Args args);
  void unwatch(kv::Args args);
  void multi(kv::Args args);
  void exec(kv::Args args);
  void discard(kv::Args args);
  std::optional<std::string> add_guards(kv::Args keys);
  void queue(const kv::CommandSpec& spec, kv::Args args);  // keeps the command for EXEC
  std::optional<std::string_view> refuse_queued(const kv::CommandSpec& spec, kv::Args args, uint16_t& slot) const;
  std::optional<std::string> refuse_exec();
  void answer_refusal(const kv::CommandSpec& spec, std::string_view why);  // also makes the transaction fail
  void add_transaction();                                                  // to the batch
  std::string finish_transaction(std::span<ClientRequest> requests);
  void execute_queued_here(std::span<ClientRequest> commands);

  // session/numbering.cc
  void session_resume(kv::Args args);
  void session_seq(kv::Args args);
  void open_or_close_session(const kv::CommandSpec& spec, kv::Args args);
  void check_session();
  void take_session_check(ClientRequest& check);

  // session/blocking.cc
  void block(const kv::CommandSpec& spec, kv::Args args);
  void read_until_closed();

  // session/messages.cc
  void publish(kv::Args args);
  void publish_batch();
  void append_messages();  // of the client's subscriptions, to `out_`
  void keep_sending_messages();

  Server& server_;
  Client& client_;
  env::Stream& stream_;
  protocol::RequestParser parser_{server_.env.tuning.command_bytes};
  std::string buffer_;
  size_t consumed_ = 0;  // bytes at the beginning of `buffer_` that are parsed
  size_t need_ = 1;      // minimum number of bytes missing for the next command; 0: `buffer_` may have more commands
  Buffers::Share memory_share_;  // of Server::buffers
  Intake::Ticket ticket_{server_.intake};

  // The current batch. execute_batch() empties all of this.
  std::vector<ClientRequest> requests_;
  size_t batch_bytes_ = 0;  // of the requests for shards, when they are encoded
  size_t reply_bytes_ = 0;  // estimated size of the replies
  Instant batch_begun_;
  size_t slow_commands_ = 0;  // local commands without the flag kFast, since the connection was last read

  // The command that is being dispatched, until add_request() has taken it; otherwise null.
  const kv::CommandSpec* command_ = nullptr;
  kv::Args command_args_;

  std::string out_;         // replies to send, in the client's RESP version
  bool closing_ = false;    // close the connection after the replies
  bool silent_ = false;     // CLIENT REPLY OFF
  bool skip_next_ = false;  // CLIENT REPLY SKIP

  ReplySender replies_{server_, client_, stream_};
  fiber::Scope* scope_ = nullptr;  // of run()
  Subscriber subscriber_{server_.subscriptions, client_.id, stream_, replies_.unsent_bytes()};
  bool sends_messages_ = false;  // the fiber of keep_sending_messages() was started
  Transaction transaction_;

  SessionId session_;                // of SESSION RESUME; 0: none
  std::string session_failure_;      // why the session cannot be used; empty: it can
  Instant session_checked_at_;       // when the meta group was last asked for the session
  bool checking_session_ = false;    // the last command of the batch asks the meta group for the session
  uint64_t sequence_ = 0;            // sequence number of the next command; 0: none
  uint64_t ack_ = 0;                 // the client has the replies up to this sequence number
  bool is_session_command_ = false;  // the current command is SESSION RESUME or SESSION SEQ
};

template <class F>
void RespSession::answer(F&& fn) {
  ClientRequest request;
  request.outcome = replica::Outcome::kDone;
  fn(request.text);
  if (request.text[0] == '-') count_error(request.text);
  reply_bytes_ += request.text.size();
  request.held = server_.reply_memory.hold(request.text.size());
  add_request(std::move(request));  // after fn(): the reply to HELLO has the version that HELLO selects
}

}  // namespace mneme::node
