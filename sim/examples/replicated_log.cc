// A replicated log. With mneme::harness this file is a simulation; with mneme::runtime, a server and its client.
//
//   replicated_log sim                      every history is linearizable
//   replicated_log sim --set confirm=0      one vote is taken for a majority, so servers disagree about an entry
//
//   real_log serve --id 1                   likewise 2 and 3; any two keep the log working
//   real_log append hello
//   real_log read
//
// Each slot of the log is an instance of Paxos (Lamport, 1998), without a leader. An entry is chosen when a majority
// has voted for it in the same ballot. A server proposes an entry only for the first slot that has no chosen one.
#include <algorithm>
#include <optional>

#include "mneme/core/message/message.h"

using namespace mneme;
using message::Answer;
using message::Cluster;

namespace {

constexpr Duration kPeerTimeout = 500ms;
constexpr Duration kAttemptTime = 1s;  // after which a server begins no further ballot for a request
constexpr Duration kClientTimeout = kAttemptTime + 4 * kPeerTimeout;
constexpr Site kEntryId = named_site("entry id");
constexpr Site kBackOff = named_site("back-off");

struct Entry {
  uint64_t id = 0;  // tells equal texts apart
  std::string text;
};

// What a server keeps on disk for one slot.
struct Vote {
  uint64_t promised = 0;  // the server takes part in no lower ballot
  uint64_t ballot = 0;    // in which it has voted for `entry`; 0: none
  std::optional<Entry> entry;
};

// --- Requests of clients

struct Append {
  using Reply = uint64_t;  // the entry's position, from 1
  std::string text;
};
struct Read {
  using Reply = std::vector<std::string>;  // the whole log, which must fit into a message
};

// --- Requests between servers

struct Peek {
  using Reply = Vote;
  uint64_t slot;
};
struct Prepare {
  using Reply = Vote;
  uint64_t slot;
  uint64_t ballot;
};
struct Accept {
  uint64_t slot;
  uint64_t ballot;
  Entry entry;
};

// --- The server

// Promises and votes, and stores both before it replies.
class Acceptor {
 public:
  explicit Acceptor(Env& env) : disk_(env.disk), files_(env.scheduler) {}

  Result<Vote> peek(const Peek& request) {
    const std::lock_guard held(files_);
    return load(request.slot);
  }

  // Grants each ballot once. So at most one proposer gets a majority for it, and ballots need no server's id.
  message::Handled<Vote> prepare(const Prepare& request) {
    const std::lock_guard held(files_);
    Vote vote = TRY(load(request.slot));
    if (request.ballot <= vote.promised) return message::not_done("the ballot is taken");
    vote.promised = request.ballot;
    TRY(message::save(disk_, file_of(request.slot), vote));
    return vote;
  }

  message::Handled<> accept(const Accept& request) {
    const std::lock_guard held(files_);
    const Vote before = TRY(load(request.slot));
    if (request.ballot < before.promised) return message::not_done("a later ballot has begun");
    TRY(message::save(disk_, file_of(request.slot), Vote{request.ballot, request.ballot, request.entry}));
    return message::Done{};
  }

 private:
  static std::string file_of(uint64_t slot) { return fmt::format("slot-{}", slot); }
  Result<Vote> load(uint64_t slot) { return message::load<Vote>(disk_, file_of(slot)); }

  env::Disk& disk_;
  fiber::Mutex files_;
};

// Serves clients by asking the acceptors of all servers.
class Proposer {
 public:
  Proposer(Env& env, const Cluster& cluster, bool confirm) : env_(env), cluster_(cluster), confirm_(confirm) {}

  Answer<uint64_t> append(const std::string& text) {
    const Entry own{env_.random.draw(kEntryId, cluster_.id, ++draws_), text};
    uint64_t slot = chosen_.size();
    for (const Instant deadline = env_.clock.now() + kAttemptTime; env_.clock.now() < deadline;) {
      settle(slot, own);
      for (; slot < chosen_.size(); ++slot)
        if (chosen_[slot].id == own.id) return slot + 1;
    }
    return message::unknown("no majority has agreed in time");  // a vote for the entry may still get one
  }

  Answer<Read::Reply> read() {
    const Instant deadline = env_.clock.now() + kAttemptTime;
    while (settle(chosen_.size(), std::nullopt) != Slot::kEmpty)
      if (env_.clock.now() >= deadline) return message::not_done("no majority has agreed in time");
    Read::Reply texts;
    for (const Entry& entry : chosen_) texts.push_back(entry.text);
    return texts;
  }

 private:
  enum class Slot : uint8_t { kChosen, kEmpty, kUnsettled };

  // Learns the slot's entry. If no entry can have been chosen, proposes `own`.
  Slot settle(uint64_t slot, const std::optional<Entry>& own) {
    const std::vector<Vote> votes = ask_majority(Peek{slot});
    if (votes.empty()) return back_off();
    const auto [oldest, newest] = std::ranges::minmax(votes, {}, &Vote::ballot);
    if (newest.entry && (oldest.ballot == newest.ballot || !confirm_)) return learn(slot, *newest.entry);
    if (!newest.entry && !own) return Slot::kEmpty;

    const uint64_t ballot = std::ranges::max(votes, {}, &Vote::promised).promised + 1;
    const std::vector<Vote> promises = ask_majority(Prepare{slot, ballot});
    if (promises.empty()) return back_off();
    std::optional<Entry> entry = std::ranges::max(promises, {}, &Vote::ballot).entry;  // may be chosen, so it must stay
    if (!entry) entry = own;
    if (!entry) return Slot::kEmpty;
    if (ask_majority(Accept{slot, ballot, *entry}).empty()) return back_off();
    return learn(slot, *entry);
  }

