// Tests the pure parts of numbered messages: the log of chunks, pending events, and the pending deliveries of scripts.
#include "core/service/notify/pubsub/message_log.h"

#include <deque>

#include "core/base/hash.h"
#include "core/service/notify/pubsub/pending_deliveries.h"
#include "core/service/notify/pubsub/pending_events.h"
#include "tests/test.h"

using namespace mneme;
using namespace mneme::node;

namespace {

constexpr MessageLog::Bounds kRoomy{.bytes = 1'000'000, .kept = 60s, .recalled = 600s};
constexpr GroupId kShard(2);

struct LoggingNode {
  explicit LoggingNode(uint64_t stream, const MessageLog::Bounds& bounds = kRoomy)
      : log(stream, bounds, [this](std::string_view content, bool) { got.emplace_back(content); }) {}

  std::string send(std::string_view content, Instant now = {}) {
    std::string chunk;
    log.append(content, now, chunk);
    return chunk;
  }
  void fetch_from(const LoggingNode& other) {
    MessageLog::Numbers heard;
    std::string status;
    other.log.put_heard({}, status);
    Reader in(status);
    log.take_heard(in, {}, heard);
    for (size_t before = SIZE_MAX; before != got.size();) {
      before = got.size();
      for (const std::string_view chunk : other.log.chunks_after(log.delivered(), 100)) log.add(chunk, {});
    }
  }

  std::vector<std::string> got;
  MessageLog log;
};

// A replica that gives its runs to all `receivers`, and notes what the first of them delivers.
struct EventReplica {
  void apply(uint64_t index, bool leads, const char* key) {
    pending.add(kShard, LogIndex(index), {.name = "set", .key = key, .by_event = true});
    pending.applied(kShard, LogIndex(index), leads);
  }
  std::string send(Duration now, const std::vector<EventReplica*>& receivers) {
    std::string delivered;
    pending.take_due(Instant() + now, 1000, [&](const EventRun& run) {
      const PendingEvents::Verdict verdict = receivers.front()->pending.take(run);
      if (verdict.has_gap) delivered += "gap ";
      for (Reader in(run.events); !in.at_end();)
        if (const PlacedEvent one = PlacedEvent::decode(in); one.place > verdict.new_after) delivered += one.event.key;
      for (EventReplica* other : receivers)
        if (other != receivers.front()) other->pending.take(run);
      pending.take(run);
    });
    return delivered;
  }

  PendingEvents pending{1s, 1000};
};

std::string settlements(PendingDeliveries& deliveries, Duration now) {
  std::string text;
  deliveries.take_due(Instant() + now, [&](const Settlement& one) {
    text += (deliveries.take(one) ? "lost " : "paid ") + std::to_string(one.through.index.value);
  });
  return text;
}

}  // namespace

TEST_CASE("pieces that are lost, repeated and reordered are delivered once, after all that their sender had",
          "[pubsub]") {
  for (uint64_t seed = 1; seed <= 50; ++seed) {
    uint64_t bits = seed;
    const auto draw = [&](uint64_t count) { return (bits = mix(bits + 1)) % count; };
    std::deque<LoggingNode> nodes;
    for (uint64_t stream = 1; stream <= 4; ++stream) nodes.emplace_back(stream);
    std::vector<std::string> chunks;
    std::map<std::string, std::vector<std::string>> earlier;
    for (int step = 0; step < 200; ++step) {
      LoggingNode& node = nodes[draw(nodes.size())];
      if (const std::string content = std::to_string(step); chunks.empty() || draw(4) == 0) {
        earlier[content] = node.got;
        chunks.push_back(node.send(content));
      } else if (draw(8) == 0) {
        node.fetch_from(nodes[draw(nodes.size())]);
      } else {
        REQUIRE(node.log.add(chunks[chunks.size() - 1 - draw(std::min<size_t>(chunks.size(), 4))], {}));
      }
    }
    for (LoggingNode& node : nodes) {
      for (int pass = 0; pass < 2; ++pass)
        for (const LoggingNode& other : nodes) node.fetch_from(other);
      REQUIRE(node.got.size() == chunks.size());
      std::set<std::string> seen;
      for (const std::string& content : node.got) {
        REQUIRE(std::ranges::all_of(earlier.at(content), [&](const auto& one) { return seen.contains(one); }));
        REQUIRE(seen.insert(content).second);
      }
    }
  }
}

