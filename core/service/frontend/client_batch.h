// The commands of one client that are executed together, and the replies of those that needed no shard, in order.
//
//   batch.measure_from(now);
//   while (!batch.is_full()) {
//     batch.begin_command(spec, args);
//     batch.add_for_shard(spec, args, meta);   // or another add or answer function
//     batch.end_command();
//   }
//   batch.execute();                           // appends the replies to the ClientOutput
//
// A command that depends on earlier ones calls execute() first. Only execute() and answer_locally() suspend.
#pragma once

#include <functional>
#include <span>
#include <string>
#include <vector>

#include "core/service/frontend/client_input.h"
#include "core/service/frontend/client_output.h"
#include "core/service/frontend/client_request.h"
#include "core/service/server/server.h"

namespace mneme::node {

class ClientBatch {
 public:
  ClientBatch(Server& server, Client& client, const ClientInput& input, ClientOutput& output)
      : server_(server), client_(client), input_(input), output_(output) {}

  // Sets the time from which the statistics count the batch's duration.
  void measure_from(Instant begin) { begun_ = begin; }
  // Call this when the connection is read. Other fibers run during a read, so slow local commands need not yield.
  void note_read() { slow_commands_ = 0; }
  bool is_full() const {
    const Tuning& tuning = server_.local.env.tuning;
    return requests_.size() >= tuning.batch_commands || bytes_ >= tuning.batch_bytes ||
           reply_bytes_ >= tuning.batch_reply_bytes || take_last_ != nullptr;
  }

  // The first request or answer between these two counts as this command in the statistics.
  void begin_command(const kv::CommandSpec& spec, kv::Args args) {
    command_ = &spec;
    command_args_ = args;
  }
  void end_command() { command_ = nullptr; }

  template <class F>
  void answer(F&& fn);  // fn(std::string&) appends one canonical reply (core/protocol/reply.h)
  void answer_error(std::string_view text);
  void answer_locally(const kv::CommandSpec& spec, kv::Args args);  // executes a kv::LocalFunction

  // The request must own its words, unless the ClientInput holds them.
  ClientRequest& add(ClientRequest&& request);
  // `meta`: the session and the sequence number, if any.
  ClientRequest& add_for_shard(const kv::CommandSpec& spec, kv::Args args, const kv::CommandMeta& meta);
  // For a PUBLISH that needs no shard. Its message leaves after the earlier commands are executed.
  void add_message(const kv::CommandSpec& spec, kv::Args args);
  // Adds EXEC, and moves its guards and commands here. `bytes`: their encoded size.
  void add_transaction(std::span<ClientRequest> requests, size_t bytes, kv::CommandMeta meta);
  // Adds a request on whose outcome the next commands depend, so the batch is full. execute() calls take(request),
  // which may change the reply.
  void add_last(ClientRequest&& request, std::function<void(ClientRequest&)> take);

  bool has_writes() const;
  // Leaves the batch empty. Returns 0, or the number of a pop that must wait (batched_pops.h). That command and all
  // later ones have then had no effect, and get no reply.
  uint64_t execute();

 private:
  ClientRequest& enlist(ClientRequest& request);  // `request` is the last of requests_.
  ClientRequest& add_command(const kv::CommandSpec& spec, kv::Args args, const kv::CommandMeta& meta);
  void track(ClientRequest& request);                // For a client with CLIENT TRACKING.
  void let_others_run(const kv::CommandSpec& spec);  // before a local command
  void complete_replies();                           // gives each executed request its text
  uint64_t drop_from_blocked_pop(std::vector<replica::Request*>& pending);
  std::string finish_transaction(std::span<ClientRequest> requests);
  void execute_queued_here(std::span<ClientRequest> commands);
  void answer_script(kv::Args args, std::string& out);
  void stamp(kv::CommandMeta& meta) const;
  void count_error(std::string_view reply);
  void measure();

  Server& server_;
  Client& client_;
  const ClientInput& input_;
  ClientOutput& output_;

  std::vector<ClientRequest> requests_;
  size_t bytes_ = 0;                               // The encoded size of the requests for shards.
  size_t reply_bytes_ = 0;                         // estimated size of the replies
  std::function<void(ClientRequest&)> take_last_;  // The callback of add_last().
  Instant begun_;
  size_t slow_commands_ = 0;  // local commands without the flag kFast, since the connection was last read

  // The command of begin_command(), until add() has taken it; otherwise null.
  const kv::CommandSpec* command_ = nullptr;
  kv::Args command_args_;
};

// Logs how to avoid CROSSSLOT, at most once a minute. Libraries often hide this error, and its text, which is Redis's,
// names no remedy.
void explain_cross_slot(Clients& clients, const Client& client);

template <class F>
void ClientBatch::answer(F&& fn) {
  ClientRequest request;
  request.outcome = replica::Outcome::kDone;
  fn(request.text);
  if (request.text[0] == '-') count_error(request.text);
  reply_bytes_ += request.text.size();
  request.held = server_.clients.memory.replies.hold(request.text.size());
  add(std::move(request));  // after fn(): the reply to HELLO has the version that HELLO selects
}

}  // namespace mneme::node
