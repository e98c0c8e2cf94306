// Brings the chunks of the MessageLog to all nodes, so that a subscriber either gets every message or is disconnected.
//
// The sender pushes a chunk to all nodes, and does not wait for those that are silent or unreachable. Such a node
// fetches the chunk later, from any node that has it. It notices what it lacks in two ways: a later chunk must wait,
// or another node mentions the chunk in a *round*, which a node with subscribers holds twice per election timeout.
//
// A chunk is *safe* once half of the nodes know it. A round is *confirmed* if more than half have answered, not
// counting those that have restarted since the last confirmed round, and this node has then delivered all that they
// mention. The two sets overlap, so a confirmed round has found every chunk that was safe when the round began. The
// node disconnects its subscribers if no round is confirmed for catch_up_timeout(), or two rounds in which all nodes
// answer.
//
// The requests go through core/transport/broadcast.h. Each answer begins with the id u64 of its node:
//
//   request                                       rest of the answer
//   kPush, a chunk                                the receivers u64 of each message in it
//   kRound, RoundFlags u8                         process u64, MessageLog::put_heard(), the marks (Inbox) if wanted
//   kFetch, for each stream: id u64, number u64   a blob for each later chunk, up to about Tuning::batch_bytes
#pragma once

#include <set>

#include "core/service/local_node.h"
#include "core/service/notify/pubsub/inbox.h"
#include "core/service/notify/pubsub/message_log.h"

namespace mneme::node {

// How long subscribers wait for missing messages before they are disconnected.
inline Duration catch_up_timeout(const Config& config) { return 10 * config.election_timeout; }

class Relay {
 public:
  // All references outlive the Relay.
  Relay(const LocalNode& local, Subscriptions& subscriptions, Inbox& inbox);

  void run();  // holds the rounds, until it is cancelled

  // Delivers the content on this node as its next chunk, and returns the request for push() or push_quickly(). Adds the
  // receivers of its messages to `receivers`. Does not suspend.
  std::string append(std::string_view content, std::span<uint64_t> receivers = {});
  // Suspends until all nodes have answered or are silent, and then while the chunk is not safe, but not beyond
  // `deadline`. Returns whether the chunk is safe.
  bool push(std::string_view request, std::span<uint64_t> receivers, Instant deadline);
  void push_quickly(std::string_view request);  // Waits only until the chunk is safe, or the other nodes are silent.

  // Suspends until a round that begins now has ended.
  void hold_round();
  // Call this before a subscription. Suspends for at most two election timeouts until this node has caught up, so that
  // the subscriber is not disconnected because of older messages.
  void prepare_subscription();

  static bool answers(std::string_view request) {
    return request.starts_with(kPush) || request.starts_with(kRound) || request.starts_with(kFetch);
  }
  // Fails with kCorrupt if the request is malformed. Does not suspend.
  Result<std::string> answer(std::string_view request);

  size_t bytes() const { return log_.bytes(); }

 private:
  static constexpr char kPush = 7;  // These values follow the request kinds of pubsub.h.
  static constexpr char kRound = 8;
  static constexpr char kFetch = 9;

  enum RoundFlags : uint8_t { kWantsMarks = 1, kHasStarted = 2 };

  // The results of a round.
  struct Findings {
    MessageLog::Numbers heard;
    std::map<NodeId, uint64_t> processes;  // The process id of each node that has answered.
    std::vector<std::string> marks;
    bool have_all_answered = false;
  };

  Instant now() const { return local_.env.clock.now(); }
  Duration round_interval() const { return local_.config.election_timeout / 2; }
  size_t members() const;
  bool is_member(NodeId node) const;
  size_t safe_nodes() const { return (members() + 1) / 2; }
  bool wants_rounds() const;
  uint64_t want_round();
  void note_change();
  void wait_for_reason();
  void round();
  Findings ask_all(bool wants_marks);
  bool fetch(NodeId node, const MessageLog::Numbers& wanted);
  bool may_have_restarted(NodeId node, uint64_t process) const;
  bool has_enough_witnesses(const Findings& findings) const;
  void give_up(const Findings& findings, std::string_view why);

  const LocalNode& local_;
  Subscriptions& subscriptions_;
  Inbox& inbox_;
  const uint64_t process_;  // A random id of this process.
  MessageLog log_;
  std::span<uint64_t> receivers_;  // Gets the receivers of the chunk that is being appended.
  std::string* answer_ = nullptr;  // Gets the receivers of the chunk that is being pushed; null once it has them.

  fiber::Condition woken_;  // Wakes run().
  fiber::Condition round_ended_;
  uint64_t begun_rounds_ = 0;
  uint64_t ended_rounds_ = 0;
  uint64_t wanted_rounds_ = 0;
  Instant next_round_;
  Instant next_trim_ = kNever;
  std::optional<Instant> confirmed_at_;    // When the last round began that was confirmed or gave up.
  std::optional<Instant> in_doubt_since_;  // the end of the first round after that one
  std::map<NodeId, uint64_t> processes_;   // The nodes' process ids as of confirmed_at_.
};

}  // namespace mneme::node