  // The replies of a majority, or none.
  template <class Request>
  std::vector<message::ReplyTo<Request>> ask_majority(const Request& request) {
    auto replies = replies_of(peers_.call_all(cluster_.servers, request, kPeerTimeout, cluster_.majority()));
    if (replies.size() < cluster_.majority()) replies.clear();
    return replies;
  }

  Slot learn(uint64_t slot, const Entry& entry) {
    if (slot < chosen_.size()) return Slot::kChosen;  // another request was faster
    chosen_.push_back(entry);
    env::log(env_.trace, env::Level::kInfo, "log", "entry {} is {}", slot + 1, message::describe(entry.text));
    return Slot::kChosen;
  }

  // Gives a competing proposer time to finish.
  Slot back_off() {
    env_.clock.sleep_for(env_.scheduler, env_.random.draw_below(200ms, kBackOff, cluster_.id, ++draws_));
    return Slot::kUnsettled;
  }

  Env& env_;
  const Cluster& cluster_;
  const bool confirm_;
  message::Client peers_{env_};
  std::vector<Entry> chosen_;  // a prefix of the log; learned again after a restart
  uint64_t draws_ = 0;
};

Result<void> serve(Env& env, const Cluster& cluster, bool confirm) {
  Acceptor acceptor(env);
  Proposer proposer(env, cluster, confirm);
  return message::serve(env, cluster.listen,
                        {
                            [&](const Append& request) { return proposer.append(request.text); },
                            [&](const Read&) { return proposer.read(); },
                            [&](const Peek& request) { return acceptor.peek(request); },
                            [&](const Prepare& request) { return acceptor.prepare(request); },
                            [&](const Accept& request) { return acceptor.accept(request); },
                        });
}

// --- The client

Answer<uint64_t> append_to_log(Env& env, const Cluster& cluster, const std::string& text) {
  return message::Client(env).call_any(cluster.servers, Append{text}, kClientTimeout);
}

Answer<Read::Reply> read_log(Env& env, const Cluster& cluster) {
  return message::Client(env).call_any(cluster.servers, Read{}, kClientTimeout);
}

}  // namespace

#ifdef MNEME_RUNTIME  // --- Real processes

#include "mneme/cmd/runtime/runtime.h"

int main(int argc, char** argv) {
  bool bug = false;
  return runtime::main(argc, argv,
                       {.name = "log",
                        .what = "A replicated log",
                        .servers = 3,
                        .serve = [&](Env& env, const Cluster& cluster) { return serve(env, cluster, !bug); },
                        .commands = {{"append TEXT", "Append an entry, and print its position", append_to_log},
                                     {"read", "Print all entries", read_log}},
                        .flags = {{"--bug", "take one vote for a majority", &bug}}});
}

#else  // --- The simulation

#include "mneme/sim/run/workload.h"

namespace {

struct Operation {
  enum Kind : uint8_t { kRead, kAppend } kind = kRead;
  uint64_t value = 0;

  void describe(sim::Words& words) {
    words.choice(kind, {"READ", "APPEND"});
    if (kind == kAppend) words.number(value);
  }
};

struct ReplicatedLog final : sim::System {
  static constexpr std::string_view kWhat = "a log that is replicated by Paxos";
  static constexpr sim::OptionSpec kOptions[] = {
      sim::option("servers", 1, 9, 3, 5, "number of servers"), sim::option("clients", 1, 16, 2, 4, "client processes"),
      sim::option("confirm", 0, 1, 1, 1, "0: a bug; one vote is taken for a majority")};

  void build(sim::Builder& b) override {
    const int64_t servers = b.option("servers");
    b.servers("s", servers, [&b, servers](Env& env, uint32_t id) {
      return serve(env, Cluster::named("s", servers, id), b.option("confirm") != 0);
    });
    const auto draw = [](sim::Dice& dice) {
      return dice.percent(50) ? Operation{} : Operation{Operation::kAppend, dice.unique()};
    };
    const auto client = [this, servers](Env& env, const sim::Operations<Operation>& operations) {
      Cluster cluster = Cluster::named("s", servers);
      std::ranges::rotate(cluster.servers,
                          cluster.servers.begin() + operations.client() % servers);  // whom to ask first
      return operations.perform([&](const Operation& op) { return perform(env, cluster, operations, op); });
    };
    sim::add_workload<Operation>(
        b, {.clients = b.option("clients"), .pause = 500ms, .draw = draw, .closing = {Operation{}}, .client = client});
  }

  // For the checker, the log is one string to which clients append.
  Result<std::string> perform(Env& env, const Cluster& cluster, const sim::Operations<Operation>& of,
                              const Operation& op) {
    const check::KeyId key = history.key("log");
    if (op.kind == Operation::kAppend) {
      const std::string text = fmt::format("{};", op.value);
      const check::OpId id = history.invoke(check::append(of.client(), key, history.value(text)), of.now());
      const Answer<uint64_t> position = append_to_log(env, cluster, text);
      if (position) history.complete(id, check::Reply::nothing(), of.now());
      if (position.outcome() == message::Outcome::kNotDone) history.did_not_happen(id, of.now());
      return fmt::format("entry {}", TRY(position));
    }
    const check::OpId id = history.invoke(check::get(of.client(), key), of.now());
    const Read::Reply texts = TRY(read_log(env, cluster));
    std::string log;
    for (const std::string& text : texts) log += text;
    history.complete(id, check::Reply::of(log.empty() ? check::kAbsent : history.value(log)), of.now());
    return message::describe(log);
  }

  sim::Verdict judge() override { return sim::linearizable(history); }

  check::History history;
};

}  // namespace

int main(int argc, char** argv) { return sim::main(argc, argv, {sim::system<ReplicatedLog>("replicated_log")}); }

#endif
