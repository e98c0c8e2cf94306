// The client library: sends commands to the right nodes of a cluster, retries where that is safe, and reports whether
// each command was executed, was not executed, or may have been.
//
//   Result<void> main(Env& env) {
//     client::Options options{.seeds = {{"n1", 6399}, {"n2", 6399}}, .sessions = true};
//     return client::with_client(env, options, [&](client::Client& client) -> Result<void> {
//       client::Answer answer = client.call({"INCR", "visits"});
//       if (answer.outcome == client::Outcome::kDone) use(answer.reply());  // may be an error reply of the command
//       else if (answer.outcome == client::Outcome::kNotDone) try_later(answer.why);
//       else check_the_value(answer.why);  // kUnknown: INCR may have been executed, or may still be
//       return {};
//     });
//   }
//
// The library uses only Env, so it runs on real sockets and in the simulator. Everything except sessions also works
// with Redis servers.
//
// Concurrency. Many fibers of one scheduler may call a client at the same time. They share one connection per node
// (core/client/link.h), and commands that wait for the same connection leave in one write. The client's own fibers are
// daemons of the scope that is passed to start(); with_client() makes that scope. call() suspends while too many
// requests are in flight (Options::max_requests, max_bytes), until the reply arrives, and between attempts. A fiber may
// be cancelled in call(); its command may or may not be executed then, and the client skips the reply.
//
// Outcomes. Each call ends with one of three outcomes (core/client/outcome.h), at the latest at its deadline plus the
// time that other ready fibers take.
//
// Retries. The client sends a command again until the deadline, depending on how the last attempt ended:
//
//   certainly not executed   not connected, MOVED, ASK, TRYAGAIN, CLUSTERDOWN, LOADING: sent again. The first few MOVED
//                            and ASK are followed immediately, all others after growing pauses.
//   outcome unknown          UNCERTAIN, no reply, connection lost after the command may have left: sent again if the
//                            command only reads, or if it has a session number, so nodes execute it only once. Any
//                            other command ends as kUnknown, because a second execution would be possible.
//   OOM, CROSSSLOT           the final reply, unless the outcome of an earlier attempt is unknown. Then the command is
//                            sent again, because a node may answer so before it checks for an earlier execution.
//
// Sessions. With Options::sessions, the client opens a session for the first command that writes, and numbers all such
// commands. If the nodes have forgotten the session (EXPIRED), the client opens a new one. A command continues there if
// no attempt at it can have been executed; otherwise the call ends as kUnknown. A session survives lost connections and
// leader changes, and ends with the client.
//
// Routing. The client learns the owners of all slots from CLUSTER SLOTS of any node. MOVED corrects one slot
// immediately. After MOVED and after failures the client asks for all slots again, in the background and at a bounded
// rate. A command goes to the owner of its first key; if it has keys of several slots, the node handles them. If
// cluster mode is off, all commands go to one node, and to another one if that fails.
//
// Refused commands. Callers share connections, so commands that change the state of a connection end with kNotDone:
// MULTI, WATCH, SUBSCRIBE, SELECT, HELLO, CLIENT REPLY, SESSION, QUIT and similar ones.
#pragma once

#include <initializer_list>
#include <map>
#include <memory>
#include <optional>
#include <span>
#include <string>
#include <string_view>
#include <vector>

#include "core/client/link.h"
#include "core/client/outcome.h"
#include "core/client/session.h"
#include "core/client/topology.h"
#include "core/env/env.h"
#include "core/fiber/scope.h"
#include "core/fiber/sync.h"
#include "core/protocol/reply_reader.h"
#include "core/store/limits.h"

namespace mneme::client {

struct Options {
  std::vector<env::Address> seeds;  // at least one; any nodes of the cluster
  bool sessions = false;            // number the writes, so a retry never executes one twice

  Duration timeout{10s};         // of a call without CallOptions::deadline
  Duration connect_timeout{2s};  // per attempt to connect
  // The client closes a connection on which replies are due but no byte arrives for this long. Must be longer than
  // node::Config::request_timeout; otherwise the client gives up nodes that are about to answer.
  Duration silence{7s};

  // Bounds per node for requests that are queued or in flight. Further calls wait.
  size_t max_requests = 1024;
  size_t max_bytes = 16 * limits::kMiB;

  std::string password;  // for AUTH; empty: none
  std::string user;      // for AUTH; empty: the default user

