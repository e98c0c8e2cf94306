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

namespace mneme::node {

class RespSession {
 public:
  // `first`: the bytes already read from the stream.
  RespSession(Server& server, Client& client, env::Stream& stream, std::string first)
      : server_(server),
        client_(client),
        stream_(stream),
        buffer_(std::move(first)),
        memory_share_(server.buffers, stream) {}

  // The rows of the commands that change how the session treats later ones.
  static std::span<const kv::CommandSpec> commands();

  // Suspends until the client leaves or its connection is closed.
  void run();

 private:
  struct ClientRequest : replica::Request {
    using Request::Request;
    int protocol = 2;     // RESP version of the reply
    bool silent = false;  // the reply is not sent, because of CLIENT REPLY
    // Only of EXEC: its reply is an array of the replies to this number of requests, which follow it.
    std::optional<size_t> transaction;
  };
  // kQueueing: after MULTI. kAborted: after MULTI and a command that was refused, so EXEC must fail.
  enum class Mode : uint8_t { kPlain, kQueueing, kAborted };

  // What follows the replies of a batch. kLingerAndClose: after an error, so the client may still be writing.
  enum class AfterBatch : uint8_t { kContinue, kClose, kLingerAndClose };

  void report_memory();
  void serve(fiber::Scope& scope, ReplySender& replies);
  AfterBatch fill_batch();  // parses commands from `buffer_`
  // Each of these either answers the command or adds it to the batch; queue() keeps it for EXEC.
  void handle(kv::Args args);
  void dispatch(kv::Args args);
  void refuse_oversized(std::string_view error);
  void add_data_command(const kv::CommandSpec& spec, kv::Args args);  // for commands that a shard executes
  void queue(const kv::CommandSpec& spec, kv::Args args);
  // The functions of commands().
  void multi(kv::Args args);
  void exec(kv::Args args);
  void discard(kv::Args args);
  void quit(kv::Args args);
  void reset(kv::Args args);
  void client_reply(kv::Args args);
  void session_resume(kv::Args args);
  void session_seq(kv::Args args);
  void check_session();
  ClientRequest& add_request(ClientRequest request);
  size_t expected_reply_bytes(const kv::CommandSpec& spec, kv::Args args) const;
  // These return the error if the command must be refused, otherwise nothing.
  std::optional<std::string> refuse_exec();
  std::optional<std::string_view> refuse_queued(const kv::CommandSpec& spec, kv::Args args, uint16_t& slot) const;
  std::optional<std::string> redirect(const kv::CommandSpec& spec, kv::Args args) const;
  template <class F>
  void answer(F&& fn);  // fn(std::string&) appends one canonical reply (core/protocol/reply.h)
  void answer_error(std::string_view text);
  // Returns the session and the sequence number for the next command, and marks the number as used.
  kv::CommandMeta take_session_fields();
  void drop_queued();
  void abort_transaction();  // if there is one
  void end_transaction();
  void execute_batch();
  void assemble_replies();  // appends the replies of the executed batch to `out_`
  // The reply to a request, as the client gets it: an error if it was not executed, or if that is unknown.
  std::string_view reply_to(ClientRequest& request);
  std::string reply_to_transaction(std::span<ClientRequest> requests);
  void count_error(std::string_view reply);

  Server& server_;
  Client& client_;
  env::Stream& stream_;
  protocol::RequestParser parser_;
  std::string buffer_;
  size_t consumed_ = 0;  // bytes at the beginning of `buffer_` that are parsed
  size_t need_ = 1;      // minimum number of bytes missing for the next command; 0: `buffer_` may have more commands
  Buffers::Share memory_share_;  // of Server::buffers

  // The current batch. execute_batch() empties all of this.
  std::vector<ClientRequest> requests_;
  size_t batch_bytes_ = 0;  // of the requests for shards, when they are encoded
  size_t reply_bytes_ = 0;  // estimated size of the replies

  std::string out_;         // replies to send, in the client's RESP version
  bool closing_ = false;    // close the connection after the replies
  bool silent_ = false;     // CLIENT REPLY OFF
  bool skip_next_ = false;  // CLIENT REPLY SKIP

  Mode mode_ = Mode::kPlain;
  std::vector<ClientRequest> queued_;
  size_t queued_bytes_ = 0;                  // of `queued_`, when it is encoded
  uint16_t transaction_slot_ = kv::kNoSlot;  // hash slot of the transaction's first key

  SessionId session_;                // of SESSION RESUME; 0: none
  std::string session_failure_;      // why the session cannot be used; empty: it can
  Instant session_checked_at_;       // when the meta group was last asked for the session
  bool checking_session_ = false;    // the last command of the batch asks the meta group for the session
  uint64_t sequence_ = 0;            // sequence number of the next command; 0: none
  uint64_t ack_ = 0;                 // the client has the replies up to this sequence number
  bool is_session_command_ = false;  // the current command is SESSION RESUME or SESSION SEQ
};

}  // namespace mneme::node