TEST_CASE("a log keeps its bounds, and a node notices the pieces that it cannot get", "[pubsub]") {
  LoggingNode sender(1, {.bytes = 1000, .kept = 60s, .recalled = 600s});
  LoggingNode receiver(2);
  for (int n = 0; n < 100; ++n) sender.send("message");
  CHECK(sender.log.bytes() <= 1000);
  receiver.fetch_from(sender);
  CHECK(receiver.got.empty());
  CHECK(receiver.log.is_behind());
  receiver.log.skip_to(receiver.log.heard(), {});
  receiver.log.add(sender.send("next"), {});
  CHECK(receiver.got == std::vector<std::string>{"next"});
  CHECK_FALSE(receiver.log.add("short", {}));

  const Instant later = Instant() + 1200s;
  CHECK(receiver.log.trim(later) == kNever);
  CHECK(receiver.log.heard().empty());
  receiver.log.add(sender.send("after a long silence", later), later);
  CHECK(receiver.got.back() == "after a long silence");
}

TEST_CASE("a follower sends the events that its dead leader has not, and none twice", "[pubsub]") {
  EventReplica leader, follower, listener;
  for (EventReplica* replica : {&leader, &follower}) replica->apply(1, replica == &leader, "a");
  CHECK(leader.send(0s, {&listener, &follower}) == "a");
  for (EventReplica* replica : {&leader, &follower}) replica->apply(2, replica == &leader, "b");
  CHECK(leader.send(0s, {&listener}) == "b");
  follower.apply(3, false, "c");
  CHECK(follower.send(0s, {&listener}).empty());
  CHECK(follower.send(2s, {&listener}) == "c");
  CHECK(follower.pending.is_idle());
  CHECK(follower.pending.bytes() == 0);
}

TEST_CASE("events that no replica has show as a gap, after other replicas have had their time", "[pubsub]") {
  EventReplica replica, listener;
  replica.apply(1, true, "a");
  CHECK(replica.send(0s, {&listener}) == "a");
  replica.apply(5, true, "e");  // after a snapshot
  CHECK(replica.send(0s, {&listener}).empty());
  CHECK(replica.send(6s, {&listener}) == "gap e");
  for (uint64_t index = 6; index < 100; ++index) replica.apply(index, true, "");
  CHECK(replica.pending.bytes() < 1200);
  replica.send(10s, {&listener});
  CHECK(replica.send(16s, {&listener}) == "gap ");
}

TEST_CASE("a debt is paid by all its receipts, early or late, and is lost otherwise", "[pubsub]") {
  PendingDeliveries deliveries(1s, 10s, 100);
  const auto add = [&](uint64_t index) {
    deliveries.add({.group = kShard, .index = LogIndex(index), .leads = true}, 0, {});
  };
  deliveries.take(replica::Receipt{kShard, {LogIndex(1), 0}});
  for (const uint64_t index : {1U, 2U, 3U}) add(index);
  deliveries.take(replica::Receipt{kShard, {LogIndex(2), 0}});
  deliveries.take(replica::Receipt{kShard, {LogIndex(3), 0}, /*parts=*/2});
  CHECK(settlements(deliveries, 1s) == "paid 2");
  CHECK(settlements(deliveries, 9s).empty());
  CHECK(settlements(deliveries, 11s) == "lost 3");
  // Another replica reports the same loss.
  CHECK_FALSE(deliveries.take(Settlement{kShard, {LogIndex(3), 0}, /*is_loss=*/true}));
  add(3);  // The entry is replayed.
  CHECK(deliveries.is_idle());
  CHECK(deliveries.bytes() == 0);
}