  Observer* observer = nullptr;  // must outlive the client
};

struct Answer {
  Outcome outcome = Outcome::kNotDone;
  std::string raw;  // kDone: the reply in RESP2
  std::string why;  // otherwise: a sentence about the last failure

  // For kDone: true if the reply is an error, such as -WRONGTYPE.
  bool is_error() const { return raw.starts_with('-'); }
  // For kDone: the reply as a tree. kTooLarge: it exceeds protocol::kMaxReplyElements.
  Result<protocol::Reply> reply() const { return protocol::parse_reply(raw); }
};

struct CallOptions {
  std::optional<Instant> deadline = {};  // on env.clock; none: Options::timeout from now
  uint64_t tag = 0;                      // passed to Observer::sent()
};

struct Counters {
  uint64_t calls = 0;         // including those that open sessions
  uint64_t attempts = 0;      // of all calls
  uint64_t redirections = 0;  // MOVED and ASK received
  uint64_t refreshes = 0;     // CLUSTER SLOTS sent
  uint64_t sessions = 0;      // opened
};

// The reason why a Client refuses this command without sending it; empty: the command is accepted.
[[nodiscard]] std::string why_refused(std::span<const std::string_view> args);

class Client {
 public:
  Client(Env& env, Options options);
  Client(const Client&) = delete;
  Client& operator=(const Client&) = delete;

  // Call once, before call(). The client must outlive `scope`, and all calls must end before the scope does.
  void start(fiber::Scope& scope);

  // Executes a command: `args` are its name and arguments. Suspends.
  Answer call(std::span<const std::string_view> args, const CallOptions& options = {});
  Answer call(std::initializer_list<std::string_view> args, const CallOptions& options = {}) {
    return call(std::span(args.begin(), args.size()), options);
  }

  const Counters& counters() const { return counters_; }
  const Topology& topology() const { return topology_; }

 private:
  struct Call;

  // call.cc: the steps of one call
  Answer perform(Call& call);
  Result<void> prepare(Call& call);
  Answer attempt(Call& call);
  Answer interpret(Call& call, const env::Address& from, std::string reply);
  Answer redirect(Call& call, const env::Address& from, const std::string& reply, bool asking);
  Answer expired(Call& call, const std::string& reply);
  bool pause(Call& call);
  Link* choose(Call& call);
  env::Address any_node(const Call& call) const;
  Result<void> enter_session(Call& call);
  Result<void> open_session(Instant deadline);

  // client.cc: topology and connections, which all calls share
  void keep_topology();
  bool refresh();
  bool refresh_from(const env::Address& node);
  void refresh_soon();
  void failed(const env::Address& node);
  std::vector<env::Address> known_nodes() const;
  bool is_known(const env::Address& node) const;
  bool failing(const env::Address& node) const;
  Link* link_to(const env::Address& node);
  // Returns when the request is settled or the deadline has passed; request.state tells which.
  void exchange(Link& link, Request& request, Instant deadline);
  void drop_unused_links();

  Env& env_;
  const Options options_;
  const LinkOptions link_options_;
  fiber::Scope* scope_ = nullptr;  // of the client's own fibers; null before start()
  std::map<env::Address, std::unique_ptr<Link>> links_;
  Counters counters_;

  Topology topology_;
  std::optional<env::Address> home_;  // for commands whose slot has no known owner: the node that last answered one
  bool stale_ = true;                 // topology_ must be refreshed
  bool asked_once_ = false;           // the first refresh has ended, successfully or not; calls wait for this
  uint64_t refresh_rounds_ = 0;       // number of refreshes; varies the node that is asked first
  fiber::Condition stale_set_;        // notified when stale_ becomes true
  fiber::Condition asked_;            // notified when a refresh has ended

  std::shared_ptr<Session> session_;  // null: the next command that needs a number opens one
  bool opening_ = false;              // a call is opening a session; others wait for it
  fiber::Condition opened_;           // notified when opening_ becomes false
};

// Runs fn(Client&), which returns void or Result<void>, with a started client. Returns after the client's fibers have
// ended: the error of `fn`, if any, because the client's own fibers never fail. Suspends.
template <class F>
Result<void> with_client(Env& env, Options options, F&& fn) {
  Client client(env, std::move(options));
  return fiber::with_scope(env.scheduler, [&](fiber::Scope& scope) {
    client.start(scope);
    return fn(client);
  });
}

}  // namespace mneme::client
