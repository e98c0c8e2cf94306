// Serves one Redis client: reads its commands, executes them in order, and sends the replies in order.
//
// One fiber reads the commands that have arrived, up to a bound, and executes them as one batch. Until the batch is
// done it reads nothing more, which slows down clients that send too fast. Each shard gets its part of the batch
// (router.h). If a part only reads, a replica answers from its state: the leader, or a follower on this node. Any other
// part lies in one entry of the shard's log, including its reads, so that each command sees the effects of the ones
// before it. Replies that the client does not read yet are queued, up to a bound (reply_sender.h).
//
// RespSession runs this loop and decides where each command goes. Its parts have the state. Each part knows
// only parts above it in this list, and none knows the RespSession:
//
//   ClientInput        the bytes that have arrived
//   ClientOutput       the replies and messages to send
//   ClientBatch        the commands that are executed together
//   BatchedPops        the blocking pops among them
//   SessionNumbering   the session, and the sequence number of the next command
//   Transaction        the watched keys, and the commands that wait for EXEC
#pragma once

#include <optional>
#include <span>
#include <string>

#include "core/service/frontend/batched_pops.h"
#include "core/service/frontend/client_batch.h"
#include "core/service/frontend/client_input.h"
#include "core/service/frontend/client_output.h"
#include "core/service/frontend/numbering.h"
#include "core/service/frontend/transaction.h"
#include "core/service/server/server.h"

namespace mneme::node {

class RespSession {
 public:
  // `stream`: the client's. `first`: the bytes already read from it.
  RespSession(Server& server, Client& client, env::Stream& stream, std::string first)
      : server_(server),
        client_(client),
        input_(server.clients, client, stream, std::move(first)),
        output_(server.clients, server.notify.channels.subscriptions, client, stream) {}

  ~RespSession() { server_.notify.tracker.turn_off(client_); }
  RespSession(const RespSession&) = delete;
  RespSession& operator=(const RespSession&) = delete;

  // The rows of the commands that change how the session treats later ones.
  static std::span<const kv::CommandSpec> commands();

  // Suspends until the client leaves or its connection is closed.
  void run();

 private:
  // What follows the replies of a batch. kParse: more commands may have arrived already. kLingerAndClose: after an
  // error, so the client may still be writing.
  enum class AfterBatch : uint8_t { kParse, kRead, kClose, kLingerAndClose };

  void serve();
  AfterBatch fill_batch();
  // False: a pop must wait, so the session has gone back to it, and has forgotten all later commands.
  [[nodiscard]] bool execute_batch();
  void wait_for_databases(const acl::Databases& named);
  std::optional<std::string> refuse_command(const kv::CommandSpec& spec, kv::Args args);  // the error, if any

  // Each of these either answers the command or adds it to the batch.
  void dispatch(kv::Args args);
  bool is_paused(const kv::CommandSpec& spec, kv::Args args) const;
  void dispatch_after_pause(const kv::CommandSpec& spec, kv::Args args);
  void dispatch_checked(const kv::CommandSpec& spec, kv::Args args);
  void end_command();
  void refuse_oversized(std::string_view error);
  void add_data_command(const kv::CommandSpec& spec, kv::Args args);  // for commands that a shard executes
  void open_or_close_session(const kv::CommandSpec& spec, kv::Args args);
  void block(const kv::CommandSpec& spec, kv::Args args);
  void await_replicas(const kv::CommandSpec& spec, kv::Args args);
  void execute(const kv::CommandSpec& spec, kv::Args args);  // chooses among them
  // Calls wait(), and left() if the client leaves meanwhile. Invalidates the words of the input.
  void watch_client_during(const std::function<void()>& wait, const std::function<void()>& left);

  // The functions of commands().
  void client_reply(kv::Args args);
  void publish(kv::Args args);
  void quit(kv::Args args);
  void reset(kv::Args args);
  template <void (SessionNumbering::*command)(kv::Args)>
  void to_numbering(kv::Args args) {
    (numbering_.*command)(args);
  }
  template <void (Transaction::*command)(kv::Args)>
  void to_transaction(kv::Args args) {
    (transaction_.*command)(args);
  }

  Server& server_;
  Client& client_;
  ClientInput input_;
  ClientOutput output_;
  ClientBatch batch_{server_, client_, input_, output_};
  BatchedPops pops_{server_, client_, input_};
  SessionNumbering numbering_{server_.clients, client_, batch_};
  Transaction transaction_{server_.clients, server_.router, client_, batch_, numbering_};
  fiber::Scope* scope_ = nullptr;  // of run()
  bool closing_ = false;           // QUIT: close the connection after the replies
};

}  // namespace mneme::node
